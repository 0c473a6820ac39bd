package api

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"ayder/api/wire"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// bury makes a dead letter of a new message, and waits until the group has so many.
func (f *fixture) bury(value string, letters int, header ...string) {
	f.t.Helper()
	f.enqueue("partition=0", value, header...)
	f.verdict(200, "reject", f.takeOne(""), "")
	f.awaitQueue(fmt.Sprintf(`"dead_letters":%d,"dead_pending":0`, letters))
}

// produceAgain sends a message with the headers of m to the group's dead-letter topic.
func (f *fixture) produceAgain(m takenMessage, value string) {
	f.t.Helper()
	line, _ := json.Marshal(map[string]any{"value": value, "headers": m.Headers})
	f.expect(200, "POST", "/broker/topics/t.g.dead/produce-ndjson?partition=0&envelope=1", string(line))
}

// There are more copies than a group notes one by one.
func TestRedriveLeavesOutCopiesOfLetters(t *testing.T) {
	const letters = 70
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	f.bury("own", 1)
	first := f.messagesOf("GET", "/broker/consume/t.g.dead/g/0").Messages[0]
	for n := 2; n <= letters; n++ {
		f.produceAgain(first, "a copy")
		f.bury("own", n)
	}
	f.expect(200, "POST", queuePath+"/redrive", "")
	f.awaitQueue(fmt.Sprintf(`"waiting":%d,`, letters))
	for offset := range letters {
		if m := f.takeOne(""); m.Value != "own" || m.Offset != offset {
			t.Fatal(offset, m)
		}
	}
	if rest := f.takeNow("").Messages; len(rest) > 0 {
		t.Error(rest)
	}
}

// The next leader finds a move open, and a message that says it is its letter.
func TestOpenMoveIsNotEndedByACopy(t *testing.T) {
	f := newClusterFixture(t, "auto")
	m, _ := f.rejectAndCommit(2) // the verdict, the beginning of the move
	f.awaitProposal()
	f.depose("n2")

	other := newOtherNode(1)
	f.log.Set(func(l *memLog) { other.adopt(t, l.Frames...) })
	f.foreign(other.seal(t, func(b *record.Batch) {
		headers := record.AppendHeader(nil, []byte("ayder-dead-id"), []byte(m.Receipt))
		dead := other.engine.Topic([]byte("t.g.dead")).Partition(0)
		forged := &record.Record{Headers: headers, Value: []byte("a copy")}
		if _, err := other.engine.Shard(0).Produce(b, dead, forged, engine.ProduceOptions{}); err != nil {
			t.Fatal(err)
		}
	}))
	f.rep.with(func() { f.rep.manual = false })
	f.lead()
	f.awaitQueue(`"dead_letters":1,"dead_pending":0`)
	f.expect(200, "POST", queuePath+"/redrive", "")
	if again := f.takeOne(""); again.Value != "v" {
		t.Error(again)
	}
}

// Without a lease, a step that writes nothing runs again after a barrier. That is the listing of the letters, if the
// step before it has joined an open batch.
func TestALetterIsWrittenOnceByALeaderWithoutALease(t *testing.T) {
	f := newClusterFixture(t, "auto", func(o *settings) { o.Loops = 1 })
	f.rejectAndCommit(1)
	f.awaitProposal() // the beginning of the move
	lastBatch := func() (b *record.Batch) {
		l := f.server.loops[0]
		l.on(func() { b = l.broker.LastBatch() })
		return b
	}
	beginning := lastBatch()
	c, _ := f.dial()
	fmt.Fprint(c, post("/broker/commit?linger_ms=1000", `{"group":"other","topic":"t","partition":0,"offset":1}`))
	waitFor(t, "an open batch", func() bool { return lastBatch() != beginning })
	f.cluster.set(func(c *fakeCluster) { c.leased = false })
	f.rep.with(func() { f.rep.manual = false })
	f.commit(1)
	f.awaitQueue(`"dead_letters":1,"dead_pending":0`)
	if letters := f.messagesOf("GET", "/broker/consume/t.g.dead/g/0").Messages; len(letters) != 1 {
		t.Errorf("%d letters", len(letters))
	}
}

