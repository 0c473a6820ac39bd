package tier_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"ayder/backup"
	"ayder/internal/record"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// workDrill is a drill whose first topic also has a queue group, a consumer group and a pipeline.
type workDrill struct {
	*drill
	finished, rejected map[string]bool // by the jobs' values
}

var deadLetters, pipelineRows = record.Stream{Topic: 3}, record.Stream{Topic: 4}

func TestRandomRepairsLeaveNoJobOrPipelineStuck(t *testing.T) {
	testkit.Slow(t)
	for seed := range testkit.BriefOrLong(2, 150) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := newWorkDrill(start(t, fmt.Sprint("--loops=", 1+seed%2)), uint64(seed))
			for range 2 {
				d.run(12)
				report := d.damageAndRepair()
				if d.topic(deadLetters) == nil || d.topic(pipelineRows) == nil {
					t.Skip("the log has no trace of a topic any more")
				}
				d.restartFromCheckpoint()
				d.mustRead()
				d.deleteAgain()
				d.mustCatchUp(report)
				d.mustDeliver(report)
				d.recover()
				d.resume(d.topic(deadLetters).Name())
				d.restartFromCheckpoint()
			}
		})
	}
}

// The original goes on evicting, deleting and erasing after the point.
func TestRandomRestoresLeaveNoJobOrPipelineStuck(t *testing.T) {
	testkit.Slow(t)
	for seed := range testkit.BriefOrLong(1, 60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			n := start(t, fmt.Sprint("--loops=", 1+seed%2), "--backup-to="+servertest.BackupDir)
			d := newWorkDrill(n, uint64(seed))
			d.run(12)
			d.write(d.streams[0])
			d.evict("t0")
			index, writes := d.Broker().Applied(), d.writes
			kept, finished := maps.Clone(d.kept), maps.Clone(d.finished)
			d.awaitBackup(index)
			d.run(8)
			testkit.Must(t, d.Stop())
			d.node = restoredFrom(n, backup.Target{Index: &index}).started()
			d.kept, d.finished = kept, finished
			maps.DeleteFunc(kept, func(at place, _ string) bool { return at.offset < d.floors[at.Stream] })
			d.restartFromCheckpoint()
			next := d.next("t0", 0)
			d.post(fmt.Sprint("/broker/topics/t0/produce-ndjson?partition=0&idempotency_key=", writes), "{}")
			if d.next("t0", 0) != next {
				t.Error("the key of an evicted message is forgotten")
			}
			d.deleteAgain()
			d.mustCatchUp("")
			d.mustDeliver("")
		})
	}
}

func newWorkDrill(n *node, seed uint64) *workDrill {
	d := &workDrill{newDrill(n, seed), map[string]bool{}, map[string]bool{}}
	n.create("dead", 1)
	n.tier("dead", time.Hour)
	n.client.MustDo(n.t, "PUT", d.queue(), `{"dead_letter_topic":"dead","max_attempts":0}`)
	d.definePipeline("")
	return d
}

func (d *workDrill) queue() string { return "/broker/queues/" + d.topic(d.streams[0]).Name() + "/g" }

func (d *workDrill) definePipeline(with string) {
	from, into := d.topic(d.streams[0]).Name(), "counts"
	if t := d.topic(pipelineRows); t != nil {
		into = t.Name()
	}
	renamed := from != "t0" || into != "counts" // which a replacement takes for another topic
	if renamed && len(d.Broker().Engine().Pipelines()) > 0 {
		d.post("/broker/sql", "DROP PIPELINE p")
	}
	d.writes++ // The window's size must change, because a statement that is repeated discards nothing.
	d.post("/broker/sql", `CREATE OR REPLACE PIPELINE p INTO %q %s AS SELECT count(*) AS n FROM %q
		GROUP BY pad, TUMBLE(write, INTERVAL '%d hours')`, into, with, from, d.writes)
	// A large state is seldom saved, so a restart reads messages again.
	d.post("/broker/topics/"+from+"/produce?partition=0", `{"write":%d,"pad":"%x"}`, d.writes, noise(40<<10))
}

