package api

import (
	"bufio"
	"errors"
	"fmt"
	"strings"
	"testing"

	"ayder/raftlog"
)

// A refusal that counts on batches in flight is not given before they are committed, and keeps its place among the
// answers of its connection.
func TestARefusalWaitsForWhatItCountsOn(t *testing.T) {
	f := newLeader(t, readsOn(t), 1)
	f.manual()
	c, r := f.dial()
	fmt.Fprint(c, post("/broker/topics/t/produce", "a"))
	f.await(1)
	other, ro := f.dial()
	parked := new(ack)
	f.onLoops(func(l *loop) { l.acks.idle = append(l.acks.idle, parked) }) // the next one to be used
	fmt.Fprint(other, post("/broker/topics/t/produce?expected_offset=7", "b"))
	waitFor(t, "the refusal to be parked", func() bool { return f.parked() == 2 })
	f.server.loops[0].on(func() {
		if parked.refusal == nil || parked.rest.exchange != nil {
			t.Error("a refused body is kept")
		}
	})
	f.commit(1)
	expect(t, r, `200 "offset":0`)
	expect(t, ro, `412 "next_offset":1`)
}

func TestARefusalIsLostWithWhatItCountsOn(t *testing.T) {
	f := newLeader(t, readsOn(t), 1)
	f.manual()
	c, r := f.dial()
	fmt.Fprint(c, post("/broker/topics/t/produce", "a")+post("/broker/topics/t/produce?expected_offset=7", "b"))
	f.await(1)
	waitFor(t, "both to be parked", func() bool { return f.parked() == 2 })
	f.depose("n2")
	expect(t, r, "503 leadership_lost", "503 leadership_lost")
}

