//go:build sim

package simulation

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strings"
	"time"

	"ayder/client"
)

// reading is a message for a pipeline. Each of a group has its own bit, so a row's sum tells exactly which are in it.
type reading struct {
	readingID
	AtMs               int64 // by its device's clock
	topic              string
	broken             bool // it is no JSON
	version            int  // of its group's row in a table when it was sent; 0: there was none
	sent, acknowledged time.Time
}

// readingID is what a message or a row says of a reading.
type readingID struct {
	Group string `json:"g"`
	Bit   uint64 `json:"bit"`
}

func (r *reading) String() string { return fmt.Sprint(r.Group, "#", bits.TrailingZeros64(r.Bit)) }

func (r *reading) forClient(key string, padding int) client.Message {
	value := fmt.Appendf(nil, `{"g":%q,"bit":%d,"at":%d,"v":%d,"text":"%s"}`,
		r.Group, r.Bit, r.AtMs, r.version, filler()[:padding])
	if r.broken {
		value = append([]byte(brokenHead), value...)
	}
	return client.Message{Key: []byte(key), Value: value}
}

const brokenHead = "broken "

// event is a reading that is stored, with the time that counts for its pipeline.
type event struct {
	*reading
	ms int64
}

// result is a row of a pipeline, or of its model.
type result struct {
	label   string // its window or its pair, which no other row has
	members []*reading
	endMs   int64 // of its window; only the model knows that
}

func (r result) String() string { return fmt.Sprint(r.label, " ", r.members) }

// shape is how a pipeline puts readings together.
type shape struct {
	kind              string // of window, or of outer join
	sizeMs, advanceMs int64
}

func (s shape) joins() bool { return s.kind == "left" || s.kind == "full" }

// results is the model. The first topic is a join's left side.
func (s shape) results(events []event, topics []string) (all []result) {
	groups := map[string][]event{}
	for _, e := range events {
		groups[e.Group] = append(groups[e.Group], e)
	}
	for _, group := range groups {
		slices.SortFunc(group, func(a, b event) int { return cmp.Compare(a.ms, b.ms) })
		switch {
		case s.joins():
			all = append(all, s.pairs(group, topics[0])...)
		case s.kind == "session":
			all = append(all, s.sessions(group)...)
		default:
			all = append(all, s.windows(group)...)
		}
	}
	return all
}

func windowLabel(topic, group string, startMs, endMs int64) string {
	return fmt.Sprintf("%s of %s from %s to %s", group, topic, timeOfDay(startMs), timeOfDay(endMs))
}

func timeOfDay(ms int64) string { return time.UnixMilli(ms).Format("2006-01-02 15:04:05.000") }

func (s shape) windows(group []event) []result {
	open := map[string]result{}
	for _, e := range group {
		for start := e.ms / s.advanceMs * s.advanceMs; start+s.sizeMs > e.ms; start -= s.advanceMs {
			label := windowLabel(e.topic, e.Group, start, start+s.sizeMs)
			open[label] = result{label, append(open[label].members, e.reading), start + s.sizeMs}
		}
	}
	return slices.Collect(maps.Values(open))
}

func (s shape) sessions(group []event) (all []result) {
	var startMs int64
	for i, e := range group {
		if i == 0 || e.ms-group[i-1].ms >= s.sizeMs {
			all, startMs = append(all, result{}), e.ms
		}
		last := &all[len(all)-1]
		last.members, last.endMs = append(last.members, e.reading), e.ms+s.sizeMs
		last.label = windowLabel(e.topic, e.Group, startMs, last.endMs)
	}
	return all
}

func pairOf(endMs int64, members ...*reading) result {
	return result{fmt.Sprint("the join of ", members), members, endMs}
}

func (s shape) pairs(group []event, left string) (all []result) {
	for _, e := range group {
		alone := true
		for _, other := range group {
			if other.topic != e.topic && max(e.ms-other.ms, other.ms-e.ms) <= s.sizeMs {
				alone = false
				if e.topic == left {
					all = append(all, pairOf(max(e.ms, other.ms), e.reading, other.reading))
				}
			}
		}
		if alone && (e.topic == left || s.kind == "full") {
			all = append(all, pairOf(e.ms, e.reading))
		}
	}
	return all
}

// parseRow also checks the count, since a reading that is counted twice looks like the next one in the sum.
func (f *flow) parseRow(value []byte) result {
	var row struct {
		Group       struct{ G, From string }
		StartMs     int64 `json:"window_start_ms"`
		EndMs       int64 `json:"window_end_ms"`
		Count, Bits uint64
		Left, Right *readingID
		G           string
		Stale       int
	}
	f.must("a row of "+f.name, json.Unmarshal(value, &row))
	var members []*reading
	if f.joins() {
		for _, side := range []*readingID{row.Left, row.Right} {
			if side != nil {
				members = append(members, f.readingOf(*side))
			}
		}
		return pairOf(0, members...)
	}
	if uint64(bits.OnesCount64(row.Bits)) != row.Count {
		f.found("%s has counted a reading twice: %s", f.name, value)
	}
	if row.Stale > 0 && len(f.forks) == 0 {
		f.found("%s has looked up a row that had been replaced: %s", f.name, value)
	}
	row.Group.G = cmp.Or(row.Group.G, row.G)
	for rest := row.Bits; rest != 0; rest &= rest - 1 {
		members = append(members, f.readingOf(readingID{row.Group.G, rest & -rest}))
	}
	topic := cmp.Or(row.Group.From, f.topics[0])
	return result{label: windowLabel(topic, row.Group.G, row.StartMs, row.EndMs), members: members}
}

