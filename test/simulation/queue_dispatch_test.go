//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"ayder/client"
)

const (
	chorePartitions = 3
	choreLease      = 5 * time.Second
	choreSlack      = 250 * time.Millisecond // for which a job may be ready before the leader's clock says so
)

// chore is a job of the workload "chores".
type chore struct {
	partition int
	key       string
	stored    bool      // its produce was acknowledged
	notBefore time.Time // of its first delivery
	readyAt   time.Time // from when it must be handed out, if its key is free; zero while that is not known
	ackSent   bool
	acked     bool
}

// choreModel is a queue group whose only worker is also its only producer, and so knows which jobs are ready.
type choreModel struct {
	*world
	topic, dispatch string
	ordered         bool
	all             []*chore // by their values
	gave            int      // the partition of the last job, or -1
	checkedTurns    int
}

// chores have long keys, far dates and retries, in a group that defers all that waits. No job may come early, come
// again after its ack, overtake one of its key, or stay behind. Without faults, the group's dispatch must hold exactly.
func chores(w *world) {
	startChores(w, pick("batched", "priority", "fair"), oneIn(2))
}

func startChores(w *world, dispatch string, ordered bool) *choreModel {
	w.shrinkQueues()
	s, m := w.main, &choreModel{world: w, dispatch: dispatch, ordered: ordered}
	name := fmt.Sprint("chores-", dispatch, "-", ordered)
	s.restartAtFork(s.run(name, func(c *client.Client) error {
		if topic := fmt.Sprint(name, len(s.forks)); topic != m.topic {
			s.createTopic(topic, chorePartitions)
			s.do("PUT", "/broker/queues/"+topic+"/q", fmt.Sprintf(
				`{"lease_ms":%d,"max_attempts":0,"backoff_ms":0,"backoff_max_ms":0,"ordered":%v,"dispatch":%q}`,
				choreLease.Milliseconds(), ordered, dispatch))
			m.topic, m.all = topic, nil
		}
		return m.run(c)
	}))
	w.atEnd("the chores", m.checkFinished)
	return m
}

func (m *choreModel) path() string { return "/broker/queues/" + m.topic + "/q" }

func (m *choreModel) run(c *client.Client) error {
	for m.gave = -1; ; {
		if m.writing && oneIn(3) && m.unfinished() < 150 {
			if err := m.produce(c); err != nil {
				return err
			}
		}
		jobs, err := m.work(c)
		if err != nil {
			return err
		}
		if m.writing || jobs == 0 {
			m.pause(200 * time.Millisecond)
		}
	}
}

func (m *choreModel) unfinished() (n int) {
	for _, j := range m.all {
		if j.stored && !j.ackSent {
			n++
		}
	}
	return n
}

// produce writes a burst to one partition, mostly of one key, or with dates.
func (m *choreModel) produce(c *client.Client) error {
	partition, hot := rand.N(chorePartitions), rand.N(4)
	dated := oneIn(3)
	var body []byte
	var burst []*chore
	var delays []time.Duration
	for range pick(1, 3, 10, 40) {
		j, delay := &chore{partition: partition}, time.Duration(0)
		body = fmt.Appendf(body, `{"value":"%d"`, len(m.all))
		if key := pick(hot, hot, rand.N(4)); key > 0 {
			j.key = fmt.Sprint(partition, "-", key)
			body = fmt.Appendf(body, `,"key":%q`, j.key)
		}
		if dated && !oneIn(4) {
			delay = (time.Millisecond + rand.N(8*time.Second)).Truncate(time.Millisecond)
			body = fmt.Appendf(body, `,"delay_ms":%d`, delay.Milliseconds())
		}
		body = append(body, "}\n"...)
		j.notBefore = time.Now().Add(delay)
		m.all, burst = append(m.all, j), append(burst, j)
		delays = append(delays, delay)
	}
	target := fmt.Sprintf("/broker/topics/%s/produce-ndjson?envelope=1&partition=%d&idempotency_key=%d",
		m.topic, partition, len(m.all))
	if err := call(c, "POST", target, string(body), nil); err != nil {
		return err
	}
	for i, j := range burst {
		j.stored, j.readyAt = true, readyAfter(delays[i])
	}
	return nil
}

func readyAfter(delay time.Duration) time.Time {
	if delay == 0 {
		return time.Now()
	}
	return time.Now().Add(delay + choreSlack)
}