func (d *workDrill) restartFromCheckpoint() {
	testkit.Must(d.t, d.Stop())
	d.started()
	for line := range strings.Lines(d.Log()) {
		// A later erasure may have taken messages from the files. The checks that follow say whether that is all.
		erased := strings.Contains(line, "evicted messages cannot be read") || strings.Contains(line, "the only copy")
		if strings.Contains(line, "level=ERROR") && !erased {
			d.t.Fatal(d.Log())
		}
	}
}

type job struct{ Value, Receipt string }

func (d *workDrill) take(limit int) []job {
	var page struct{ Messages []job }
	r := d.post(fmt.Sprint(d.queue(), "/take?lease_ms=600000&limit=", limit), "")
	testkit.Must(d.t, r.JSON(&page))
	return page.Messages
}

func (d *workDrill) run(steps int) {
	for range steps {
		d.step()
		d.work()
	}
}

func (d *workDrill) work() {
	for _, j := range d.take(1 + d.rng.IntN(3)) {
		switch d.rng.IntN(4) {
		case 0:
			d.post(d.queue()+"/ack?receipt="+j.Receipt, "")
			d.finished[j.Value] = true
		case 1:
			d.post(d.queue()+"/nack?delay_ms=60000&receipt="+j.Receipt, "")
		case 2:
			d.post(d.queue()+"/reject?receipt="+j.Receipt, "")
			d.rejected[j.Value] = true
		}
	}
	name := d.topic(d.streams[0]).Name()
	switch d.rng.IntN(8) {
	case 0:
		d.evict(d.topic(deadLetters).Name())
	case 1:
		d.post(d.queue()+"/redrive", "")
	case 2:
		d.client.MustDo(d.t, "GET", fmt.Sprint("/broker/consume/", name, "/c/0?offset=", d.floors[d.streams[0]]), "")
		d.post("/broker/commit", `{"topic":%q,"group":"c","partition":0,"offset":%d}`, name, d.next(name, 0))
	}
}

func (d *workDrill) awaitAnswer(target string, done func(body string) bool) {
	d.t.Helper()
	var body string
	defer func() { d.t.Log("the last answer:", body) }()
	testkit.Eventually(d.t, target, func() bool {
		r, err := d.client.Get(target)
		testkit.Must(d.t, err)
		body = string(r.Body)
		return done(body)
	})
}

func (d *workDrill) mustCatchUp(report string) {
	const discard = "WITH (open_windows = 'discard')"
	if len(d.Broker().Engine().Pipelines()) == 0 {
		d.definePipeline("")
	} else if strings.Contains(report, "open_windows") {
		d.definePipeline(discard)
	}
	d.write(d.streams[0])
	d.awaitAnswer("/broker/pipelines/p", func(body string) bool {
		if strings.Contains(body, "from the tiered file") { // its replay needs what a later erasure has taken
			d.definePipeline(discard)
		}
		return strings.Contains(body, `"lag":0`) && strings.Contains(body, `"state":"running"`)
	})
}

func (d *workDrill) mustDeliver(report string) {
	if strings.Contains(report, "topic "+d.topic(deadLetters).Name()+" ") { // dead letters are reported as lost
		for value := range d.rejected {
			d.finished[value] = true
		}
	}
	d.take(1) // which creates a group that is lost
	d.awaitAnswer(d.queue(), func(body string) bool {
		d.Pass(11 * time.Minute)
		d.post(d.queue()+"/redrive", "")
		for _, j := range d.take(100) {
			d.post(d.queue()+"/ack?receipt="+j.Receipt, "")
			d.finished[j.Value] = true
		}
		for _, field := range []string{"waiting", "in_flight", "delayed", "dead_letters", "dead_pending"} {
			if !strings.Contains(body, `"`+field+`":0`) {
				return false
			}
		}
		return true
	})
	for at, value := range d.kept {
		if at.Topic == d.streams[0].Topic && !d.finished[value] {
			d.t.Errorf("the job at %v is not delivered: %s, rejected %v", at, value, d.rejected[value])
		}
	}
}
