//go:build linux && !race

package differential

// The messages that random SQL statements read. Each field has one type, so that an engine with a schema can hold it.

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"strings"
	"time"

	"ayder/query"
)

// field is a member of every topic's messages, where it is neither null nor missing.
type field struct {
	name string // as a statement has it
	kind kind
}

var fields = []field{
	{"id", kindInt},
	{"place", kindInt}, // unique like id, but in random order
	{"n", kindInt},
	{"qty", kindInt},
	{"big", kindBig},
	{"huge", kindHuge},
	{"price", kindDecimal},
	{"weight", kindDecimal},
	{"name", kindText},
	{"tag", kindText},
	{"digits", kindDigits},
	{"ok", kindBool},
	{"ts", kindStamp},
	{"born", kindStamp},
	{"ms", kindMs},
	{"user.country", kindText},
	{"user.age", kindInt},
	{"user.address.zip", kindText},
	{"items", kindArray},
	{"items[1]", kindInt},
	{"items[2]", kindInt},
	{"items[-1]", kindInt},
	{"lines", kindLines},
	{"lines[-1].qty", kindInt},
	{`"Größe cm"`, kindInt},
}

// lineFields are those of an element of lines. The values of no and of codes rise, so they tell the elements apart.
var lineFields = []field{
	{"no", kindInt},
	{"sku", kindText},
	{"qty", kindInt},
	{"price", kindDecimal},
	{"ts", kindStamp},
	{"codes", kindArray},
}

// header is the column that the other engines have for the header Trace.
const header = "_trace"

var messageColumns = []field{
	{"_topic", kindText},
	{"_partition", kindInt},
	{"_offset", kindInt},
	{"_key", kindText},
	{"_time", kindTime},
	{header, kindText},
}

// duckFields are the same fields for DuckDB's own reader of JSON.
const duckFields = `{"id":"BIGINT","place":"BIGINT","n":"BIGINT","qty":"BIGINT","big":"BIGINT","huge":"HUGEINT",
"price":"VARCHAR","weight":"VARCHAR","name":"VARCHAR","tag":"VARCHAR","digits":"VARCHAR","ok":"BOOLEAN",
"ts":"VARCHAR","born":"VARCHAR","ms":"BIGINT","user":{"country":"VARCHAR","age":"BIGINT",
"address":{"zip":"VARCHAR"}},"items":["BIGINT"],"Größe cm":"BIGINT",
"lines":[{"no":"BIGINT","sku":"VARCHAR","qty":"BIGINT","price":"VARCHAR","ts":"VARCHAR","codes":["BIGINT"]}]}`

type topic struct {
	name       string
	partitions int
	compacted  bool
}

