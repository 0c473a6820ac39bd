package sql

import (
	"errors"
	"slices"

	"ayder/query"
)

// noteCalendar is told of each call before it is folded, after which its zone would not show.
func (b *binder) noteCalendar(e *query.Expr) {
	zone, isNew := query.CalendarUse(e)
	b.isNew = b.isNew || isNew
	if zone != nil {
		b.noteZone(zone)
	}
}

func (b *binder) noteZone(zone *query.Expr) {
	rules, err := query.ZoneRules(zone)
	if mistake, ok := errors.AsType[*query.ExprError](err); ok {
		b.fail(mistake.At, "%s", mistake.Message)
	}
	if i, found := slices.BinarySearch(b.zoneRules, rules); !found {
		b.zoneRules = slices.Insert(b.zoneRules, i, rules)
	}
	b.isNew = true
}

// hasMonths reports whether a condition has an interval of months.
func hasMonths(e *query.Expr) bool {
	return e.Value.Kind() == query.Months || slices.ContainsFunc(e.Args, hasMonths)
}
