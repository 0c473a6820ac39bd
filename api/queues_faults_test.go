package api

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
)

// The message was produced when the limit of bodies was higher. The log panics at a frame that is too large.
func TestDeadLetterThatFitsNoFrameSaysSo(t *testing.T) {
	f, other := newClusterFixture(t, "auto", func(o *settings) { o.HTTP.BodyMax = 1 << 10 }), newOtherNode(1)
	f.foreign(other.create(t, "t", 1), other.produce(t, "t", strings.Repeat("x", 2<<20), ""))
	f.lead()
	f.verdict(200, "reject", f.takeOne("lease_ms=3600000"), "")
	var m map[string]any
	waitFor(t, "the dead letters", func() bool {
		m = f.expect(200, "GET", queuePath, "")
		return m["dead_pending"] == 0.0 || m["dead_letter_error"] != nil
	})
	if m["dead_pending"] != 1.0 || !strings.Contains(fmt.Sprint(m["dead_letter_error"]), "offset 0") {
		t.Error(m)
	}
}

func TestWrittenDeadLetterOutlivesItsMessage(t *testing.T) {
	f := newClusterFixture(t, "auto")
	f.rejectAndCommit(3) // the verdict, the beginning of the move, the letter
	f.awaitProposal()
	f.depose("n2")

	other := newOtherNode(1)
	f.log.Set(func(l *memLog) { other.adopt(t, l.Frames...) })
	f.foreign(other.seal(t, func(b *record.Batch) {
		p := other.engine.Topic([]byte("t")).Partition(0)
		if _, err := other.engine.Shard(0).Floors().CutBefore(b, p, engine.Mark{Offset: 1}); err != nil {
			t.Fatal(err)
		}
	}))
	f.rep.with(func() { f.rep.manual = false })
	f.lead()
	f.awaitQueue(`"dead_pending":0`)
	if got := f.expect(200, "POST", queuePath+"/redrive", ""); got["count"] != 1.0 {
		t.Fatal(got, f.expect(200, "GET", queuePath, ""))
	}
	if again := f.takeOne(""); again.Value != "v" {
		t.Error(again)
	}
}

func TestWaitingTakesLeaveAFollowerConnectionsForWrites(t *testing.T) {
	leader := newLeader(t, "auto", 1)
	f := newForwarder(t, "auto", leader.addr)
	for range 3 {
		c, _ := f.dial()
		fmt.Fprint(c, post(queuePath+"/take?wait_ms=30000", ""))
	}
	leader.awaitWaiting(3)
	if status, _, _ := f.rawNoFollow("POST", queuePath+"/take?wait_ms=1", ""); status != 307 {
		t.Errorf("%d: the last connection is for writes", status)
	}
	if status, text, _ := f.rawNoFollow("POST", relayedWrite, "v"); status != 200 {
		t.Errorf("%d %s", status, text)
	}
}

func TestTakeThatHasAcknowledgedIsNotSentToTheNextLeader(t *testing.T) {
	f := newLeader(t, "auto", 1)
	f.enqueue("", "v")
	c, r := f.dial()
	fmt.Fprint(c, post(queuePath+"/take?wait_ms=30000&ack="+f.takeOne("lease_ms=3600000").Receipt, ""))
	f.awaitWaiting(1)
	f.depose("n2")
	f.broker.EndTerm()
	expect(t, r, `200 "messages":[],"count":0`)
}

func TestTakeWhoseAcknowledgementWasNotStoredSaysSo(t *testing.T) {
	f := newClusterFixture(t, "auto")
	m := f.takeThenHoldCommits()
	c, r := f.dial()
	fmt.Fprint(c, post(queuePath+"/take?ack="+m.Receipt, ""))
	f.await(1)
	p := f.rep.take(-1)[0]
	p.fail(raftlog.ErrNotProposed)
	expect(t, r, "503 it was not stored")
}

func TestTakesOfLargeMessagesAreBounded(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	f.enqueue("", "small")
	f.enqueue("", strings.Repeat("x", largeBytes))
	free := f.fillMemory(0)
	if got := f.takeNow("limit=2").Messages; len(got) != 1 {
		t.Fatal(len(got), "messages")
	}
	c, r := f.dial()
	fmt.Fprint(c, post(queuePath+"/take", ""))
	f.outwaitMemory()
	expect(t, r, "503 slow readers")
	free()

	f.log.Set(func(l *memLog) { l.Hold = true })
	fmt.Fprint(c, post(queuePath+"/take", ""))
	waitFor(t, "the lease", func() bool { return f.log.Commits() > 0 })
	parked := f.broker.ResponseMemory().Stats().Used
	f.log.Release()
	expect(t, r, `200 "attempt":1`)
	if parked < largeBytes {
		t.Errorf("%d bytes count before the commit", parked)
	}
	f.awaitMemoryReleased()
}

