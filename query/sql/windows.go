package sql

import (
	"strings"

	"ayder/query"
)

const addWindow = "add a window such as TUMBLE(_time, INTERVAL '1 minute') to GROUP BY"

const tumbleInZone = "TUMBLE(_time, INTERVAL '1 day', 'Europe/Berlin')"

var windowUsages = map[string]string{
	"tumble":  "TUMBLE(time, size), as in TUMBLE(_time, INTERVAL '1 minute')",
	"hop":     "HOP(time, slide, size), as in HOP(_time, INTERVAL '10 seconds', INTERVAL '1 minute')",
	"session": "SESSION(time, gap), as in SESSION(_time, INTERVAL '5 minutes')",
}

func (b *binder) window(n *node) {
	wanted := 2
	if n.name == "hop" {
		wanted = 3
	}
	zoned := len(n.args) == wanted+1
	if zoned && n.name != "tumble" {
		b.fail(n.args[wanted].at, "only TUMBLE takes a time zone: write %s", windowUsages[n.name])
	}
	if (len(n.args) != wanted && !zoned) || n.distinct || n.filter != nil {
		b.fail(n.at, "write %s", windowUsages[n.name])
		return
	}
	if b.plan.Window != nil {
		b.fail(n.at, "GROUP BY can have only one window")
	}
	function := strings.ToUpper(n.name)
	time := b.root(b.expr(n.args[0], b.scope(function)))
	if isConstant(time) {
		b.fail(time.At, "the time of a window must be a column: write %s", windowUsages[n.name])
	}
	if time.Op == "timezone" && isMeta(time.Args[1], time.Args[1].Table, query.MetaTime) {
		b.fail(time.At, "the time of a window must be an instant, not a local time: write "+tumbleInZone)
	}
	if !isMeta(time, 0, query.MetaTime) {
		b.plan.WindowTime = time
	}
	ms := func(arg int, what string) *int64 {
		return new(b.durationMs(n.args[arg], "the "+what+" of "+function, 1))
	}
	switch n.name {
	case "tumble":
		b.plan.Window = b.tumble(n)
	case "session":
		b.plan.Window = &query.Window{Type: "session", GapMs: ms(1, "gap")}
	default:
		w := &query.Window{Type: "hopping", AdvanceMs: ms(1, "slide"), SizeMs: ms(2, "size")}
		if *w.AdvanceMs > *w.SizeMs {
			b.fail(n.args[1].at, "the slide is longer than the size, which would skip messages: write %s",
				windowUsages[n.name])
		} else if (*w.SizeMs-1) / *w.AdvanceMs >= query.WindowsPerMax {
			b.fail(n.args[1].at, "the slide is so short that more than %d windows cover an instant",
				query.WindowsPerMax)
		}
		b.plan.Window = w
	}
}

func (b *binder) tumble(n *node) *query.Window {
	const what = "the size of TUMBLE"
	w := &query.Window{Type: "tumbling"}
	size := b.constantInterval(n.args[1], what)
	if months, rest := size.IntervalParts(); months != 0 {
		if ms, whole := rest.DurationMs(); ms != 0 || !whole || months < 0 || months > 100*12 {
			b.fail(n.args[1].at, what+" must be whole months, up to 100 years, or have no months")
		}
		w.Months, size = months, size.NominalLength()
	}
	w.SizeMs = new(b.durationMsOf(n.args[1], size, what, 1))
	if len(n.args) > 2 {
		zone := b.expr(n.args[2], b.scope("TUMBLE"))
		if zone.Value.Kind() != query.String {
			b.fail(zone.At, "the zone of TUMBLE must be a text constant, as in "+tumbleInZone+
				": for a zone from a column, group a query by date_trunc('day', time, zone)")
		}
		b.noteZone(zone)
		w.Zone = string(zone.Value.Text())
	}
	return w
}
