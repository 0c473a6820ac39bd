package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"ayder/test/testkit"
)

const lingeringTake = queuePath + "/take?linger_ms=1000&wait_ms=30000&ack="

func (f *fixture) logWrites() (n uint64) {
	f.log.Set(func(l *memLog) { n = l.Index })
	return n
}

func TestAJobTakesTwoWritesIfItsAcknowledgementLingers(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.queueFixture(4, "")
		f.enqueue("partition=0", "first")
		last := f.takeOne("")
		c, r := f.dial()
		for partition := range 4 { // On another shard, the acknowledgement goes with the lease.
			testkit.Eventually(t, "a job that comes within the linger", func() bool {
				before := f.logWrites()
				fmt.Fprint(c, post(lingeringTake+last.Receipt, ""))
				f.awaitWaiting(1)
				f.enqueue(fmt.Sprint("partition=", partition), "next")
				var got takenPage
				_, body := answer(t, r, "POST")
				testkit.Must(t, json.Unmarshal([]byte(body), &got))
				writes := f.logWrites() - before
				f.verdict(409, "ack", last, "")
				last = got.Messages[0]
				return writes == 2
			})
		}
	})
}

func TestATakeIsAnsweredOnlyAfterItsLingeringAcknowledgement(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	f.enqueue("", "v")
	m := f.takeOne("")
	f.log.Set(func(l *memLog) { l.Hold = true })
	c, r := f.dial()
	fmt.Fprint(c, post(queuePath+"/take?linger_ms=1000&wait_ms=20&ack="+m.Receipt, ""))
	waitFor(t, "the acknowledgement", func() bool { return f.log.Commits() > 0 })
	f.awaitWaiting(0)
	f.log.Set(func(l *memLog) { l.Failure = errors.New("the disk has failed") })
	f.log.Release()
	expect(t, r, "500 storage_failed")
}

func TestALingeringAcknowledgementThatIsLostGoesToTheNextLeader(t *testing.T) {
	f := newClusterFixture(t, "auto")
	m := f.takeThenHoldCommits()
	c, r := f.dial()
	fmt.Fprint(c, post(lingeringTake+m.Receipt, ""))
	f.awaitWaiting(1)
	f.depose("n2")
	f.broker.EndTerm()
	if status, body := answer(t, r, "POST"); status != 307 && status != 503 {
		t.Error(status, body)
	}
}
