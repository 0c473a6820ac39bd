package api

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"ayder/api/internal/cloudevent"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// Batches whose events go to several partitions, and so with several loops are several commits.

// batchOf is a batch of events with the ids from up to behind.
func batchOf(from, behind int) string {
	var all []string
	for i := from; i < behind; i++ {
		all = append(all, cloudEvent(strconv.Itoa(i), ""))
	}
	return "[" + strings.Join(all, ",") + "]"
}

// eventsIn counts the events of a topic by their ids, over all partitions, and says where each is.
func (f *fixture) eventsIn(topic string, partitions int) (count map[string]int, at map[string]string) {
	f.t.Helper()
	count, at = map[string]int{}, map[string]string{}
	for p := range partitions {
		events, _ := f.events(fmt.Sprintf("%s?partition=%d&limit=1000&offset=earliest", topic, p))
		for i, id := range ids(events) {
			count[id]++
			at[id] = fmt.Sprintf("%d/%d", p, i)
		}
	}
	return count, at
}

// storedOnce wants the events 0 up to n to be stored once each, and nothing else.
func (f *fixture) storedOnce(topic string, partitions, n int) {
	f.t.Helper()
	count, _ := f.eventsIn(topic, partitions)
	for i := range n {
		if id := strconv.Itoa(i); count[id] != 1 {
			f.t.Errorf("event %s is stored %d times", id, count[id])
		}
	}
	if len(count) != n {
		f.t.Errorf("there are %d events, not %d", len(count), n)
	}
}

// answeredAt is where an answer says that the event of this place in its batch is.
func answeredAt(m map[string]any, i int) string {
	partition, offset := m["partition"], any(nil)
	if all, ok := m["partitions"].([]any); ok {
		partition = all[i]
	}
	if all, ok := m["offsets"].([]any); ok {
		offset = all[i]
	} else {
		offset = m["first_offset"].(float64) + float64(i)
	}
	return fmt.Sprintf("%v/%v", partition, offset)
}

// TestCloudEventsCutDifferently: an event is stored once in whatever company it comes, and each answer says where it
// is.
func TestCloudEventsCutDifferently(t *testing.T) {
	for _, loops := range []int{1, 3} {
		subtest(t, fmt.Sprint(loops, " loops"), func(t *testing.T) {
			f := newFixture(t, "auto", func(o *settings) { o.Loops = loops })
			f.createTopic("t", 8)
			said := map[string]string{}
			for _, cut := range [][2]int{{0, 4}, {1, 5}, {3, 30}, {29, 30}, {2, 3}, {20, 40}, {0, 40}} {
				m := f.sendBatch("t", batchOf(cut[0], cut[1]), 200)
				if m["count"] != float64(cut[1]-cut[0]) || m["durable"] != true || m["synced"] == false {
					t.Fatal(m)
				}
				for i := cut[0]; i < cut[1]; i++ {
					id, at := strconv.Itoa(i), answeredAt(m, i-cut[0])
					if said[id] != "" && said[id] != at {
						t.Errorf("event %s was said to be at %s, and then at %s", id, said[id], at)
					}
					said[id] = at
				}
				i := cut[1] - 1
				if fmt.Sprintf("%v/%v", m["partition"], m["first_offset"]) != said[strconv.Itoa(cut[0])] {
					t.Errorf("the first event of %d to %d is not where partition and first_offset say: %v", cut[0], i,
						m)
				}
			}
			m := f.send("t", cloudEvent("7", ""), 200)
			if m["duplicate"] != true ||
				answeredAt(map[string]any{"partition": m["partition"], "first_offset": m["offset"]}, 0) != said["7"] {
				t.Error(m)
			}
			if m := f.sendBatch("t", batchOf(0, 40), 200); m["duplicate"] != true || m["duplicates"] != 40.0 {
				t.Error(m)
			}
			f.storedOnce("t", 8, 40)
			if _, at := f.eventsIn("t", 8); fmt.Sprint(at) != fmt.Sprint(said) {
				t.Errorf("events are at\n%v, answered was\n%v", at, said)
			}
		})
	}
}

// TestCloudEventsOneCommit: what one loop writes is one commit, whatever partitions it goes to.
func TestCloudEventsOneCommit(t *testing.T) {
	f := newFixture(t, "evio")
	f.createTopic("t", 8)
	frames := func() (n int) {
		f.log.Set(func(m *memLog) { n = len(m.Frames) })
		return n
	}
	before := frames()
	if m := f.sendBatch("t", batchOf(0, 100), 200); m["partitions"] == nil || m["batch_id"] != float64(before+1) {
		t.Error(m)
	}
	if n := frames() - before; n != 1 {
		t.Errorf("a batch was %d commits", n)
	}
}