func TestOneTakerIsWokenWhileTheLogIsBusy(t *testing.T) {
	const takers = 2 * notifyPerTurn
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	for range takers {
		c, _ := f.dial()
		fmt.Fprint(c, post(queuePath+"/take?wait_ms=30000", ""))
	}
	f.awaitWaiting(takers)
	f.log.Set(func(l *memLog) { l.Hold = true })
	c, _ := f.dial()
	fmt.Fprint(c, post("/broker/topics/t/produce", "v"))
	waitFor(t, "the message", func() bool { return f.log.Commits() > 0 })
	f.log.Set(func(l *memLog) { l.Busy = 1 })
	f.log.Release()
	l, left := f.server.loops[0], int64(takers)
	waitFor(t, "a taker to wake", func() bool {
		l.on(func() { left = l.counters.Waiting.Load() })
		return left < takers
	})
	f.log.Set(func(l *memLog) { l.Busy = 0 })
	f.awaitQueue(`"in_flight":1`)
	if left <= takers/2 {
		t.Errorf("one message has woken %d takers", takers-left)
	}
}

type countedReader struct {
	broker.Reader
	reads *atomic.Int64
}

func (r countedReader) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	r.reads.Add(1)
	return r.Reader.Read(s, offset, end, block, visit)
}

// Each read walks a section from its start, on the loop, and a section may have a million messages.
func TestDueMessagesOfOneSectionAreReadTogether(t *testing.T) {
	var reads atomic.Int64
	f := newFixture(t, "auto", func(o *settings) {
		log := o.NewReader()
		o.NewReader = func() broker.Reader { return countedReader{log, &reads} }
	})
	f.queueFixture(1, "")
	var lines strings.Builder
	for i := range 1000 {
		fmt.Fprintln(&lines, i)
	}
	f.expect(200, "POST", "/broker/topics/t/produce-ndjson", lines.String())
	var receipts []string
	for _, m := range f.takeNow("limit=1000").Messages {
		receipts = append(receipts, m.Receipt)
	}
	body, _ := json.Marshal(map[string]any{"receipts": receipts})
	f.expect(200, "POST", queuePath+"/nack?delay_ms=0", string(body))
	reads.Store(0)
	again := f.takeNow("limit=1000").Messages
	if len(again) != 1000 || reads.Load() > 10 {
		t.Errorf("%d messages in %d reads", len(again), reads.Load())
	}
	for _, m := range again {
		if m.Value != fmt.Sprint(m.Offset) {
			t.Fatal(m)
		}
	}
}

func TestMetricsOfQueuesDoNotWaitForBusyReaders(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	f.enqueue("", "v")
	var stuck atomic.Int64
	release := make(chan struct{})
	defer close(release)
	f.log.Set(func(l *memLog) { l.Cold, l.Gate = true, func() { stuck.Add(1); <-release } })
	for range f.readers() {
		c, _ := f.dial()
		fmt.Fprint(c, get("/broker/consume/t/g/0?offset=0"))
	}
	waitFor(t, "the readers", func() bool { return int(stuck.Load()) == f.readers() })
	for query, want := range map[string]bool{"": true, "?totals=1": false} {
		if _, text, _ := f.raw("GET", "/metrics"+query, ""); strings.Contains(string(text), `_waiting{group`) != want {
			t.Errorf("/metrics%s has the queue group: %v", query, !want)
		}
	}
}

// Only one such message is kept from a read, so the take that goes on after it must ask for the same one.
func TestLargeMessagesDueAtTheSameMomentAreTaken(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(2, "")
	f.enqueue("partition=0", strings.Repeat("x", 300<<10))
	f.enqueue("partition=1", strings.Repeat("y", 300<<10))
	both := fmt.Sprintf(`{"receipts":[%q,%q]}`, f.takeOne("").Receipt, f.takeOne("").Receipt)
	f.expect(200, "POST", queuePath+"/nack?delay_ms=0", both)
	f.log.Set(func(l *memLog) { l.Cold = true })
	if a, b := f.takeOne(""), f.takeOne(""); a.Partition == b.Partition {
		t.Error("twice partition", a.Partition)
	}
}

// headlessReader hides the first message of each section once it is told to, so a walk from there fails.
type headlessReader struct {
	broker.Reader
	hide *atomic.Bool
}

func (r headlessReader) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	return r.Reader.Read(s, offset, end, block, func(sec record.Section) bool {
		if r.hide.Load() {
			sec.Body = slices.Concat(make([]byte, record.RecordHeaderBytes), sec.Body[record.RecordHeaderBytes:])
		}
		return visit(sec)
	})
}