var (
	topics = []topic{
		{"orders", 3, false},
		{"payments", 1, false},
		{"devices.a", 2, false},
		{"devices.b", 1, false},
		{"limits", 2, true},
		{"owners", 1, true},
	}
	streamTables = []string{"orders", "payments", `"devices.*"`}
	lookupTables = []string{"limits", "owners"}

	tags  = []string{"a", "b", "B", "ü", "1", "2", "-1"}
	words = []string{
		"", "a", "b", "ab", "Ab", "abab", " a b ", "a,b,c", "50%", "a_b", "it's", `q"\`, "über", "ÜBER", "日本語", "a😀b",
		"x\ny", "12",
	}
)

// Intervals by which the times of a topic never go back.
const (
	disorder = "12 seconds" // ts, ms and _time
	lifetime = "4000 weeks" // born
)

// record is a message, with the values of its fields as SQLite gets them. A tombstone has none.
type record struct {
	query.Message
	values map[string]any
}

// dataset has the messages of all topics, in the order in which they were produced.
type dataset struct {
	// SQLite has neither decimals nor microseconds. Portable data has quarters, which floats hold exactly.
	portable bool
	start    time.Time
	records  []record
}

func newDataset(rng *rand.Rand, portable bool) *dataset {
	d := &dataset{portable: portable}
	start := pick(rng, "2023-12-31 23:59:00", "2024-02-29 23:59:10", "2021-01-03 23:59:30")
	d.start, _ = time.Parse(time.DateTime, start)
	offsets := map[string]uint64{}
	count := pick(rng, 100, 120, 140, 160, 180, 200, 220, 400)
	for id, place := range rng.Perm(count) {
		number := pick(rng, 0, 0, 0, 0, 1, 1, 1, 2, 2, 3, 4, 5)
		of, now := topics[number], d.start.Add(time.Duration(id*120/count)*time.Second)
		var r record
		r.TopicName, r.Topic = of.name, uint32(number+1)
		r.Partition = rng.Uint32N(uint32(of.partitions))
		r.TimeMs = uint64(near(rng, now).UnixMilli())
		key := rng.IntN(len(tags))
		if of.compacted || rng.IntN(5) > 0 {
			r.HasKey, r.Key = true, []byte(tags[key])
			if of.compacted {
				r.Partition = uint32(key % of.partitions)
			}
		}
		if rng.IntN(5) > 0 {
			r.Headers = []query.Header{{Name: []byte("Trace"), Value: []byte(pick(rng, "t1", "t2", "T2", "a b"))}}
		}
		position := fmt.Sprint(of.name, "/", r.Partition)
		r.Offset = offsets[position]
		offsets[position]++
		if r.Tombstone = of.compacted && rng.IntN(5) == 0; !r.Tombstone {
			r.values = map[string]any{}
			r.Value = []byte(d.body(rng, r.values, id, place, now))
		}
		d.records = append(d.records, r)
	}
	return d
}

// near is mostly a whole second, so that times meet the bounds of windows and joins, or miss them by a millisecond.
func near(rng *rand.Rand, now time.Time) time.Time {
	return now.Add(time.Duration(1000*rng.IntN(10)+pick(rng, 0, 0, 0, 0, 1, -1, 500)) * time.Millisecond)
}

// body makes a message, and notes its values.
func (d *dataset) body(rng *rand.Rand, values map[string]any, id, place int, now time.Time) string {
	written := func(field string, value any, text string) string {
		if rng.IntN(12) == 0 {
			return "null"
		}
		values[field] = value
		return text
	}
	plain := func(field string, value any) string {
		text, _ := json.Marshal(value)
		return written(field, value, strings.ReplaceAll(string(text), "ü", pick(rng, "ü", `\u00fc`)))
	}
	decimal := func(field string, cents int) string {
		if d.portable {
			cents -= cents % 25
		}
		value := float64(cents) / 100
		return written(field, value, fmt.Sprintf(pick(rng, "%.2f", "%v"), value))
	}
	stamp := func(field string, at time.Time) string {
		text := at.Format("2006-01-02 15:04:05.999999")
		if rng.IntN(3) > 0 {
			text = at.In(time.FixedZone("", pick(rng, 0, 0, 3600, -19800))).Format(time.RFC3339Nano)
		}
		return written(field, at.UnixMilli(), quote(text))
	}
	type member struct {
		name  string
		value func() string
	}
	object := func(members ...member) string {
		var list []string
		for _, i := range rng.Perm(len(members)) {
			if m := members[i]; m.name == "id" || m.name == "no" || rng.IntN(14) > 0 {
				list = append(list, quote(m.name)+pick(rng, ":", ": ")+m.value())
			}
		}
		return "{" + strings.Join(list, ",") + "}"
	}
	scalar := func(field string, value any) member {
		name := strings.Trim(field[strings.LastIndex(field, ".")+1:], `"`)
		return member{name, func() string { return plain(field, value) }}
	}
	ts := near(rng, now)
	if !d.portable {
		ts = ts.Add(pick[time.Duration](rng, 0, 0, 0, 250) * time.Microsecond)
	}
	born := time.Date(pick(rng, 1965, 1969, 1970, 2000, 2024), time.Month(pick(rng, 1, 2, 3, 7, 12)),
		pick(rng, 1, 2, 15, 29, 31), pick(rng, 0, 0, 13, 23), pick(rng, 0, 59), pick(rng, 0, 7), 0, time.UTC)
	line := func(no int) string {
		const last = "lines[-1]."
		delete(values, last+"qty")
		return object(
			member{"no", func() string { return fmt.Sprint(no) }},
			scalar(last+"sku", pick(rng, tags...)),
			scalar(last+"qty", rng.IntN(5)),
			member{"price", func() string { return decimal(last+"price", rng.IntN(2000)) }},
			member{"ts", func() string { return stamp(last+"ts", near(rng, now)) }},
			scalar(last+"codes", pick(rng, []int{}, []int{2}, []int{0, 1}, []int{1, 3, 4})),
		)
	}
	values["id"] = id
	return object(
		member{"id", func() string { return fmt.Sprint(id) }},
		scalar("place", place),
		scalar("n", rng.IntN(6)-2),
		scalar("qty", rng.IntN(121)-40),
		scalar("big", pick[int64](rng, 1, 1, -1)*(1<<53+rng.Int64N(4))),
		scalar("huge", pick[int64](rng, math.MaxInt64, math.MaxInt64-1, math.MinInt64+1, 0, 7)),
		member{"price", func() string { return decimal("price", rng.IntN(6000)-1000) }},
		member{"weight", func() string { return decimal("weight", pick(rng, 0, 10, 20, 30, 50, 100, 150, 250, -250)) }},
		scalar("name", pick(rng, words...)),
		scalar("tag", pick(rng, tags...)),
		scalar("digits", pick(rng, "0", "7", "-12", "42", "007")),
		scalar("ok", rng.IntN(3) > 0),
		member{"ts", func() string { return stamp("ts", ts) }},
		member{"born", func() string { return stamp("born", born) }},
		scalar("ms", near(rng, now).UnixMilli()),
		scalar(`"Größe cm"`, rng.IntN(4)),
		member{"user", func() string {
			return object(
				scalar("user.country", pick(rng, "DE", "FR", "de", "日本")),
				scalar("user.age", rng.IntN(8)),
				member{"address", func() string { return object(scalar("user.address.zip", pick(rng, tags...))) }},
			)
		}},
		member{"items", func() string {
			var list []string
			for i := range pick(rng, 0, 1, 2, 2, 3) {
				list = append(list, plain(fmt.Sprintf("items[%d]", i+1), rng.IntN(5)))
				values["items[-1]"] = values[fmt.Sprintf("items[%d]", i+1)]
			}
			values["items"] = "[" + strings.Join(list, ",") + "]"
			return values["items"].(string)
		}},
		member{"lines", func() string {
			var list []string
			for no := range pick(rng, 0, 1, 1, 2, 2, 3) {
				list = append(list, line(no))
			}
			return "[" + strings.Join(list, pick(rng, ",", " , ")) + "]"
		}},
	)
}

// isIn reports whether a table, which is a topic or a pattern, has the record.
func (r *record) isIn(table string) bool {
	matches, _ := path.Match(strings.Trim(table, `"`), r.TopicName)
	return matches
}

// columns are the values of messageColumns.
func (r *record) columns() []any {
	var key, trace any
	if r.HasKey {
		key = string(r.Key)
	}
	for _, h := range r.Headers {
		trace = string(h.Value)
	}
	return []any{r.TopicName, r.Partition, int64(r.Offset), key, int64(r.TimeMs), trace}
}

// tableStatements make the tables that statements name from the table log, in either engine.
func tableStatements() (all []string) {
	for _, table := range streamTables {
		all = append(all, fmt.Sprintf("CREATE TABLE %s AS SELECT * FROM log WHERE _topic GLOB '%s'",
			table, strings.Trim(table, `"`)))
	}
	for _, table := range lookupTables {
		all = append(all, fmt.Sprintf(`CREATE TABLE %s AS SELECT * FROM log l WHERE _topic = '%[1]s' AND id IS NOT NULL
			AND _offset = (SELECT max(_offset) FROM log WHERE _topic = l._topic AND _key = l._key)`, table))
	}
	return all
}
