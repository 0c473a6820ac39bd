package api

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/internal/record"
	"ayder/raftlog"
	"ayder/test/testkit"
)

const (
	compactT  = "/broker/topics/t/compaction"
	compactOn = `{"compact":true}`
	envelopes = "/broker/topics/t/produce-ndjson?envelope=1"
)

func (f *fixture) conflicts(method, path, body, why string) {
	f.t.Helper()
	f.refused(method, path, body).want(f.t, path, 409, "compaction_conflict", why)
}

func TestCompactionSettings(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(2)
	f.refused("POST", compactT, `{"min_lag_ms":1}`).want(t, "off", 400, "bad_compaction", "not compacted")
	f.refused("POST", compactT, `{"compact":true,"dirty_ratio":2}`).want(t, "ratio", 400, "bad_compaction", "ratio")
	f.refused("POST", "/broker/topics", `{"name":"r","compact":true,"mode":"rocket"}`).
		want(t, "rocket", 400, "needs_sealed", "compacted")
	f.expect(200, "POST", compactT, `{"compact":true,"min_lag_ms":5}`)
	f.expect(200, "POST", compactT, `{"tombstone_ms":7}`)
	got := fmt.Sprint(f.expect(200, "GET", "/broker/topics/t", "")["compaction"])
	if got != "map[dirty_ratio:0.5 max_lag_ms:0 min_lag_ms:5 retention:false tombstone_ms:7]" {
		t.Error(got)
	}
	const limit = `{"topic":"t","ttl_ms":100000}`
	f.conflicts("POST", "/broker/retention", limit, `"retention":true`)
	if m := f.expect(200, "POST", compactT, `{"compact":false}`); m["compact"] != false || m["compaction"] != nil {
		t.Error(m)
	}
	f.expect(200, "POST", "/broker/retention", limit)
	if m := f.expect(200, "POST", compactT, compactOn); !strings.Contains(fmt.Sprint(m), "retention:true") {
		t.Error("the topic's own limit was lifted: ", m)
	}
	f.expect(200, "POST", "/broker/topics/t/partitions", `{"partitions":3}`)
	f.expect(200, "POST", "/broker/topics/t/produce?key=k", "v")
	f.conflicts("POST", "/broker/topics/t/partitions", `{"partitions":4}`, "keys would move")
}

const countsInWindows = `"aggregate":{"measures":[{"op":"count"}]},"window":{"type":"tumbling","size_ms":1000}`

func TestWhatNeedsEveryMessageExcludesCompaction(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 4 })
	f.topicsOf(1, "t", "jobs", "out")
	const pipeline = `{"name":"p","query":{"source":{"topic":"t"},` + countsInWindows + `},"into":"out"}`
	f.expect(201, "PUT", "/broker/queues/t/g", `{"dead_letter_topic":"d"}`)
	f.conflicts("POST", compactT, compactOn, `queue group "g"`)
	f.conflicts("POST", "/broker/topics", `{"name":"d","compact":true}`, "dead letters")
	f.expect(200, "POST", "/broker/topics/t/produce", "v")
	f.verdict(200, "reject", f.takeOne(""), "")
	f.awaitQueue(`"dead":1`)
	f.expect(200, "PUT", "/broker/queues/t/g", `{"dead_letter_topic":"e"}`)
	f.conflicts("POST", "/broker/topics/d/compaction", compactOn, "dead letters") // a redrive would read them there
	f.expect(200, "DELETE", "/broker/queues/t/g", "")
	f.expect(201, "POST", "/broker/pipelines", pipeline)
	f.conflicts("POST", compactT, compactOn, `pipeline "p"`)
	f.expect(200, "DELETE", "/broker/pipelines/p", "")
	for _, setting := range []string{compactOn, `{"compact":false}`} { // the holes stay
		f.expect(200, "POST", compactT, setting)
		f.conflicts("PUT", "/broker/queues/t/g", `{}`, "queue groups")
		f.conflicts("POST", "/broker/queues/t/g/take", "", "queue groups")
		f.conflicts("PUT", "/broker/queues/jobs/g", `{"dead_letter_topic":"t"}`, "dead letters")
		f.conflicts("POST", "/broker/pipelines", pipeline, "a window needs retractions")
	}
	f.expect(200, "POST", "/broker/topics/jobs/compaction", compactOn) // the refused group has left nothing

	for i := range 20 {
		name := fmt.Sprint("race", i)
		f.topicsOf(1, name)
		rival := [3]string{"PUT", "/broker/queues/" + name + "/g", `{}`}
		if i%2 == 1 {
			rename := strings.NewReplacer(`"t"`, `"`+name+`"`, `"p"`, `"`+name+`"`)
			rival = [3]string{"POST", "/broker/pipelines", rename.Replace(pipeline)}
		}
		var both sync.WaitGroup
		var a, b int
		both.Go(func() { a, _ = f.call("POST", "/broker/topics/"+name+"/compaction", compactOn) })
		both.Go(func() { b, _ = f.call(rival[0], rival[1], rival[2]) })
		both.Wait()
		if (a != 200 || b != 409) && (a != 409 || b != 201) {
			t.Errorf("compaction got %d, and %s got %d", a, rival[1], b)
		}
	}
}

