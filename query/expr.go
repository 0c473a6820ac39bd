package query

import (
	"fmt"
	"slices"
	"strconv"
)

// Expr is an expression of a Select: a leaf, or an operator or function with its arguments. It is immutable, so plans
// may share it.
type Expr struct {
	Op   string
	Args []*Expr

	Value Value  // of OpConstant
	Table int    // of OpField and OpMeta
	Name  string // of OpField, a path as ParsePath reads it; of OpMeta, one of the Meta constants
	Index int    // of OpGroup and OpAggregate

	// These are not part of Canonical, which is older.
	Subscripts uint32  // of OpField: a bit for each name in its path that was a number in brackets
	Tries      bool    // of a cast: it is TRY_CAST, whose failures fail no query
	Origins    []*Expr // of a subquery's column: what it is in each branch, before grouping

	Text string // as the statement has it, for errors and stats
	At   int    // where it begins there, in bytes
}

// The leaves of expressions. No function can have such a name.
const (
	OpConstant    = "#constant"
	OpField       = "#field"
	OpMeta        = "#meta"
	OpGroup       = "#group"
	OpAggregate   = "#aggregate"
	OpWindowStart = "#window_start"
	OpWindowEnd   = "#window_end"
)

// What a message has besides its fields.
const (
	MetaTopic     = "_topic"
	MetaPartition = "_partition"
	MetaOffset    = "_offset"
	MetaKey       = "_key"
	MetaTime      = "_time"
	MetaMessage   = "*"       // all of it, as JSON
	MetaHeaders   = "headers" // all of them, as an object
	MetaHeader    = "header:" // before the name of one
)

// ExprError is a mistake at a place in a statement.
type ExprError struct {
	At      int // in bytes
	Message string
}

// Error returns the message.
func (e *ExprError) Error() string { return e.Message }

// IsLeaf reports whether e is neither an operator nor a function.
func (e *Expr) IsLeaf() bool { return e.Op[0] == '#' }

// IsCondition reports whether e is a comparison or another operator that gives TRUE, FALSE or NULL.
func (e *Expr) IsCondition() bool {
	return e.originsAre((*Expr).IsCondition) || (functions[e.Op] != nil && functions[e.Op].condition != nil)
}

// originsAre reports whether e is a subquery's column that is such in every branch.
func (e *Expr) originsAre(such func(*Expr) bool) bool {
	return e.Origins != nil && !slices.ContainsFunc(e.Origins, func(o *Expr) bool { return !such(o) })
}

// isColumn reports whether e is a leaf that reads a table.
func (e *Expr) isColumn() bool { return e.Op == OpField || e.Op == OpMeta }

// MapColumns returns e, which may be nil, with something else in place of each leaf that reads a table.
func (e *Expr) MapColumns(replace func(leaf *Expr) *Expr) *Expr {
	switch {
	case e == nil:
		return nil
	case e.isColumn():
		return replace(e)
	}
	mapped := *e
	mapped.Args = make([]*Expr, len(e.Args))
	for i, arg := range e.Args {
		mapped.Args[i] = arg.MapColumns(replace)
	}
	return &mapped
}

// Walk visits e, which may be nil, and everything in it.
func (e *Expr) Walk(visit func(*Expr)) {
	if e == nil {
		return
	}
	visit(e)
	for _, arg := range e.Args {
		arg.Walk(visit)
	}
}

// Canonical is the same text for expressions that differ only in how they are spelt. Saved states have its hash, so it
// must not change.
func (e *Expr) Canonical() string { return string(e.appendCanonical(nil)) }

func (e *Expr) appendCanonical(b []byte) []byte {
	switch {
	case e == nil:
		return b
	case e.Op == OpConstant:
		return e.Value.AppendJSON(append(strconv.AppendUint(b, uint64(e.Value.kind), 10), ':'))
	case e.IsLeaf():
		return fmt.Appendf(b, "%s %d %q %d", e.Op, e.Table, e.Name, e.Index)
	}
	b = append(append(b, e.Op...), '(')
	for _, arg := range e.Args {
		b = append(arg.appendCanonical(b), ',')
	}
	return append(b, ')')
}