func (f *flow) readingOf(id readingID) *reading {
	if f.readings[id] == nil {
		f.found("nobody has sent %+v to %s", id, f.name)
	}
	return f.readings[id]
}

func (f *flow) parseReading(value []byte) *reading {
	var id readingID
	f.must("a message of "+f.name, json.Unmarshal([]byte(strings.TrimPrefix(string(value), brokenHead)), &id))
	return f.readingOf(id)
}

// checkRows wants each row of the model exactly once, and no other. Readings that are dead letters are in no row.
func (f *flow) checkRows() error {
	if err := f.readInputs(); err != nil {
		return err
	}
	got, err := f.readRows() // first, because a step's dead letters follow its rows
	if err != nil {
		return err
	}
	letters, err := f.readLetters()
	if err != nil {
		return err
	}
	status, err := f.describe()
	if err != nil {
		return err
	}
	events, err := f.usedEvents(letters)
	if err == nil {
		err = f.checkOnce(got, letters)
	}
	if err == nil {
		err = f.compare(got, events, status)
	}
	if err == nil && f.letters && status.Late+status.Skipped != len(letters) {
		err = fmt.Errorf("it has %d dead letters", len(letters))
	}
	if err != nil {
		return fmt.Errorf("%w; its status is %+v", err, status)
	}
	f.note("%s has %d rows and %d dead letters of %d readings", f.name, len(got), len(letters), len(f.stored))
	return nil
}

// usedEvents leaves out the dead letters, for each of which it wants a reason.
func (f *flow) usedEvents(letters map[*reading]string) (used []event, _ error) {
	for at, e := range f.stored {
		switch reason, dead := letters[e.reading]; {
		case e.broken && !dead:
			return nil, fmt.Errorf("%v at %v is no JSON, and no dead letter", e.reading, at)
		case !dead:
			used = append(used, e)
		case !e.broken && (reason != "late" || f.punctual(e.reading)):
			return nil, fmt.Errorf("%v at %v was in time for %s, and is a dead letter: %s",
				e.reading, at, timeOfDay(e.ms), reason)
		}
	}
	return used, nil
}

// punctual reports whether a reading could be read before any clock had passed its time and the allowed lateness.
func (f *flow) punctual(r *reading) bool {
	const slackMs = 1000 // by which a punctual reading may be ahead
	return !r.acknowledged.IsZero() && r.acknowledged.UnixMilli()+slackMs < r.AtMs+f.latenessMs &&
		!f.had(clockFaults...)
}

// checkOnce holds whatever has happened, except to the clock.
func (f *flow) checkOnce(got []result, letters map[*reading]string) error {
	seen := map[string]result{}
	rewound := !f.clockBackAt.IsZero() && !f.discardedAt.IsZero() // a rebuild then opens windows again, and fills them
	for _, row := range got {
		for _, r := range row.members {
			key := r.String()
			if f.kind != "session" {
				key += " in " + row.label
			}
			if first, twice := seen[key]; twice && !rewound {
				return fmt.Errorf("%v is in two rows: %v, and %v", r, first, row)
			}
			if _, dead := letters[r]; dead && !rewound {
				return fmt.Errorf("%v is a dead letter, and in the row %v", r, row)
			}
			seen[key] = row
		}
		if first, twice := seen[row.label]; twice && f.clockBackAt.IsZero() {
			return fmt.Errorf("one window has two rows: %v, and %v", first, row)
		}
		seen[row.label] = row
	}
	return nil
}

// exactFrom is the time before which readings may be missing from rows, as the manual says.
func (f *flow) exactFrom(status flowStatus) time.Time {
	if f.trims && f.had("full-disk") && status.Lost > 0 {
		return time.Now()
	}
	if f.table != nil {
		return latest(f.clockBackAt, f.table.doubtfulUntil)
	}
	return f.clockBackAt
}

// compare leaves out what readings from before exactFrom may have changed, and the readings of deleted topics. A row
// that could not be rebuilt may be missing if a loss is counted, but must not be written in part.
func (f *flow) compare(got []result, events []event, status flowStatus) error {
	exactFrom := f.exactFrom(status)
	stored, doubtful := map[*reading]bool{}, map[*reading]bool{}
	want := map[string]result{}
	uncertain := func(r *reading) bool { return r.sent.Before(exactFrom) }
	rows := f.results(events, f.topics)
	if f.table != nil {
		rows, uncertain = ranked(rows), inWindowsOf(rows, uncertain)
	}
	for _, e := range events {
		stored[e.reading], doubtful[e.reading] = true, uncertain(e.reading)
	}
	for _, row := range rows {
		if !slices.ContainsFunc(row.members, uncertain) {
			want[row.label] = row
			continue
		}
		for _, r := range row.members {
			doubtful[r] = true
		}
	}
	for _, row := range got {
		row.members = slices.DeleteFunc(row.members, func(r *reading) bool { return !stored[r] && f.pattern != "" })
		wanted, is := want[row.label]
		delete(want, row.label)
		excused := len(row.members) == 0 ||
			slices.ContainsFunc(row.members, func(r *reading) bool { return doubtful[r] })
		if (is || !excused) && !sameReadings(row.members, wanted.members) {
			return fmt.Errorf("it has the row %v, want %v", row, wanted.members)
		}
	}
	if f.mayWithhold() && status.Lost > 0 { // which cannot count the rows of which no message is left
		return nil
	}
	for _, row := range want {
		if row.endMs < time.Now().UnixMilli() { // or a wrong clock has put it into the future
			return fmt.Errorf("it lacks %d rows, such as %v", len(want), row)
		}
	}
	return nil
}

func sameReadings(a, b []*reading) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(r *reading) bool { return !slices.Contains(b, r) })
}
