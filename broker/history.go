package broker

import (
	"bytes"
	"encoding/json"
	"errors"
	"sort"
	"strconv"

	"ayder/engine"
)

// History stands for the log up to an index, as a client has seen it. The client keeps it with a position, so that
// FindFork can tell whether the position still means the same (docs/decisions/0036-positions-name-their-history.md).
// The zero value says nothing, and is always valid.
type History struct {
	index         uint64
	beganMs       uint64 // of the epoch that has written the index, or of a later one
	topic         uint32 // 0: it is of no topic
	branch, epoch [EpochIDBytes]byte
}

// HistoryBytesMax is the most that History.AppendTo appends.
const HistoryBytesMax = 64

// HistoryAt returns the history up to an index that this node has applied. It is zero until every member knows of
// histories. Like all that return one, it may be called by any goroutine, and allocates nothing.
func (b *Broker) HistoryAt(index uint64) History {
	epochs := b.NumberedEpochs()
	// A full disk takes commits and deletions, but not the present epoch. They must not pass for lost frames of the one
	// before. No message is among them.
	if own := b.epoch.Load(); own != nil && len(epochs) > 0 && own.Number > epochs[len(epochs)-1].Number {
		index = min(index, own.AfterIndex)
	}
	return historyIn(epochs, index)
}

// HistoryOfWrite is HistoryAt for an index that this node may have written without having applied it yet.
func (b *Broker) HistoryOfWrite(index uint64) History {
	if own := b.epoch.Load(); own != nil && index > own.AfterIndex {
		return own.historyAt(index)
	}
	return b.HistoryAt(index)
}

// givenEpochs leaves out the epochs that the log will soon forget. It may forget their branch with them, and a history
// that named one would then pass for another server's, however recently its client had got it.
func givenEpochs(epochs []LogEpoch) []LogEpoch { return epochs[max(len(epochs)-epochsGiven, 0):] }

func historyIn(epochs []LogEpoch, index uint64) History {
	if epochs = givenEpochs(epochs); len(epochs) == 0 {
		return History{}
	}
	later := sort.Search(len(epochs), func(i int) bool { return epochs[i].AfterIndex >= index })
	return epochs[max(later, 1)-1].historyAt(index) // Every log that has an epoch has what came before it.
}

func (e *LogEpoch) historyAt(index uint64) History {
	h := History{index: index, beganMs: e.BeganMs}
	copy(h.branch[:], e.Branch)
	copy(h.epoch[:], e.ID)
	return h
}

// HistoryOf returns a history that covers the offsets in p that the caller has read before.
func (b *Broker) HistoryOf(p *engine.Partition) History {
	h := b.HistoryAt(p.ChangedAt())
	if !h.IsZero() {
		h.topic = p.Stream().Topic
	}
	return h
}

// IsZero reports that h says nothing.
func (h History) IsZero() bool { return h.beganMs == 0 }

// OrLater returns the one of two histories that reaches further. This log must have both, or come to have them.
func (h History) OrLater(other History) History {
	if other.index > h.index {
		return other
	}
	return h
}

// Within reports whether h ends at or before a frame of this log.
func (h History) Within(end Fork) bool { return h.index <= end.Index }

// EpochID is the id of the log epoch that h names. Its bytes are zero if h is.
func (h History) EpochID() [EpochIDBytes]byte { return h.epoch }

// AppendTo appends BEGAN.INDEX.TOPIC.BRANCHEPOCH, with the numbers in base 36. That needs no escaping in a URL or in
// JSON. h must not be zero.
func (h History) AppendTo(b []byte) []byte {
	for _, n := range [...]uint64{h.beganMs, h.index, uint64(h.topic)} {
		b = append(strconv.AppendUint(b, n, 36), '.')
	}
	return append(append(b, h.branch[:]...), h.epoch[:]...)
}

// AppendSuffix ends a cursor, or the like, with a dot and h. If h is zero it appends nothing.
func (h History) AppendSuffix(b []byte) []byte {
	if h.IsZero() {
		return b
	}
	return h.AppendTo(append(b, '.'))
}

// AppendMember appends h to a JSON object that has a member already. If h is zero it appends nothing.
func (h History) AppendMember(b []byte) []byte {
	if h.IsZero() {
		return b
	}
	return append(h.AppendTo(append(b, `,"history":"`...)), '"')
}

// ParseHistory is the reverse of AppendTo.
func ParseHistory(text []byte) (History, bool) {
	var numbers [3]uint64
	for i, bits := range [...]int{63, 63, 32} {
		field, rest, _ := bytes.Cut(text, []byte("."))
		n, err := strconv.ParseUint(string(field), 36, bits)
		if err != nil {
			return History{}, false
		}
		numbers[i], text = n, rest
	}
	if numbers[0] == 0 || len(text) != 2*EpochIDBytes || !engine.ValidName(text) { // responses repeat it unescaped
		return History{}, false
	}
	h := History{beganMs: numbers[0], index: numbers[1], topic: uint32(numbers[2])}
	copy(h.branch[:], text)
	copy(h.epoch[:], text[EpochIDBytes:])
	return h, true
}

// UnmarshalJSON reads a history in a request's body. One that is empty or null says nothing.
func (h *History) UnmarshalJSON(value []byte) error {
	if n := len(value); n > 2 && value[0] == '"' { // A commit has one for each partition, hardly ever with escapes.
		if parsed, ok := ParseHistory(value[1 : n-1]); ok {
			*h = parsed
			return nil
		}
	}
	var text string
	if json.Unmarshal(value, &text) != nil {
		return errors.New("must be a string")
	}
	parsed, ok := ParseHistory([]byte(text))
	if !ok && text != "" {
		return errors.New("is truncated or did not come from a response")
	}
	*h = parsed
	return nil
}

// CutHistory is the reverse of AppendSuffix, for a text that has no dot of its own.
func CutHistory(text []byte) (before []byte, h History, ok bool) {
	before, suffix, has := bytes.Cut(text, []byte("."))
	if !has {
		return text, History{}, true
	}
	h, ok = ParseHistory(suffix)
	return before, h, ok
}