// work takes some jobs, and gives each a verdict.
func (m *choreModel) work(c *client.Client) (jobs int, err error) {
	var taken struct {
		Messages []struct{ Value, Receipt string }
	}
	began, limit := time.Now(), pick(1, 2, 8)
	if err := call(c, "POST", fmt.Sprint(m.path(), "/take?limit=", limit), "", &taken); err != nil {
		return 0, err
	}
	exact := m.healthySince(began.Add(-choreLease)) && !m.had(clockFaults...) // or a lost take may hold jobs
	var held []*chore
	for _, job := range taken.Messages {
		n, _ := strconv.Atoi(job.Value)
		m.checkDelivery(n)
		if exact {
			m.checkTurn(n, began)
		}
		j := m.all[n]
		j.readyAt = time.Time{}
		m.gave, held = j.partition, append(held, j)
		m.did("chores")
	}
	if !exact {
		m.gave = -1
	} else if n := m.firstReady(began, func(int) bool { return true }); n >= 0 && len(held) == 0 {
		m.found("a take has found nothing, although chore %d is ready: %+v", n, *m.all[n])
	}
	for i, j := range held {
		if err := m.giveVerdict(c, j, taken.Messages[i].Receipt); err != nil {
			return 0, err
		}
	}
	return len(held), nil
}

func (m *choreModel) giveVerdict(c *client.Client, j *chore, receipt string) (err error) {
	if m.writing && oneIn(5) {
		delay := pick(0, 0, 700*time.Millisecond)
		target := fmt.Sprint(m.path(), "/nack?delay_ms=", delay.Milliseconds(), "&receipt=", receipt)
		err = call(c, "POST", target, "", nil)
		j.readyAt = readyAfter(max(delay, 1))
	} else {
		j.ackSent = true
		err = call(c, "POST", m.path()+"/ack?receipt="+receipt, "", nil)
		j.acked = err == nil
	}
	if err != nil {
		j.readyAt = time.Time{}
	}
	if errors.Is(err, client.ErrStaleReceipt) {
		return nil
	}
	return err
}

func (m *choreModel) checkDelivery(n int) {
	j := m.all[n]
	switch {
	case j.acked:
		m.found("chore %d has come again after its ack", n)
	case time.Until(j.notBefore) > choreSlack && !m.had(clockFaults...):
		m.found("chore %d has come %v early", n, time.Until(j.notBefore))
	case m.ordered && j.key != "" && j.stored:
		overtaken := func(o *chore) bool { return o.key == j.key && o.stored && !o.ackSent }
		if earlier := slices.IndexFunc(m.all[:n], overtaken); earlier >= 0 {
			m.found("chore %d has overtaken chore %d of its key", n, earlier)
		}
	}
}

// checkTurn demands that no partition which goes before that of a job had one ready when the take began.
func (m *choreModel) checkTurn(n int, began time.Time) {
	place := func(partition int) int { return partition }
	switch {
	case m.dispatch == "batched" || (m.dispatch == "fair" && m.gave < 0):
		return
	case m.dispatch == "fair":
		place = func(partition int) int { return (partition - m.gave - 1 + chorePartitions) % chorePartitions }
	}
	m.checkedTurns++
	if other := m.firstReady(began, func(p int) bool { return place(p) < place(m.all[n].partition) }); other >= 0 {
		m.found("under %s, chore %d has gone before chore %d, after partition %d: %+v and %+v",
			m.dispatch, n, other, m.gave, *m.all[n], *m.all[other])
	}
}

// firstReady returns a job of some partitions that was certainly ready at a time, or -1.
func (m *choreModel) firstReady(at time.Time, among func(partition int) bool) int {
	busy := map[string]bool{}
	for n, j := range m.all {
		if j.acked {
			continue
		}
		if !busy[j.key] && among(j.partition) && !j.readyAt.IsZero() && !j.readyAt.After(at) {
			return n
		}
		busy[j.key] = m.ordered && j.key != ""
	}
	return -1
}

func (m *choreModel) checkFinished() error {
	var group struct {
		Waiting, Delayed int
		InFlight         int `json:"in_flight"`
	}
	if err := call(m.main.admin(), "GET", m.path(), "", &group); err != nil {
		return err
	}
	if n := m.unfinished(); n+group.Waiting+group.Delayed+group.InFlight > 0 {
		return fmt.Errorf("%d were not acknowledged, and the group has %+v", n, group)
	}
	return nil
}

// Random runs have few quiet moments, in which alone the order is known. This one has nothing else.
func TestDispatchKeepsItsOrder(t *testing.T) {
	w := newWorld(t, setup{nodes: 3, varied: true, roundTrip: 2 * ms})
	w.pace.factor = 1
	w.start()
	var models []*choreModel
	for _, dispatch := range []string{"priority", "fair"} {
		for _, ordered := range []bool{false, true} {
			models = append(models, startChores(w, dispatch, ordered))
		}
	}
	time.Sleep(40 * time.Second)
	w.finish()
	for _, m := range models {
		if m.checkedTurns < 100 {
			t.Errorf("only %d turns of %s were checked", m.checkedTurns, m.dispatch)
		}
	}
}