func TestLetterOfAMessageWithAllHeadersCanBeProducedAgain(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	var fields []string
	for i := range wire.HeadersMax {
		fields = append(fields, fmt.Sprint("X-Ayder-H-N", i), "v")
	}
	f.bury("v", 1, fields...)
	m := f.messagesOf("GET", "/broker/consume/t.g.dead/g/0").Messages[0]
	f.produceAgain(m, "v")
	m.Headers["ayder-dead-more"] = "v"
	line, _ := json.Marshal(map[string]any{"value": "v", "headers": m.Headers})
	f.expect(400, "POST", "/broker/topics/t/produce-ndjson?envelope=1", string(line))
}

var (
	asTenant = []string{"Authorization", "Bearer tenant"} // reaches "t.", and so not "t"
	asOwner  = []string{"Authorization", "Bearer owner"}  // reaches "t"
)

func withTenants(t *testing.T) func(*settings) {
	return func(o *settings) {
		o.Tokens.Swap(mustTokens(t, "dev:tenant@read+write+admin/t.:owner@read+write+admin/t:other@admin/u."))
	}
}

func tenantFixture(t *testing.T, change ...func(*settings)) *fixture {
	return newFixture(t, "auto", append(change, withTenants(t))...)
}

// wantClosed fails if the tenant can use a topic in any way, or sees it in a list.
func (f *fixture) wantClosed(topic string) {
	f.t.Helper()
	f.expect(200, "POST", "/broker/topics/t.mine/produce", "v", asTenant...)
	for _, call := range [][3]string{
		{"POST", "/broker/topics", `{"name":"@"}`},
		{"POST", "/broker/topics/@/produce", "v"},
		{"GET", "/broker/consume/@/g/0"},
		{"POST", "/broker/queues/@/g/take"},
		{"PUT", "/broker/queues/t.mine/g", `{"dead_letter_topic":"@"}`},
		{"POST", "/broker/query", `{"source":{"topic":"@"}}`},
		{"POST", "/broker/pipelines", `{"name":"p","query":{"source":{"topic":"@"}},"into":"t.mine"}`},
		{"POST", "/broker/pipelines", `{"name":"p","query":{"source":{"topic":"t.mine"}},"into":"@"}`},
		{"POST", "/broker/delete-before", `{"topic":"@","partition":0,"before_offset":1}`},
		{"DELETE", "/broker/topics/@"},
	} {
		name := strings.NewReplacer("@", topic).Replace
		f.expect(403, call[0], name(call[1]), name(call[2]), asTenant...)
	}
	for _, list := range []string{"/broker/topics", "/metrics"} {
		if _, text, _ := f.raw("GET", list, "", asTenant...); strings.Contains(string(text), topic) {
			f.t.Errorf("%s shows %s", list, topic)
		}
	}
}

func TestDeadLettersBelongToTheirSource(t *testing.T) {
	testkit.Slow(t)
	for name, leave := range map[string][3]string{
		"group deleted": {"DELETE", queuePath},
		"topic deleted": {"DELETE", "/broker/topics/t"},
		"other name":    {"PUT", queuePath, `{"dead_letter_topic":"t.named.dead"}`},
	} {
		subtest(t, name, func(t *testing.T) {
			f := tenantFixture(t, func(o *settings) { o.Loops = 2 })
			f.queueFixture(1, "")
			f.wantClosed("t.g.dead")
			f.bury("private", 1)
			f.wantClosed("t.g.dead")
			f.expect(200, leave[0], leave[1], leave[2])
			f.wantClosed("t.g.dead")
			f.expect(200, "POST", "/broker/topics/t.named.dead/produce", "v", asTenant...)

			f.expect(200, "GET", "/broker/consume/t.g.dead/g/0", "", asOwner...)
			f.expect(200, "DELETE", "/broker/topics/t.g.dead", "", asOwner...)
			f.expect(201, "POST", "/broker/topics", `{"name":"t.g.dead"}`, asTenant...)
		})
	}
}