func TestWhatNeedsRetractionsIsRefusedInAnyOrder(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(1, "events")
	n := 0
	const interval = "e._time BETWEEN t._time AND t._time + INTERVAL '1 hour'"
	for _, c := range [][2]string{
		{"SELECT _key.id AS _key, v FROM t WHERE v > 0", ""},
		{"SELECT k, count(*) AS n FROM t GROUP BY k, TUMBLE(_time, INTERVAL '1 hour')", "a window"},
		{"SELECT lag(v) OVER (PARTITION BY k ORDER BY _time) AS before FROM t", "OVER"},
		{"SELECT k AS _key, v FROM t", "a column _key"},
		{"SELECT _key, v FROM (SELECT k AS _key, v FROM t)", "a column _key"},
		{"SELECT e FROM t, UNNEST(t.list) AS u(e)", "UNNEST"},
		{"SELECT v FROM t WHERE v > 0 UNION ALL SELECT v FROM events", "UNION ALL"},
		{"SELECT t.v FROM t JOIN events e ON e.k = t.k AND " + interval, "JOIN TABLE"},
	} {
		text, why := c[0], c[1]
		for last := range 3 {
			n++
			in, out := fmt.Sprint("in", n), fmt.Sprint("out", n)
			f.topicsOf(1, in, out)
			statement := fmt.Sprintf("CREATE PIPELINE p INTO %s AS %s", out,
				strings.Replace(text, "FROM t", "FROM "+in+" t", 1))
			steps := [][2]string{
				{"/broker/sql", statement},
				{"/broker/topics/" + in + "/compaction", compactOn},
				{"/broker/topics/" + out + "/compaction", compactOn},
			}
			steps[2], steps[last] = steps[last], steps[2]
			var refusals string
			for _, step := range steps {
				if status, body := f.call("POST", step[0], step[1]); status >= 300 {
					refusals += fmt.Sprint(status, " ", body)
				}
			}
			if (refusals == "") != (why == "") || !strings.Contains(refusals, why) ||
				(why != "" && !strings.Contains(refusals, "needs retractions")) {
				t.Errorf("%q: %s", steps, refusals)
			}
			f.call("DELETE", "/broker/pipelines/p", "")
		}
	}
}

