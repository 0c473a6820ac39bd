package sql

import (
	"strings"

	"ayder/query"
)

// interval binds INTERVAL 'text' and INTERVAL amount unit.
func (b *binder) interval(n *node, amount *query.Expr) *query.Expr {
	switch {
	case n.name == "" && amount.Value.Kind() == query.String:
		return b.parseInterval(n, string(amount.Value.Text()))
	case n.name == "" && amount.Value.Kind() == query.Null:
		return amount
	case n.name == "":
		b.fail(n.at, "this interval needs a unit, as in INTERVAL %s SECONDS", brief(amount.Text))
		return amount
	}
	unit, given := b.parseInterval(n, "1 "+n.name), amount
	amount = b.apply(n, "cast", amount, b.constant(n, textValue("double")))
	if isConstant(given) && !isConstant(amount) {
		b.fail(given.At, "an interval with a unit needs a number, as in INTERVAL '5' MINUTES")
	}
	if !strings.HasPrefix(n.name, "second") && !strings.HasPrefix(n.name, "millisecond") {
		amount = b.apply(n, "trunc", amount) // as in DuckDB: INTERVAL 1.5 HOURS is one hour
	}
	return b.apply(n, "*", unit, amount)
}

func (b *binder) parseInterval(n *node, text string) *query.Expr {
	v, err := query.ParseInterval(text)
	if err != nil {
		b.fail(n.at, "%v", err)
	}
	b.isNew = b.isNew || v.Kind() == query.Months
	return b.constant(n, v)
}

// constantInterval binds a constant interval, or the text of one.
func (b *binder) constantInterval(n *node, what string) query.Value {
	v := b.value(n, what)
	if v.Kind() == query.String {
		v = b.parseInterval(n, string(v.Text())).Value
	}
	if v.Kind() != query.Duration && v.Kind() != query.Months {
		b.fail(n.at, "%s must be an interval, such as INTERVAL '1 minute'", what)
	}
	return v
}

// needsFixedLength follows the name of what cannot have months.
const needsFixedLength = " needs a fixed length, which months and years lack: write days, as in INTERVAL '30 days'"

// durationMs binds a constant interval of a fixed length.
func (b *binder) durationMs(n *node, what string, leastMs int64) int64 {
	return b.durationMsOf(n, b.constantInterval(n, what), what, leastMs)
}

func (b *binder) durationMsOf(n *node, v query.Value, what string, leastMs int64) int64 {
	if v.Kind() == query.Months {
		b.fail(n.at, "%s"+needsFixedLength, what)
	}
	ms, whole := v.DurationMs()
	if !whole || ms < leastMs || ms > query.WindowMsMax {
		b.fail(n.at, "%s must be whole milliseconds, from %d ms to 100 years", what, leastMs)
		return 1
	}
	return ms
}