// With nothing in flight a refusal is as good as the lease.
func TestARefusalWithoutALeaseAsksTheOthers(t *testing.T) {
	for name, c := range map[string]struct {
		path, body, want string
		barrier          error
	}{
		"offset": {"/broker/topics/t/produce?expected_offset=7", "b", `412 "next_offset":0`, nil},
		"topic":  {"/broker/topics", `{"name":"t","partitions":9}`, "409 topic_exists", nil},
		"group above": {
			"/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":5}`, "416 offset_out_of_range", nil,
		},
		"pipeline": {
			"/broker/pipelines", `{"name":"p","query":{"source":{"topic":"t"}},"into":"other"}`, "409 pipeline_exists",
			nil,
		},
		"partition":      {"/broker/topics/t/produce?partition=5", "b", "404 unknown_partition", nil},
		"not the leader": {"/broker/topics/t/produce?expected_offset=7", "b", "503 no_leader", errors.New("deposed")},
		"malformed":      {"/broker/topics/t/produce?partition=x", "b", "400 bad_parameter", nil},
	} {
		f := newLeader(t, "auto", 1)
		f.call("POST", "/broker/pipelines", `{"name":"p","query":{"source":{"topic":"t"}},"into":"rows"}`)
		f.cluster.set(func(c *fakeCluster) { c.leased, c.hold = false, true })
		conn, r := f.dial()
		fmt.Fprint(conn, post(c.path, c.body))
		if name != "malformed" {
			waitFor(t, name+": a barrier", func() bool { return f.cluster.barriers() > 0 })
			f.cluster.pass(c.barrier)
		}
		expect(t, r, c.want)
	}
}

// TestReadersFromOtherNodes: a message is committed and another node has shown it; this one leads, and its loop has yet
// to apply it. Whoever asks for what comes behind it is not told that it was lost.
func TestReadersFromOtherNodes(t *testing.T) {
	for loops := 1; loops <= 3; loops += 2 {
		f := newLeader(t, readsOn(t), loops, func(o *settings) { o.Loops = loops })
		id := f.broker.Engine().Topic([]byte("t")).ID()
		f.manual()
		for p := range loops {
			at := 0
			next := func() int { at++; return at }
			for _, request := range []string{
				get(fmt.Sprintf("/broker/consume/t/g/%d?offset=%d", p, next())),
				get(fmt.Sprintf("/broker/consume/t/g/%d?offset=%d&wait_ms=1", p, next())),
				get(fmt.Sprintf("/feed/t?token=%d-%d&partition=%[3]d&cursor=%[1]d-%[3]d-%[4]d", id, loops, p, next())),
				get(fmt.Sprintf("/cloudevents/t?partition=%d&offset=%d", p, next())),
				post("/broker/query",
					fmt.Sprintf(`{"source":{"topic":"t","partition":%d,"offset":%d,"limit":9}}`, p, next())),
				strings.Replace(get(fmt.Sprintf("/broker/consume/t/g/%d?offset=%d&limit=1", p, next())), "Host:",
					"Accept: text/event-stream\r\nHost:", 1),
			} {
				f.waitsFor(request, fmt.Sprintf("/broker/topics/t/produce?partition=%d", p), "v")
			}
		}
		f.writeWaitsFor("/broker/delete-before", `{"topic":"t","partition":0,"before_offset":7}`,
			"/broker/topics/t/produce?partition=0", "v")
		f.refused("GET", "/broker/consume/t/g/0?offset=99", "").
			want(t, "what nobody has written", 416, "offset_out_of_range", "")
		f.refused("POST", "/broker/query", `{"source":{"topic":"t","partition":0,"offset":99,"limit":9}}`).
			want(t, "the same in a query", 416, "offset_out_of_range", "")
	}
}

// waitsFor has a request made while a write is in flight that brings what it asks for.
func (f *clusterFixture) waitsFor(request, path, body string) {
	f.t.Helper()
	c, r := f.dial()
	fmt.Fprint(c, post(path, body))
	f.await(1)
	reader, rr := f.dial()
	fmt.Fprint(reader, request)
	waitFor(f.t, "the commit to be waited for: "+request, func() bool { return f.parked() == 2 })
	f.commit(1)
	if status, text := answer(f.t, r, "POST"); status > 201 {
		f.t.Error(path, status, text)
	}
	if line, err := rr.ReadString('\n'); err != nil || line != "HTTP/1.1 200 OK\r\n" {
		f.t.Errorf("%s: %q %v", request, line, err)
	}
}

// writeWaitsFor is waitsFor for a request that is a write itself. All is committed from then on.
func (f *clusterFixture) writeWaitsFor(request, with, path, body string) {
	f.t.Helper()
	c, r := f.dial()
	fmt.Fprint(c, post(path, body))
	f.await(1)
	writer, rw := f.dial()
	fmt.Fprint(writer, post(request, with))
	waitFor(f.t, "the commit to be waited for: "+request, func() bool { return f.parked() == 2 })
	f.rep.with(func() { f.rep.manual = false })
	for _, in := range []*bufio.Reader{r, rw} {
		if status, text := answer(f.t, in, "POST"); status > 201 {
			f.t.Error(request, status, text)
		}
	}
}

// TestTopicsFromOtherNodes is the same with a topic, and with more partitions of one.
func TestTopicsFromOtherNodes(t *testing.T) {
	for loops := 1; loops <= 3; loops += 2 {
		f := newLeader(t, readsOn(t), 1, func(o *settings) { o.Loops = loops })
		id := f.broker.Engine().Topic([]byte("t")).ID()
		f.manual()
		for i, request := range []string{
			get("/broker/consume/new0/g/0"), get("/broker/topics/new1"), get("/feed/new2"),
			get("/cloudevents/new3?partition=0"),
			post("/broker/query", `{"source":{"topic":"new4"}}`),
		} {
			f.waitsFor(request, "/broker/topics", fmt.Sprintf(`{"name":"new%d","partitions":1}`, i))
		}
		for i, request := range []string{
			get("/broker/consume/t/g/1"), get(fmt.Sprintf("/feed/t?token=%d-3&partition=2&cursor=_first", id)),
			get("/feed/t?n=4&cursor3=_first"), post("/broker/query", `{"source":{"topic":"t","partition":4}}`),
		} {
			f.waitsFor(request, "/broker/topics/t/partitions", fmt.Sprintf(`{"partitions":%d}`, i+2))
		}
		f.writeWaitsFor("/broker/commit", `{"topic":"new","group":"g","partition":0,"offset":0}`, "/broker/topics",
			`{"name":"new","partitions":1}`)
		f.refused("GET", "/broker/consume/never/g/0", "").want(t, "no such topic", 404, "unknown_topic", "")
		f.refused("GET", "/broker/consume/t/g/99", "").want(t, "no such partition", 404, "unknown_partition", "")
	}
}

// TestNothingToDoWithoutALease: what a node knows to be done already may have been undone by another one that leads by
// now.
func TestNothingToDoWithoutALease(t *testing.T) {
	for _, c := range []struct{ path, body, want string }{
		{"/broker/topics", `{"name":"t","partitions":1}`, `"topic":"t"`},
		{"/broker/topics/t/partitions", `{"partitions":1}`, `"partitions":1`},
		{"/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":0}`, "ok"},
		{"/broker/pipelines", `{"name":"p","query":{"source":{"topic":"t"}},"into":"rows"}`, `"id":1`},
	} {
		for _, barrier := range []error{nil, errors.New("deposed")} {
			f := newLeader(t, "auto", 1)
			f.call("POST", c.path, c.body)
			f.cluster.set(func(c *fakeCluster) { c.leased, c.hold = false, true })
			conn, r := f.dial()
			fmt.Fprint(conn, post(c.path, c.body))
			waitFor(t, c.path+": a barrier", func() bool { return f.cluster.barriers() > 0 })
			f.cluster.pass(barrier)
			if barrier == nil {
				expect(t, r, "200 "+c.want)
			} else {
				expect(t, r, "503 no_leader")
			}
		}
	}
}

