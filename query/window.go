package query

import (
	"cmp"
	"fmt"

	"ayder/internal/zones"
)

// window is a compiled window. An advance of 0 means sessions; a size of 0 means no windows.
//
// A window is [start, end) in milliseconds of event time. Tumbling and hopping windows are aligned to 1970: a start is
// a multiple of the advance, for times before 1970 as well. A tumbling window is a hopping one that advances by its
// size. Sessions are per group, and run from its first message to gap_ms after its last; two messages less than gap_ms
// apart are in one session. The tumbling windows of a calendar differ in length, so their size is only a rough one.
type window struct {
	size     int64 // or the gap of sessions
	advance  int64
	lateness int64
	tsField  int // place of the field that holds the time, -1: the log's time

	calendar *calendar // may be nil
}

// none is where nothing is cut by time.
func (w *window) none() bool { return w.size == 0 }

func (w *window) sessions() bool { return w.size > 0 && w.advance == 0 }

// lastStart is the start of the last window that starts at ts or before; earlier ones begin an advance before.
func (w *window) lastStart(ts int64) int64 {
	if w.calendar != nil {
		start, _ := w.calendar.around(ts)
		return start
	}
	return floorDiv(ts, w.advance) * w.advance
}

// firstStart is the start of the first window that ends after ts.
func (w *window) firstStart(ts int64) int64 {
	if w.calendar != nil {
		return w.lastStart(ts)
	}
	return w.lastStart(ts-w.size) + w.advance
}

// endOf is the end of the window that starts there. It is not for sessions.
func (w *window) endOf(start int64) int64 {
	if w.calendar != nil {
		_, end := w.calendar.around(start)
		return end
	}
	return start + w.size
}

// lastWindow is the one at lastStart, for the times from its start until the next one's.
type lastWindow struct{ start, end, until int64 }

// moveTo mostly has nothing to do, since the next message is near the last one.
func (l *lastWindow) moveTo(w *window, ts int64) {
	if ts < l.start || ts >= l.until {
		*l = w.lastWindow(ts)
	}
}

func (w *window) lastWindow(ts int64) lastWindow {
	if w.calendar != nil {
		start, end := w.calendar.around(ts)
		return lastWindow{start, end, end}
	}
	start := w.lastStart(ts)
	return lastWindow{start, start + w.size, start + w.advance}
}

// meaning is the same text for windows that cut time in the same way. Saved states have its hash.
func (w *window) meaning() string {
	if w.calendar != nil {
		return w.calendar.meaning()
	}
	return fmt.Sprint(w.size, w.advance)
}

// compile checks w, which may be nil, and takes its field.
func (w *Window) compile(fields *fieldSet) (window, error) {
	c := window{tsField: -1}
	if w == nil {
		return c, nil
	}
	kind := w.Type
	if kind == "" && w.SizeMs != nil {
		kind = "tumbling"
	}
	if err := w.checkMembers(kind); err != nil {
		return c, err
	}
	for _, m := range w.durations() {
		if err := inRange("window."+m.name, m.ms, m.least, windowMsMax); err != nil {
			return c, err
		}
	}
	if err := w.timeOptions().check(); err != nil {
		return c, err
	}
	switch kind {
	case "tumbling":
		c.size, c.advance = *w.SizeMs, *w.SizeMs
		if w.Months > 0 || w.Zone != "" {
			c.calendar = &calendar{w.Months, c.size, cmp.Or(zones.Find([]byte(w.Zone)), zones.UTC)}
		}
	case "hopping":
		c.size, c.advance = *w.SizeMs, *w.AdvanceMs
		if (c.size-1)/c.advance >= windowsPerMax {
			return c, badQuery("window.advance_ms", "is so small that more than %d windows cover an instant",
				windowsPerMax)
		}
	case "session":
		c.size = *w.GapMs
	}
	if w.AllowedLatenessMs != nil {
		c.lateness = *w.AllowedLatenessMs
	}
	var err error
	if w.TsField != nil {
		c.tsField, err = fields.add("window.ts_field", *w.TsField)
	}
	return c, err
}

// duration is a member of a window, and which types it belongs to.
type duration struct {
	name  string
	ms    *int64
	least int64
	of    map[string]bool
}

func (w *Window) durations() []duration {
	return []duration{
		{"size_ms", w.SizeMs, 1, map[string]bool{"tumbling": true, "hopping": true}},
		{"advance_ms", w.AdvanceMs, 1, map[string]bool{"hopping": true}},
		{"gap_ms", w.GapMs, 1, map[string]bool{"session": true}},
		{"allowed_lateness_ms", w.AllowedLatenessMs, 0, nil},
	}
}

// checkMembers wants what the type needs, and nothing that it would not look at.
func (w *Window) checkMembers(kind string) error {
	switch kind {
	case "tumbling", "hopping", "session":
	case "":
		return badQuery("window.size_ms", "is missing")
	default:
		return badQuery("window.type", "is %q: want tumbling, hopping or session", kind)
	}
	for _, m := range w.durations() {
		switch {
		case m.of[kind] && m.ms == nil:
			return badQuery("window."+m.name, "is missing")
		case m.of != nil && !m.of[kind] && m.ms != nil:
			return badQuery("window."+m.name, "does not apply to a %s window", kind)
		}
	}
	return nil
}