// TestCloudEventsApart: batches over several loops, of topics that are new, or in memory only, with and without what
// makes events unique.
func TestCloudEventsApart(t *testing.T) {
	f := newFixture(t, readsOn(t), func(o *settings) { o.Loops = 4 })
	if status, m := f.call("POST", "/broker/topics", `{"name":"fast","partitions":8,"mode":"rocket"}`); status != 201 {
		t.Fatal(m)
	}
	// read by a goroutine
	large := strings.ReplaceAll(batchOf(0, 100), `"type":"t"`, `"type":"`+strings.Repeat("t", 400)+`"`)
	for i, body := range []string{batchOf(0, 100), large} {
		sealed, rocket := fmt.Sprint("new", i), "fast"
		for _, again := range []bool{false, true} {
			if m := f.sendBatch(sealed, body, 200); m["durable"] != true || (m["duplicate"] == true) != again {
				t.Fatal(m)
			}
		}
		f.storedOnce(sealed, 8, 100)
		if m := f.sendBatch(rocket, body, 200); m["mode"] != "rocket" || m["count"] != 100.0 {
			t.Fatal(m)
		}
		if count, _ := f.eventsIn(rocket, 8); len(count) != 100 || count["7"] != i+1 {
			t.Fatal(count)
		}
	}
	// Without keys of their own, events stay together; those with one go where it leads.
	if m := f.sendBatch("loose?dedupe=0", batchOf(0, 50), 200); m["partitions"] != nil || m["offsets"] != nil {
		t.Error(m)
	}
	keyed := strings.ReplaceAll(batchOf(0, 50), `"type":"t"`, `"type":"t","partitionkey":"k"`)
	for i := range 25 {
		keyed = strings.Replace(keyed, `"k"`, `"`+strconv.Itoa(i)+`"`, 1)
	}
	for _, query := range []string{"", "?dedupe=0", "?idempotency_key=all"} {
		m := f.sendBatch("keyed"+query, keyed, 200)
		_, ofKey := f.call("POST", "/broker/topics/keyed/produce?key=k", "")
		if at := m["partitions"].([]any); at[30] != ofKey["partition"] || at[49] != ofKey["partition"] {
			t.Errorf("%s: %v, not %v", query, at, ofKey)
		}
	}
	if m := f.sendBatch("keyed?idempotency_key=all", keyed, 200); m["duplicate"] != true {
		t.Error(m)
	}
}

// TestCloudEventsInTime: with timeout_ms the client's patience is for all commits together, and nothing is left out
// when it ends.
func TestCloudEventsInTime(t *testing.T) {
	f := newFixture(t, readsOn(t), func(o *settings) { o.Loops = 3 })
	f.createTopic("t", 8)
	f.log.Set(func(m *memLog) { m.Hold = true })
	for i, query := range []string{"t?timeout_ms=0", "t?timeout_ms=20"} {
		m := f.sendBatch(query, batchOf(50*i, 50*i+50), 200)
		if m["durable"] != false || m["synced"] != false || m["count"] != 50.0 {
			t.Error(m)
		}
	}
	f.log.Release()
	f.sendBatch("t", batchOf(0, 100), 200)
	f.storedOnce("t", 8, 100)
}

// TestCloudEventsHeldBack: a part that the log has no space for is given up when the client's time is up, counted once
// from when its request came.
func TestCloudEventsHeldBack(t *testing.T) {
	f := newFixture(t, readsOn(t), func(o *settings) { o.Loops = 2 })
	f.createTopic("t", 8)
	f.log.Set(func(m *memLog) { m.Hold, m.Busy = true, 2 })
	first, second := f.server.loops[0], f.server.loops[1]
	c, _ := f.dial()
	for f.connLoop(c) != first {
		c, _ = f.dial()
	}
	sent := now()
	fmt.Fprint(c, strings.Replace(post("/cloudevents/t?timeout_ms=600000", batchOf(0, 50)), "Host",
		"Content-Type: "+cloudBatchType+"\r\nHost", 1))
	waitFor(t, "the first part", func() bool { return f.log.Commits() == 1 })
	seen := now()
	time.Sleep(time.Duration(seen-sent) + 5*time.Millisecond) // enough to show if it is counted twice, or not at all
	f.log.Release()
	waitFor(t, "the second part to be held back", func() bool { return f.heldBack() == 1 })
	second.on(func() {
		from := second.peek("waits", "retries").Index(0).FieldByName("Deadline").Int() - 600_000*1e6
		if from < sent || from > seen {
			t.Errorf("its time counts from %d, it came between %d and %d", from, sent, seen)
		}
	})
	f.log.Set(func(m *memLog) { m.Busy = 0 })
	f.wakeLoops()
}