// TestKeysFromOtherNodes is the same with a key. One that nobody is writing waits for nothing.
func TestKeysFromOtherNodes(t *testing.T) {
	for loops := 1; loops <= 3; loops += 2 {
		f := newLeader(t, readsOn(t), 1, func(o *settings) { o.Loops = loops })
		f.manual()
		f.waitsFor(get("/kv/ns/a"), "/kv/ns/a", "v")
		f.waitsFor(get("/kv/ns/b/meta"), "/kv/ns/b", "v")
		c, r := f.dial()
		fmt.Fprint(c, post("/kv/ns/c", "v"))
		f.await(1)
		f.refused("GET", "/kv/ns/never", "").want(t, "a key that nobody writes", 404, "unknown_key", "")
		f.commit(1)
		expect(t, r, "200 ")
	}
}

// TestSchemasAndPipelinesFromOtherNodes is the same with these.
func TestSchemasAndPipelinesFromOtherNodes(t *testing.T) {
	for loops := 1; loops <= 3; loops += 2 {
		f := newLeader(t, readsOn(t), 1, func(o *settings) { o.Loops = loops })
		f.call("POST", "/broker/topics", `{"name":"rows","partitions":1}`)
		f.manual()
		f.waitsFor(get("/broker/schemas/1"), "/broker/schemas", `{"type":"avro","schema_text":"\"string\""}`)
		f.waitsFor(get("/broker/pipelines/p"), "/broker/pipelines",
			`{"name":"p","query":{"source":{"topic":"t"}},"into":"rows"}`)
		f.refused("GET", "/broker/schemas/7", "").want(t, "no such schema", 404, "unknown_schema", "")
		f.refused("GET", "/broker/pipelines/q", "").want(t, "no such pipeline", 404, "unknown_pipeline", "")
	}
}

// TestCreatingATopicThatIsBeingDeleted: it is not there any more when the deletion is committed, so it is made anew.
func TestCreatingATopicThatIsBeingDeleted(t *testing.T) {
	f := newLeader(t, readsOn(t), 1)
	f.manual()
	c, r := f.dial()
	fmt.Fprint(c, strings.Replace(post("/broker/topics/t", ""), "POST", "DELETE", 1))
	f.await(1)
	creator, rc := f.dial()
	fmt.Fprint(creator, post("/broker/topics", `{"name":"t","partitions":1}`))
	waitFor(t, "the creation to wait", func() bool { return f.parked() == 2 })
	f.rep.with(func() { f.rep.manual = false })
	expect(t, r, "200 deleted")
	expect(t, rc, `201 "topic":"t"`)
	f.put(0, "v")
}

// TestCreatingATopicThatIsBeingGrown: it has what is asked for when the growth is committed.
func TestCreatingATopicThatIsBeingGrown(t *testing.T) {
	f := newLeader(t, readsOn(t), 1)
	f.manual()
	f.writeWaitsFor("/broker/topics", `{"name":"t","partitions":3}`, "/broker/topics/t/partitions", `{"partitions":3}`)
}

// TestJoiningOverTerms: who has joined when another node leads is not sent there, to become one more member under
// another name.
func TestJoiningOverTerms(t *testing.T) {
	for loops := 1; loops <= 3; loops += 2 {
		f := newLeader(t, readsOn(t), 3, func(o *settings) { o.Loops = loops })
		f.manual()
		c, r := f.dial()
		fmt.Fprint(c, post("/broker/groups/g/join", `{"topics":["t"]}`))
		f.await(1)
		f.succeed()
		expect(t, r, `200 "assigned":[{"topic":"t","partition":0},`)
	}
}

// TestDeletingAGroupOverTerms: a loop's part of it is deleted when another node leads. There the rest may be nothing,
// so who goes on there would hear that there was no such group. If no part is left, all is deleted.
func TestDeletingAGroupOverTerms(t *testing.T) {
	for p := range 3 {
		f := newLeader(t, readsOn(t), 3, func(o *settings) { o.Loops = 3 })
		f.call("POST", "/broker/commit", fmt.Sprintf(`{"topic":"t","group":"g","partition":%d,"offset":0}`, p))
		f.manual()
		c, r := f.dial()
		fmt.Fprint(c, strings.Replace(post("/broker/groups/g", ""), "POST", "DELETE", 1))
		f.await(1)
		f.succeed()
		if status, text := answer(t, r, "DELETE"); status != 503 && !strings.Contains(text, `"deleted":true`) {
			t.Errorf("partition %d: %d %s", p, status, text)
		}
	}
}

// succeed commits the oldest proposal when another node leads already.
func (f *clusterFixture) succeed() {
	f.cluster.set(func(c *fakeCluster) {
		c.leading = false
		c.status.Role = raftlog.RoleFollower
		c.status.Leader = "n2"
		c.status.LeaderHTTP = leaderAddr
	})
	f.commit(1)
}
