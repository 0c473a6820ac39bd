package sql

import (
	"strings"

	"ayder/query"
)

const addWindow = "add a window such as TUMBLE(_time, INTERVAL '1 minute') to GROUP BY"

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
	if len(n.args) != wanted || n.distinct || n.filter != nil {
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
	if !isMeta(time, 0, query.MetaTime) {
		b.plan.WindowTime = time
	}
	ms := func(arg int, what string) *int64 {
		return new(b.durationMs(n.args[arg], "the "+what+" of "+function, 1))
	}
	switch n.name {
	case "tumble":
		b.plan.Window = &query.Window{Type: "tumbling", SizeMs: ms(1, "size")}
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