func TestACompactedTopicNeedsKeysInTheirPartitions(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.expect(201, "POST", "/broker/topics", `{"name":"t","partitions":4,"compact":true}`)
		const event = `{"specversion":"1.0","id":"1","type":"t","source":"/s"`
		for path, body := range map[string]string{
			"/broker/topics/t/produce": "v", "/broker/topics/t/produce?null=1": "",
			"/broker/topics/t/produce-ndjson": "1",
			envelopes:                         `{"key":"a","value":1}` + "\n" + `{"value":2}`,
			"/cloudevents/t":                  "[" + event + `,"partitionkey":"a"},` + event + "}]",
		} {
			f.refused("POST", path, body, "Content-Type", cloudBatchType).want(t, path, 400, "key_required", "topic")
		}
		f.refused("POST", envelopes, `{"key":"a","value":null}`).want(t, "null", 400, "bad_ndjson", "ambiguous")
		var all string
		for i := range 8 {
			key := fmt.Sprint("k", i)
			line := `{"key":"` + key + `","value":1}` + "\n"
			all += line
			for _, more := range []string{"", "&key=other", "&idempotency_key=" + key + "x"} {
				m := f.expect(200, "POST", envelopes+more, line+line)
				if m["partition"] != float64(broker.PartitionOfKey([]byte(key), 4)) {
					t.Error(key, more, m)
				}
			}
		}
		f.conflicts("POST", envelopes, all, "one partition")
		f.expect(200, "POST", envelopes+"&partition=1", all)
	})
}

func TestTombstonesCanBeWrittenReadAndCopied(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.expect(201, "POST", "/broker/topics", `{"name":"t","partitions":1,"compact":true}`)
		f.refused("POST", "/broker/topics/t/produce?key=k&null=1", "v").want(t, "body", 400, "bad_parameter", "empty")
		f.refused("POST", envelopes, `{"key":"k","null":true,"value":""}`).want(t, "value", 400, "bad_ndjson", "null")
		f.expect(200, "POST", "/broker/topics/t/produce?key=k&null=1", "")
		f.expect(200, "POST", envelopes, `{"key":"k","null":true}`+"\n"+`{"key":"k","payload":null}`)
		for _, query := range []string{"", "?encoding=b64"} {
			f.expect(200, "POST", envelopes, f.messageLines("t", query))
		}
		if got := f.messageLines("t", ""); strings.Count(got, `"value":null,"null":true,"key":"k"`) != 12 {
			t.Error(got)
		}
	})
}

func TestAPipelineWritesOnlyRowsWithKeysToACompactedTopic(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(1, "in")
	f.expect(201, "POST", "/broker/topics", `{"name":"t","partitions":1,"compact":true}`)
	f.refused("POST", "/broker/pipelines", `{"name":"p","into":"t","query":{"source":{"topic":"in"},`+
		`"window":{"type":"tumbling","size_ms":10},"aggregate":{"measures":[{"op":"count"}]}}}`).
		want(t, "no groups", 400, "key_required", "group_by")
	f.expect(201, "POST", "/broker/pipelines", `{"name":"p","into":"t","query":{"source":{"topic":"in"}}}`)
	f.expect(200, "POST", "/broker/topics/in/produce?key=k", "{}")
	waitFor(t, "the row with a key", func() bool { return len(f.values("t", 0)) == 1 })
	f.expect(200, "POST", "/broker/topics/in/produce", "{}")
	f.expect(200, "POST", "/broker/topics/in/produce?key=l", "{}")
	if m := f.caughtUp("p"); m["rows"] != 2.0 || m["skipped"] != 1.0 || !strings.Contains(fmt.Sprint(m), "has no key") {
		t.Error(m)
	}
}

