package api

import (
	"encoding/json"
	"fmt"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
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
	m := f.takeThenHoldCommits()
	c, _ := f.dial()
	fmt.Fprint(c, post(queuePath+"/reject?receipt="+m.Receipt, ""))
	proposed := func() { waitFor(t, "a proposal", func() bool { return f.rep.proposed() > 0 }) }
	for range 2 { // the verdict, the beginning of the move
		proposed()
		f.commit(1)
	}
	proposed()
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
