//go:build sim

package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"ayder/client"
)

const (
	rankedCountMin = 2 // readings of a group, for HAVING
	rankedRows     = 3 // of a window, for LIMIT
)

// flowTable is a compacted topic with a row for each group of a flow.
type flowTable struct {
	topic    string
	version  int
	versions map[string]int // that were acknowledged, by group
	forks    int            // of the site when versions began

	doubtfulUntil time.Time // a fork may have taken the rows of readings from before
}

// rankings is a pipeline in SQL. It looks each reading up in a table that keeps changing, and writes the busiest groups
// of each window.
func rankings(w *world) {
	f := w.newFlow("rankings", shape{"tumbling", 3000, 3000})
	f.table = &flowTable{topic: "rankings.table", versions: map[string]int{}}
	f.do("POST", "/broker/topics",
		fmt.Sprintf(`{"name":%q,"partitions":%d,"compact":true}`, f.table.topic, 1+rand.N(2)))
	f.do("POST", "/broker/topics/"+f.table.topic+"/compaction",
		`{"compact":true,"tombstone_ms":1500,"dirty_ratio":0.1}`)
	f.begin("rankings", f.changeAndSend)
}

// statement uses one more column of the table in every other version.
func (f *flow) statement(version int) string {
	return fmt.Sprintf(`SELECT r.g, epoch_ms(window_start) AS window_start_ms, epoch_ms(window_end) AS window_end_ms,
			count(*) AS count, sum(r.bit) AS bits, max(r.v - t.v) AS stale
		FROM %q r JOIN TABLE %q t ON t._key = r.g WHERE r.bit > %d AND t.%s IS NOT NULL
		GROUP BY r.g, TUMBLE(r._time, INTERVAL '%d milliseconds')
		HAVING count(*) >= %d ORDER BY count(*) DESC, r.g LIMIT %d`,
		f.topics[0], f.table.topic, -version, [...]string{"v", "text"}[version%2], f.sizeMs, rankedCountMin, rankedRows)
}

// changeAndSend writes rows, and then readings that must see them. Each time it also deletes a row that the pipeline
// has had, and sends readings that would be ranked if that were still found.
func (f *flow) changeAndSend(c *client.Client) error {
	t := f.table
	if t.forks != len(f.forks) {
		t.forks = len(f.forks)
		clear(t.versions)
	}
	t.version++
	row := func(key string) client.Message {
		value := fmt.Appendf(nil, `{"v":%d,"text":"%s"}`, t.version, filler()[:pick(1, 1, 300)])
		return client.Message{Key: []byte(key), Value: value}
	}
	deleted := fmt.Sprint("deleted", t.version)
	changes := []client.Message{row(fmt.Sprint("deleted", t.version+1)), {Key: []byte(deleted), Null: true}}
	batch := f.some()
	for _, r := range batch {
		if t.versions[r.Group] == 0 || oneIn(3) {
			changes, t.versions[r.Group] = append(changes, row(r.Group)), t.version
		}
		r.version = t.versions[r.Group]
	}
	for bit := range rankedCountMin {
		r := &reading{readingID: readingID{deleted, 1 << bit}, topic: f.topics[0], sent: time.Now()}
		f.readings[r.readingID], batch = r, append(batch, r)
	}
	_, err := c.ProduceBatch(ctx, t.topic, changes)
	if err == nil {
		err = f.send(c, batch...)
	} else {
		clear(t.versions)
	}
	if t.forks != len(f.forks) {
		t.doubtfulUntil = time.Now()
	}
	return err
}

// ranked keeps the rows that the statement does.
func ranked(rows []result) (kept []result) {
	byWindow := map[int64][]result{}
	for _, row := range rows {
		if len(row.members) >= rankedCountMin && row.members[0].version > 0 {
			byWindow[row.endMs] = append(byWindow[row.endMs], row)
		}
	}
	for window := range maps.Values(byWindow) {
		slices.SortFunc(window, func(a, b result) int {
			return cmp.Or(len(b.members)-len(a.members), cmp.Compare(a.members[0].Group, b.members[0].Group))
		})
		kept = append(kept, window[:min(len(window), rankedRows)]...)
	}
	return kept
}

// inWindowsOf extends a property of readings to all of their windows, since each can change the others' ranks.
func inWindowsOf(rows []result, has func(*reading) bool) func(*reading) bool {
	windows, readings := map[int64]bool{}, map[*reading]bool{}
	for _, row := range rows {
		windows[row.endMs] = windows[row.endMs] || slices.ContainsFunc(row.members, has)
	}
	for _, row := range rows {
		for _, r := range row.members {
			readings[r] = windows[row.endMs]
		}
	}
	return func(r *reading) bool { return readings[r] }
}
