package query

import "slices"

// Select is the plan of a SELECT statement. Package sql makes it, and has checked it: its expressions pass CheckExpr,
// and each has only the leaves that its place allows.
//
//	From ─▶ Join ─▶ Lookups, Unnests ─▶ Where ─▶ Window, Groups ─▶ Having ─▶ Columns ─▶ Distinct, Order, Limit
//
// Tables are numbered in the order of From, Lookups and Unnests. A table in From may be the rows of other Selects, so a
// statement is a tree of them, which are called its blocks.
type Select struct {
	From    []Table // one, or the two of Join
	Over    *Over   // if set, the block has nothing else but From, which is a subquery
	Join    *IntervalJoin
	Lookups []Lookup
	Unnests []Unnest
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

	// Of a pipeline's outermost block.
	AllowedLatenessMs int64
	TimeOptions       TimeOptions
	Live              bool  // it is Grouped, and its rows are written whenever they change: see live.go
	ExpiryMs          int64 // of event time without a row, after which it forgets a group that has no Window; 0: never

	ZoneRules []string // of the statement's time zones, sorted; a replay by other rules could repeat or miss rows
}

// Table is a topic, a pattern or a subquery.
type Table struct {
	Source        // Limit is not nil
	Name   string // its alias, or else its topic or pattern
	At     int    // where the statement names it, in bytes

	// In place of Source: one block, or the branches of UNION ALL. They have the same names for their Columns, and
	// those are all the fields that the table has.
	Subqueries []*Select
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

// Unnest repeats a row for each element of a list. Its table has the element for its message, and the element's number,
// from 1, for its offset.
type Unnest struct {
	List  *Expr // of the tables before it
	On    *Expr // what an element must meet; may be nil
	Left  bool  // a row without such an element is kept, with nulls
	After int   // of Lookups, so many come before it
}

// Over adds to each row the results of functions of the rows before it in its partition.
type Over struct {
	PartitionBy []*Expr
	OrderBy     []SortKey
	Peers       bool // the rows that OrderBy cannot tell from a row count as before it
	Whole       bool // with Peers: so do all others
	LastFirst   bool // otherwise they are in the order in which they came, or with this in the opposite one
	Calls       []OverCall

	FirstOnly bool  // Calls is just the row's number, and nothing reads a row but the first of each partition
	ExpiryMs  int64 // of event time without a row, after which a pipeline forgets a partition

	At int // where the statement has it, in bytes
}

// OverCall is an aggregate, rank or dense_rank.
type OverCall struct {
	AggregateCall
	Column string // that has its result
}

// Column is a named expression. One without a name is a star: it stands for all members of its value.
type Column struct {
	Name string
	Expr *Expr

	// Of a star.
	Prefix string // before the names of the members
	Nested bool   // a value that is no object gives no column; otherwise it is a message, and gives the bareColumn
}

// SortKey is one term of ORDER BY.
type SortKey struct {
	Expr       *Expr
	Descending bool
	NullsFirst bool
	ByInstant  bool // two spellings of one time tie; in a SELECT's own ORDER BY, they go by their bytes
	Implied    bool // the statement does not have it, so no value is unusable for it
	rules      *rules
	asText     bool // times in text are ranked as other text
}

// Blocks lists s and all its subqueries, each after those that it reads.
func (s *Select) Blocks() (all []*Select) {
	for i := range s.From {
		for _, branch := range s.From[i].Subqueries {
			all = append(all, branch.Blocks()...)
		}
	}
	return append(all, s)
}

// Streams lists the topics and patterns whose messages make the statement's rows, in the order of its text.
func (s *Select) Streams() (all []*Table) {
	for i := range s.From {
		if s.From[i].Subqueries == nil {
			all = append(all, &s.From[i])
		}
		for _, branch := range s.From[i].Subqueries {
			all = append(all, branch.Streams()...)
		}
	}
	return all
}

// Tables lists Streams, and then the lookups of all Blocks.
func (s *Select) Tables() []*Table {
	all := s.Streams()
	for _, b := range s.Blocks() {
		for i := range b.Lookups {
			all = append(all, &b.Lookups[i].Table)
		}
	}
	return all
}

// Remembers reports whether a pipeline of the statement has a state.
func (s *Select) Remembers() bool {
	return s.Live || slices.ContainsFunc(s.Blocks(), (*Select).isTimed)
}

// isTimed reports whether the block itself goes by event time.
func (s *Select) isTimed() bool { return s.Window != nil || s.Join != nil || s.Over != nil }

// HasWindows reports whether some block has one.
func (s *Select) HasWindows() bool {
	return slices.ContainsFunc(s.Blocks(), func(b *Select) bool { return b.Window != nil })
}

// HasOver reports whether any block has a function with OVER.
func (s *Select) HasOver() bool {
	return slices.ContainsFunc(s.Blocks(), func(b *Select) bool { return b.Over != nil })
}

// HasKeys reports whether a row of a pipeline can have a key.
func (s *Select) HasKeys() bool {
	switch {
	case s.Live, s.column(MetaKey) != nil:
		return true
	case s.Grouped:
		return len(s.Groups) > 0
	case s.Join != nil, s.From[0].Subqueries == nil:
		return true
	}
	return slices.ContainsFunc(s.From[0].Subqueries, (*Select).HasKeys)
}

// column is the expression of the column with that name, or nil.
func (s *Select) column(name string) *Expr {
	if i := slices.IndexFunc(s.Columns, func(c Column) bool { return c.Name == name }); i >= 0 {
		return s.Columns[i].Expr
	}
	return nil
}

// firstUnnest is the number of the first table of Unnests.
func (s *Select) firstUnnest() int { return len(s.From) + len(s.Lookups) }