// A reader that keeps the last message of each key must end with the rows that a query has.
func TestACompactedTopicIsMergedAsItWasStored(t *testing.T) {
	f := newFixture(t, "auto", stopClock)
	const last = streamPartsMax
	f.create(last + 1)
	f.expect(200, "POST", compactT, compactOn)
	put := func(partition, timeMs int, value string) {
		path := fmt.Sprintf("/broker/topics/t/produce?key=k&partition=%d&ts_ms=%d", partition, timeMs)
		if value == "" {
			path += "&null=1"
		}
		f.expect(200, "POST", path, value)
	}
	want := []string{"a"}
	put(last, 9, "a")
	for n := range last {
		f.advance(time.Millisecond)
		want = append(want, fmt.Sprint(n))
		put(n, 8, want[n+1])
	}
	f.advance(time.Millisecond)
	put(0, 1, "")
	put(1, 2, "b")
	want = append(want, "b", "")

	f.wantTopic("limit=100", strings.Join(want, ""))
	f.follow(wholeTopic, wire.EventsType).values(want...)
}

// Nodes of 0.8.0 cannot run these pipelines, and would keep the values that the others remove for the flag.
func TestTablesWaitForTheClustersUpgrade(t *testing.T) {
	f := newClusterFixture(t, "auto", func(o *settings) { o.Version = raftlog.NewestVersion })
	f.lead()
	f.topicsOf(1, "events", "piped", "t")
	f.expect(200, "POST", compactT, compactOn)
	f.expect(200, "POST", "/broker/topics/piped/compaction", compactOn)
	f.expect(201, "POST", "/broker/sql", "CREATE PIPELINE p INTO piped AS SELECT * FROM events")
	const window = "TUMBLE(_time, INTERVAL '1 day')"
	for round, upgraded := range []bool{false, true} {
		if upgraded {
			f.broker.RaiseVersion(raftlog.NewestVersion)
			waitFor(t, "the version", func() bool { return f.broker.ClusterVersion() == raftlog.NewestVersion })
		}
		for _, path := range []string{"events/produce?key=k&null=1", "t/produce?key=k&null=1"} {
			f.expect(200, "POST", "/broker/topics/"+path, "")
		}
		f.expect(200, "POST", envelopes, `{"key":"k","null":true}`)
		f.expect(200, "POST", "/broker/atomic", `{"ops":[{"produce":{"topic":"t","key":"k","null":true}}]}`)
		f.caughtUp("p")
		if n := f.flaggedTombstones("t") + f.flaggedTombstones("piped"); n != 4*round {
			t.Errorf("upgraded is %v, and %d tombstones delete in all partitions", upgraded, n)
		}
		for _, request := range [][2]string{
			{"/broker/sql", "CREATE PIPELINE a INTO a AS SELECT k, count(*) AS n FROM events GROUP BY k"},
			{"/broker/sql", "CREATE PIPELINE b INTO b WITH (emit = 'changes') AS " +
				"SELECT count(*) AS n FROM events GROUP BY " + window},
			{"/broker/sql", "CREATE PIPELINE c INTO c AS SELECT * FROM t"},
			{"/broker/pipelines", `{"name":"d","query":{"source":{"topic":"t"}},"into":"d"}`},
			{"/broker/pipelines", `{"name":"e","query":{"source":{"topic":"piped"}},"into":"e"}`},
		} {
			if status, body := f.call("POST", request[0], request[1]); (status == 503) == upgraded || status/100 == 4 {
				t.Errorf("upgraded is %v: %s: %d %v", upgraded, request[1], status, body)
			}
		}
		if status, body := f.call("POST", "/broker/topics/events/compaction", compactOn); !upgraded && status != 503 {
			t.Errorf("a pipeline's input is compacted: %d %v", status, body)
		}
	}
}

// flaggedTombstones counts those with record.FlagEverywhere in a topic's first partition.
func (f *fixture) flaggedTombstones(topic string) (n int) {
	p := f.broker.Engine().Topic([]byte(topic)).Partition(0)
	_, err := f.log.Read(p.Stream(), 0, p.Next(), true, func(s record.Section) bool {
		var m record.Record
		for it := s.Records(); it.Read(&m); {
			if m.Everywhere {
				n++
			}
		}
		return true
	})
	testkit.Must(f.t, err)
	return n
}
