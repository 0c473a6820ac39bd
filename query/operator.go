package query

// Operator is a continuous query or join over arriving messages. It is deterministic: the same messages in the same
// order give the same rows, even across a save and restore.
type Operator interface {
	// Push takes the next message of a source: 0, of a join 0 for left and 1 for right, or the index among a
	// statement's Streams. Rows that are final now are given to emit, which must copy what it keeps. An error is
	// final: the operator cannot go on.
	Push(source int, m *Message, emit func(Row)) error
	// Dropped reports whether the message of the last Push was late, or why it was skipped. A late message is
	// missing from a row, but may be in other hopping windows.
	Dropped() (late bool, why error)

	// Restore takes a whole state, as earlier releases have logged it in steps. Called first, if at all. An error: the
	// state is of another operator, or damaged.
	Restore(state []byte) error

	// Save returns a function that appends the state's next piece, of about so many bytes: more only for one large
	// item. The operator is left alone until the last piece. No piece is empty.
	Save() func(dst []byte, bytes int) (piece []byte, last bool)
	// Load takes the pieces of a Save in order, as the first calls. It keeps nothing of them. They may be those of an
	// operator with windows, or a join, that this one can adopt.
	Load(piece []byte) (last bool, err error)
	// StateBytes is what Save would write: never less, and at most about twice that. It takes constant time.
	StateBytes() int
	// MemoryBytes is about what it holds on the heap, without its decoders' buffers. It takes constant time.
	MemoryBytes() int
	// SchemaBytes is about what the schemas take that its definition names. It does not change.
	SchemaBytes() int
	// BufferBytes is about what its decoders, clocks and expressions hold, without the messages.
	BufferBytes() int
	// Shrink drops buffers, and the messages that its decoders and clocks still point to. If over half of its memory is
	// unused, it copies the rest. It has no effect on rows.
	Shrink()

	// CanAdopt returns nil if the state of old means the same here, and otherwise tells the user what differs. It
	// depends on their definitions alone.
	CanAdopt(old Operator) error
	// Adopt takes over the state and counts of old without a copy, as the first call. old cannot be used afterwards. A
	// closed window stays closed, also with more lateness. With less, windows close at the next Push or Advance.
	Adopt(old Operator)
}

// drop says why a message is in no row. The zero value is for one that was neither late nor skipped.
type drop struct {
	late bool
	why  error
}

// What an operator holds besides its state, about.
const (
	operatorBaseBytes = 1280
	joinBaseBytes     = 4 << 10
	operatorPathBytes = 512 // for each path that it decodes
)

// Paced is an Operator of several sources that remembers least if the one that is behind is read first.
type Paced interface {
	// NextExpiry is the time that all sources must reach before a message leaves its memory, with or without a row.
	NextExpiry() (ms int64, ok bool)
	// SpanMs is how far a source may be ahead. Further on, nothing comes of its messages until the others have some.
	SpanMs() int64
	// Outer reports whether a message of the source has a row even without a partner.
	Outer(source int) bool
}

// Clock finds a message's event time, if it has one. It belongs to one goroutine. Nil stands for the log's time.
type Clock func(*Message) (ms int64, ok bool)

// Windowed is an Operator that drops messages which come too late. Whoever feeds it learns here how to avoid that.
type Windowed interface {
	// Clock belongs to the operator's goroutine.
	Clock(source int) Clock
	// Latest is the event time that a source has reached, if any.
	Latest(source int) (ms int64, ok bool)
	// Watermark is Latest less the allowed lateness, unless windows were closed further on with less lateness.
	Watermark(source int) (ms int64, ok bool)
	// StartAt gives a source that watermark, whatever lateness is allowed now or later. It must have none, or that one.
	StartAt(source int, watermarkMs int64)
	// Reach is the latest event time that can be pushed without harm to a message of ms that is still to come.
	Reach(ms int64) int64
	// Rewind takes a source back to an earlier event time, because the one that it has reached was wrong.
	Rewind(source int, ms int64)
	// PushStray is Push for a message whose time is not trusted: it does not move the watermark.
	PushStray(source int, m *Message, emit func(Row)) error
	// Advance acts as a message of that time that matches nothing and is not counted. If the source has reached ms
	// already, it only continues what is overdue: a join finalizes its messages in portions.
	Advance(source int, ms int64, emit func(Row)) error
	// NextDue is the time that a source must reach before Advance can give a row; in a join, the other side must reach
	// it too. It may be early, but never late, and Advance to it makes progress. False: no row waits for time.
	NextDue(source int) (ms int64, ok bool)
	// LatenessMs is allowed_lateness_ms.
	LatenessMs() int64

	// Upgrade switches to today's rules for values, sessions and deadlines, and reports whether it had those of 0.8.0.
	// A new operator has these, because the steps of that release must be replayed as they ran. A save keeps the
	// switch.
	Upgrade() bool
	// TimeName is the name of a source's event time in RowTimes. False: it is an expression.
	TimeName(source int) (string, bool)
	// RowTimes is for when all sources have reached ms, and all rows that are due by then were given.
	RowTimes(ms int64) RowTimes
	// NeedsFrom is the event time from which on messages make up the state at a watermark. If that has no bound, as
	// with sessions and dedupe_once, it is one that mostly suffices, and all is false.
	NeedsFrom(watermarkMs int64) (ms int64, all bool)
	// Timing is the same text for operators whose rows are due at the same watermarks.
	Timing() string
}

// AsWindowed returns nil if event time does not matter to op.
func AsWindowed(op Operator) Windowed {
	if o, ok := op.(*queryOperator); ok && o.groups == nil {
		return nil
	}
	if o, ok := op.(*treeOperator); ok && o.timed == nil {
		return nil
	}
	w, _ := op.(Windowed)
	return w
}

// Flusher is an Operator that can give the rows of one message in pieces.
type Flusher interface {
	// PauseWhen has full asked before each row; once it says yes, the remaining rows are pending.
	PauseWhen(full func() bool)
	// Pending reports whether there are such rows. They must be flushed before the next Push, Save or Adopt.
	Pending() bool
	Flush(emit func(Row)) error
}

// Metered is an Operator whose work on a message need not follow the size of that message, or of its rows.
type Metered interface {
	// TakeWork is called after each Push to a source. It returns the work, as bytes that could have been read instead.
	TakeWork(source int) int
}

// Counted is an Operator that counts what it was given, over all its life.
type Counted interface {
	Counts() Counts
	// Unusable counts the values of the wrong type, by source and field. It is not part of the state.
	Unusable() [2]map[string]int
}

// Counts are numbers of messages.
type Counts struct {
	Scanned uint64 // that were pushed
	Matched uint64 // that are part of the rows, or may be
	Skipped uint64 // that do not decode, or have no time where one is needed
	Late    uint64 // that came after a row of theirs was due
}
