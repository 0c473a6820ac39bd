package query

// Select is the plan of a SELECT statement. Package sql makes it, and has checked it: its expressions pass CheckExpr,
// and each has only the leaves that its place allows.
//
//	From ─▶ Join ─▶ Lookups ─▶ Where ─▶ Window, Groups, Aggregates ─▶ Having ─▶ Columns ─▶ Distinct, Order, Limit
//
// Tables are numbered in the order of From, then Lookups.
type Select struct {
	From    []Table // one, or the two of Join
	Join    *IntervalJoin
	Lookups []Lookup
	Where   *Expr // nil: every row

	// If Grouped, the expressions of Having, Columns and Order have no OpField and no OpMeta.
	Grouped    bool
	Window     *Window // without TsField and the options below; nil: none
	WindowTime *Expr   // nil: the log's time of the first table
	Groups     []Column
	Aggregates []AggregateCall
	Having     *Expr

	Columns   []Column // with distinct names
	Distinct  bool     // of rows that are Grouped; other duplicates are removed by grouping
	Order     []SortKey
	Limit     int // -1: none
	Offset    int
	WithTies  bool // rows that Order cannot tell from the last one are kept too
	PerWindow bool // Distinct, Order, Limit and Offset apply to each window, as they always do in a pipeline

	AllowedLatenessMs int64 // of a pipeline
	TimeOptions       TimeOptions

	ZoneRules []string // of all its time zones, sorted; a replay by other rules could repeat or miss rows
}

// Table is a topic or a pattern in a statement.
type Table struct {
	Source        // Limit is not nil
	Name   string // its alias, or else its topic or pattern
	At     int    // where the statement names it, in bytes
}

// IntervalJoin pairs the rows of two tables whose keys are equal and whose times are near each other.
type IntervalJoin struct {
	Sides  [2]JoinedSide
	SizeMs int64 // no pair is further apart, in whole milliseconds
	On     *Expr // what else a pair must meet, with the exact bounds of the interval; nil: nothing
}

// JoinedSide is one side of an IntervalJoin. Its expressions read only its own table.
type JoinedSide struct {
	Keys   []*Expr // as many as the other side has, at least one
	Time   *Expr   // nil: the log's time
	Filter *Expr   // a message that does not meet it is in no row, not even as an outer one; may be nil
	Outer  bool    // a message without a partner has a row

	BoundMs int64 // no partner is later than a message by more, in whole milliseconds; not negative
}

// Lookup adds to each row the newest message with a given key of a compacted topic.
type Lookup struct {
	Table
	Key       *Expr    // of the tables before it: the message's key, or its only field
	KeyFields []Column // in place of Key: all fields of the key
	On        *Expr    // what else the message must meet; may be nil
	Left      bool     // a row without such a message is kept, with nulls
}

// Column is a named expression. One whose Expr is the MetaMessage of a table, and that has no name, stands for all
// members of that message.
type Column struct {
	Name string
	Expr *Expr
}

// SortKey is one term of ORDER BY.
type SortKey struct {
	Expr       *Expr
	Descending bool
	NullsFirst bool
	rules      *rules
	asText     bool // times in text are ranked as other text
}

// Tables lists those of From, then those of Lookups.
func (s *Select) Tables() (all []*Table) {
	for i := range s.From {
		all = append(all, &s.From[i])
	}
	for i := range s.Lookups {
		all = append(all, &s.Lookups[i].Table)
	}
	return all
}
