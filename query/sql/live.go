package sql

import (
	"slices"

	"ayder/query"
)

// withLiveOptions adds the options of a pipeline that writes a live table.
func (b *binder) withLiveOptions(setters map[string]func(option)) map[string]func(option) {
	plan := b.plan
	setters["emit"] = func(o option) {
		changes := b.choice(o, "final", "changes") == "changes"
		switch {
		case plan.Window == nil:
			b.fail(o.at, "emit applies only to a window in the outermost SELECT; without one, groups are "+
				"always updated")
		case changes && plan.Window.GapMs != nil:
			b.fail(o.at, "emit = 'changes' needs TUMBLE or HOP, since sessions merge and so have no lasting key; "+
				"for each group's present session, leave SESSION out and set group_expiry")
		}
		plan.Live = changes
	}
	setters["group_expiry"] = func(o option) {
		plan.ExpiryMs = b.durationMs(o.value, o.text, 1)
		if !plan.Grouped || plan.Window != nil {
			b.fail(o.at, "group_expiry applies only to a pipeline that aggregates without a window")
		}
	}
	return setters
}

// checkLive refuses what would change the rows of a live table otherwise than through their own groups.
func (b *binder) checkLive(options []option) {
	plan := b.plan
	if !plan.Live || b.err != nil {
		return
	}
	b.isNew = true
	if what, at := b.ranking(); what != "" {
		b.fail(at, "%s is not supported in a pipeline that updates a table, since one group would move the rows of "+
			"others: write it in the query that reads the table", what)
	}
	if b.start == "latest" && plan.Window == nil && plan.HasWindows() {
		b.fail(options[indexOfOption(options, "start")].at, "totals of windows cannot have start = 'latest', which "+
			"would add parts of earlier windows: write the windows into a topic, and add them up in a second pipeline")
	}
	if i := slices.IndexFunc(plan.Columns, func(c query.Column) bool { return c.Name == query.MetaKey }); i >= 0 {
		b.checkLiveKey(plan.Columns[i].Expr)
	}
}

func indexOfOption(options []option, name string) int {
	return slices.IndexFunc(options, func(o option) bool { return o.text == name })
}

// checkLiveKey refuses a column _key that two rows might share.
func (b *binder) checkLiveKey(e *query.Expr) {
	const own = "each row of a table needs a key of its own, "
	switch plan := b.plan; {
	case plan.Window != nil:
		b.fail(e.At, own+"which with a window is made of GROUP BY and window_start: give this column another name")
	case len(plan.Groups) == 0:
		if !isConstant(e) || e.Value.Kind() == query.Null {
			b.fail(e.At, "without GROUP BY, _key must be a constant, so that the row keeps its key")
		}
	case len(plan.Groups) > 1 || e.Op != query.OpGroup:
		b.fail(e.At, own+"so _key must be all that GROUP BY has: group by just this column, or give it another name "+
			"to get a key that is made of GROUP BY")
	}
}