// One produce may bring a million jobs. If every take walked them from the first, each would hold up its loop for
// milliseconds.
func TestTakesWalkALargeSectionOnce(t *testing.T) {
	const tries = 5
	for range tries {
		if takeFromALargeSection(t) {
			return
		}
	}
	t.Fatalf("in each of %d tries a take has walked the section again, after a pause of a second", tries)
}

// takeFromALargeSection returns false if it has shown nothing: a group forgets its positions when it has had no take
// for a second of real time.
func takeFromALargeSection(t *testing.T) bool {
	var hide atomic.Bool
	f := newFixture(t, "auto", func(o *settings) {
		log := o.NewReader()
		o.NewReader = func() broker.Reader { return headlessReader{log, &hide} }
	})
	f.queueFixture(1, "")
	var lines strings.Builder
	for i := range 2000 {
		fmt.Fprintln(&lines, i)
	}
	f.expect(200, "POST", "/broker/topics/t/produce-ndjson", lines.String())
	var previous time.Time
	take := func(query string) []takenMessage {
		asked := time.Now()
		status, text, _ := f.raw("POST", queuePath+"/take?wait_ms=30000&"+query, "")
		if status == 500 && hide.Load() && time.Since(previous) >= time.Second {
			return nil
		}
		previous = asked
		var p takenPage
		if err := json.Unmarshal(text, &p); err != nil || len(p.Messages) == 0 {
			t.Fatalf("%d %s", status, text)
		}
		return p.Messages
	}
	taken := take("limit=1000")
	hide.Store(true)
	for _, offset := range []int{999, 300, 512, 511} {
		f.verdict(200, "nack", taken[offset], "delay_ms=0")
		again := take("")
		if again == nil {
			return false
		}
		if m := again[0]; m.Offset != offset || m.Value != fmt.Sprint(offset) {
			t.Errorf("%+v instead of offset %d", m, offset)
		}
	}
	rest := take("limit=1000")
	if rest == nil {
		return false
	}
	for i, m := range rest {
		if m.Value != fmt.Sprint(1000+i) {
			t.Fatal(i, m)
		}
	}
	f.awaitQueue(`"waiting":0`)
	return true
}

// The loop that leases a job is not the one that has to keep the answer for a slow reader.
func TestTakesFromAnotherLoopAreBounded(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 2 })
	f.queueFixture(1, "")
	f.enqueue("", "small")
	f.enqueue("", strings.Repeat("x", largeBytes))
	host := f.server.loops[f.broker.Engine().Topic([]byte("t")).Partition(0).Shard()]
	c, r := f.dial()
	for f.connLoop(c) == host {
		c, r = f.dial()
	}
	free := f.fillMemory(0)
	fmt.Fprint(c, post(queuePath+"/take?limit=2", ""))
	if status, body := answer(t, r, "POST"); !strings.Contains(body, `"count":1`) {
		t.Fatal(status, len(body), "bytes")
	}
	fmt.Fprint(c, post(queuePath+"/take", ""))
	f.outwaitMemory()
	expect(t, r, "503 slow readers")
	free()
	fmt.Fprint(c, post(queuePath+"/take", ""))
	expect(t, r, `200 "attempt":1`)
}

func TestFollowerWithoutMemoryRedirectsATake(t *testing.T) {
	leader := newLeader(t, "auto", 1)
	leader.enqueue("", "v")
	f := newForwarder(t, "auto", leader.addr)
	free := f.fillMemory(0)
	if status, text, _ := f.rawNoFollow("POST", queuePath+"/take", ""); status != 307 {
		t.Errorf("a take: %d %s", status, text)
	}
	if status, text, _ := f.rawNoFollow("POST", relayedWrite, "v"); status != 200 {
		t.Errorf("a produce: %d %s", status, text)
	}
	free()
	if _, text, _ := f.rawNoFollow("POST", queuePath+"/take", ""); !strings.Contains(string(text), `"offset":0`) {
		t.Errorf("with memory: %s", text)
	}
}

func TestRefusedDelayCreatesNoRocketTopic(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.DefaultMode = engine.Rocket })
	for path, body := range map[string]string{
		"produce?delay_ms=1": "v", "produce-ndjson?envelope=1": `{"value":1,"deliver_at_ms":1}`,
	} {
		_, m := f.call("POST", "/broker/topics/t/"+path, body)
		if made := f.broker.Engine().Topic([]byte("t")) != nil; made || m["error"] != "needs_sealed" {
			t.Errorf("%s: %v; the topic exists: %v", path, m, made)
		}
	}
}