// deadTopicOf has a take create a group, and returns the name of its dead-letter topic.
func (f *fixture) deadTopicOf(topic, group string, header ...string) string {
	f.t.Helper()
	path := "/broker/queues/" + topic + "/" + group
	f.expect(200, "POST", "/broker/topics/"+topic+"/produce", "v", header...)
	f.expect(200, "POST", path+"/take", "", header...)
	return f.expect(200, "GET", path, "", header...)["settings"].(map[string]any)["dead_letter_topic"].(string)
}

func TestDefaultNameThatIsAnotherTenantsIsLeftAlone(t *testing.T) {
	f := tenantFixture(t)
	f.expect(201, "POST", "/broker/topics", `{"name":"t.made.dead"}`, asTenant...)
	f.expect(201, "POST", "/broker/topics", `{"name":"t.a.ready.dead"}`)
	for group, want := range map[string]string{"first": "t.a.first.dead", "ready": "t.a.ready.dead"} {
		if got := f.deadTopicOf("t.a", group, asTenant...); got != want {
			t.Errorf("the tenant's letters go to %s, not %s", got, want)
		}
	}
	f.expect(201, "PUT", "/broker/queues/t.a/g", `{"dead_letter_topic":"t.named.dead"}`, asTenant...)
	for _, group := range []string{"made", "a.first", "named"} {
		f.wantClosed(f.deadTopicOf("t", group))
		f.expect(200, "POST", "/broker/topics/t."+group+".dead/produce", "v", asTenant...)
	}

	f.wantClosed(f.deadTopicOf("t", "a.second"))
	spare := f.deadTopicOf("t.a", "second", asTenant...)
	f.expect(200, "POST", "/broker/topics/"+spare+"/produce", "v", asTenant...)

	f.expect(200, "PUT", "/broker/queues/t/made", `{"dead_letter_topic":"t.made.dead"}`)
	f.wantClosed("t.made.dead")
}

func TestDefaultNameThatATenantIsCreatingIsLeftAlone(t *testing.T) {
	f := newClusterFixture(t, "auto", withTenants(t))
	f.lead()
	f.create(1)
	f.rep.with(func() { f.rep.manual = true })
	for i, request := range []string{
		strings.Replace(post("/broker/topics", `{"name":"t.g.dead","ttl_ms":1}`), "Bearer dev", "Bearer tenant", 1),
		post(queuePath+"/take", ""),
	} {
		c, _ := f.dial()
		fmt.Fprint(c, request)
		waitFor(t, "a proposal", func() bool { return f.rep.proposed() > i })
	}
	f.commit(2)
	f.rep.with(func() { f.rep.manual = false })
	if name := f.deadTopicOf("t", "g"); name == "t.g.dead" {
		t.Error("the letters go to the tenant's topic")
	}
}

func TestPipelineNamesInAnotherTenantsPrefixAreClosed(t *testing.T) {
	f := tenantFixture(t)
	create := func(status int, name, topic string, header ...string) {
		t.Helper()
		f.expect(200, "POST", "/broker/topics/"+topic+"/produce", "{}")
		body := fmt.Sprintf(`{"name":%q,"query":{"source":{"topic":%q}},"into":"%[2]s.out"}`, name, topic)
		f.expect(status, "POST", "/broker/pipelines", body, header...)
	}
	create(201, "u.used", "u.in")
	for _, name := range []string{"u.used", "u.free"} {
		create(403, name, "t.in", asTenant...)
		f.expect(403, "GET", "/broker/pipelines/"+name, "", asTenant...)
		f.expect(403, "DELETE", "/broker/pipelines/"+name, "", asTenant...)
	}
	create(201, "nobodys", "t.in", asTenant...)
	create(201, "u.older", "t.in") // as if the tenant had made it before there was a token for "u."
	create(200, "u.older", "t.in", asTenant...)
	f.expect(200, "DELETE", "/broker/pipelines/u.older", "", asTenant...)
}