// TestCloudEventsPartlyStored: with timeout_ms some may be stored and others not. The answer says so, and sending all
// again stores the rest.
func TestCloudEventsPartlyStored(t *testing.T) {
	f := newLeader(t, readsOn(t), 6, func(o *settings) { o.Loops = 3 })
	for i, commits := range []int{0, 1, 2} {
		f.manual()
		answered := make(chan string)
		go func() {
			status, m := f.call("POST", "/cloudevents/t?timeout_ms=600000", batchOf(30*i, 30*i+30),
				"Content-Type", cloudBatchType)
			answered <- fmt.Sprint(status, m["error"], m["message"])
		}()
		for range commits {
			f.await(1)
			f.commit(1)
		}
		f.await(1)
		f.depose("n2")
		text := <-answered
		if !strings.HasPrefix(text, "503leadership_lost") || !strings.Contains(text, "may have been stored") {
			t.Errorf("after %d commits: %s", commits, text)
		}
		f.lead()
		f.rep.with(func() { f.rep.manual = false })
		m := f.sendBatch("t", batchOf(30*i, 30*i+30), 200)
		if known, _ := m["duplicates"].(float64); (known > 0) != (commits > 0) {
			t.Errorf("after %d commits %v events were stored", commits, known)
		}
		f.storedOnce("t", 6, 30*i+30)
	}
}

// TestCloudEventsTooLate: a commit that does not end in time is an error that leaves the outcome open.
func TestCloudEventsTooLate(t *testing.T) {
	f := newFixture(t, readsOn(t), func(o *settings) { o.Loops = 3; o.CommitTimeoutNs = int64(50 * time.Millisecond) })
	f.create(8)
	f.log.Set(func(m *memLog) { m.Hold = true })
	m := f.sendBatch("t", batchOf(0, 50), 504)
	if m["error"] != "commit_timeout" || !strings.Contains(fmt.Sprint(m["message"]), "may still take effect") {
		t.Error(m)
	}
}

// TestCloudEventsFitTheirReservation: what a batch is expected to take in the log is no less than what it takes, or a
// frame could be larger than the log takes.
func TestCloudEventsFitTheirReservation(t *testing.T) {
	testkit.Bulky(t)
	f := newFixture(t, "evio")
	keyed := strings.ReplaceAll(batchOf(0, 2000), `"type":"t"`, `"type":"t","partitionkey":"k"`)
	for i, query := range []string{
		"", "?dedupe=0", "?key=k", "?partition=1", "?idempotency_key=" + strings.Repeat("k", 500),
	} {
		for j, body := range []string{batchOf(0, 2000), keyed} {
			topic := fmt.Sprintf("t%d-%d", i, j)
			f.createTopic(topic, 8)
			f.sendBatch(topic+query, body, 200)
			var frame int
			f.log.Set(func(m *memLog) { frame = len(m.Frames[len(m.Frames)-1]) })
			events, err := readBody(new(cloudevent.Reader), 2, []byte(body))
			if err != nil {
				t.Fatal(err)
			}
			x := &exchange{route: &route{params: cloudParams}}
			err = new(scratch).parseQuery(&x.args, []byte(strings.TrimPrefix(query, "?")), cloudParams)
			if err != nil {
				t.Fatal(err)
			}
			s := splitter{x: x, batch: &eventWriter{x: x, events: events.events}, count: len(events.events)}
			if reserved := s.size(8); frame > reserved+record.FrameHeaderBytes {
				t.Errorf("%s %s: %d bytes, expected were %d", query, topic, frame, reserved)
			}
		}
	}
}

// TestLargeBatchesLeaveNoTopic: what is too large for a batch of the log as it is stored, though not as it came, is
// refused before its topic is made. In memory there is space for it.
func TestLargeBatchesLeaveNoTopic(t *testing.T) {
	testkit.Bulky(t)
	key := "?key=" + strings.Repeat("k", 7000)
	for _, mode := range []engine.Mode{engine.Sealed, engine.Rocket} {
		f := newFixture(t, "evio", func(o *settings) { o.DefaultMode = mode })
		want := map[engine.Mode]int{engine.Sealed: 413, engine.Rocket: 200}[mode]
		f.sendBatch("new"+key, batchOf(0, 3000), want)
		status, m := f.call("POST", "/broker/topics/new/produce-ndjson"+key, strings.Repeat("1\n", 3000))
		if status != want {
			t.Errorf("lines: %d %v", status, m)
		}
		if made := f.broker.Engine().Topic([]byte("new")) != nil; made != (want == 200) {
			t.Errorf("mode %v: the topic was made: %v", mode, made)
		}
	}
}
