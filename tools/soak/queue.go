package main

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"ayder/test/testkit"
)

// queueClient is the only producer and the only worker of a queue group, so it knows the state of every job. A lease
// either outlasts the run or is abandoned at once, so that no response depends on how fast the machine is.
type queueClient struct {
	*client
	n       int          // jobs so far, in all groups
	jobs    map[int]*job // of the current group, by number
	letters int          // read from the dead-letter topic
	totals  queueTotals
}

type jobState int

const (
	waiting jobState = iota // includes jobs whose lease was abandoned
	leased
	acked // or cancelled
	dead  // until the next redrive
)

type job struct {
	note
	state    jobState
	attempts int
	takenMs  int64  // when it was last taken, by the server's clock
	dueMs    int64  // it must not be taken earlier; 0: it is available
	receipt  string // of its last delivery
	cause    string // of its death
	place    string // of its message or its last letter, as the body of a cancel
	lapsed   bool   // its last lease was abandoned
}

// delivery is a job in the response to a take.
type delivery struct {
	testkit.Message
	Attempt int
	Receipt string
}

type queueTotals struct{ Delivered, Acked, Dead, Cancelled int }

// queueCounts is a group's description.
type queueCounts struct {
	Waiting, Delayed int
	InFlight         int `json:"in_flight"`
	DeadLetters      int `json:"dead_letters"`
	Totals           queueTotals
}

var queueWork = []string{
	"take", "ack", "nack", "reject", "extend", "delay", "expiry", "stale", "letter", "redrive", "release", "control",
}

func newQueueClient(c *client) workload { return &queueClient{client: c} }

func (q *queueClient) group() string { return "/broker/queues/" + q.name + "/g" }

func (q *queueClient) step() error {
	switch n := q.random.IntN(100); {
	case q.jobs == nil || len(q.jobs) >= queueJobsMax:
		return q.recreate()
	case n < 20:
		return q.produce()
	case n < 40:
		return q.take(longLeaseMs)
	case n < 50:
		return q.take(1 + q.random.Int64N(queueDelayMsMax))
	case n < 58:
		return q.control()
	case n < 95:
		return q.sendVerdicts([]string{"ack", "nack", "nack", "reject", "extend", "release"})
	}
	return q.redrive()
}

// audit also goes on working, with the receipts, delays and dead letters from before a restart.
func (q *queueClient) audit() error {
	if q.jobs == nil {
		return nil
	}
	return cmp.Or(q.compare(), q.steps(q))
}

// recreate finishes all jobs, and replaces the topic and its group.
func (q *queueClient) recreate() error {
	if q.jobs != nil {
		if err := q.drain(); err != nil {
			return err
		}
	}
	q.jobs = map[int]*job{}
	q.letters = 0
	q.totals = queueTotals{}
	settings := post(q.group(), `{"max_attempts":%d,"backoff_ms":1,"dispatch":%q}`,
		queueAttemptsMax, []string{"batched", "priority", "fair"}[q.random.IntN(3)])
	settings.method = "PUT"
	for _, r := range []request{
		remove("/broker/topics/" + q.name), remove("/broker/topics/" + q.name + ".g.dead"),
		post("/broker/topics", `{"name":%q,"partitions":%d,"retain":%q}`,
			q.name, 1+q.random.IntN(defaultPartitions), []string{"all", "unfinished"}[q.random.IntN(2)]),
		settings,
	} {
		if _, err := q.do(r, 200, 201, 404); err != nil {
			return err
		}
	}
	return nil
}

func (q *queueClient) drain() error {
	for deadline := time.Now().Add(busyWait); q.totals.Acked+q.totals.Cancelled < len(q.jobs); {
		if time.Now().After(deadline) {
			return fmt.Errorf("only %d of %d jobs have come", q.totals.Acked, len(q.jobs))
		}
		if err := cmp.Or(q.redrive(), q.take(longLeaseMs), q.sendVerdicts([]string{"ack"})); err != nil {
			return err
		}
	}
	return q.compare()
}

func (q *queueClient) produce() error {
	q.n++
	j := &job{note: note{Topic: q.name, Writer: q.name, N: q.n, Key: true, Pad: q.random.IntN(padMax)}}
	r := post("/broker/topics/"+q.name+"/produce?key="+j.id(), "%s", j.value())
	if q.oneIn(4) {
		j.dueMs = time.Now().UnixMilli() + q.random.Int64N(queueDelayMsMax)
		r.target += fmt.Sprint("&deliver_at_ms=", j.dueMs)
		q.countWork("delay")
	}
	q.jobs[j.N] = j
	var got struct{ Partition, Offset uint64 }
	err := q.json(r, &got)
	j.place = fmt.Sprintf(placeFormat, q.name, got.Partition, got.Offset)
	return err
}

func (q *queueClient) take(leaseMs int64) error {
	var got struct {
		Messages []delivery
		UntilMs  int64 `json:"lease_until_ms"`
	}
	r := post(fmt.Sprintf("%s/take?encoding=b64&limit=%d&wait_ms=%d&lease_ms=%d",
		q.group(), 1+q.random.IntN(10), q.random.IntN(10), leaseMs), "")
	if err := q.json(r, &got); err != nil {
		return err
	}
	return q.taken(got.Messages, got.UntilMs-leaseMs, leaseMs)
}

// taken checks and records the jobs that were handed out at a time.
func (q *queueClient) taken(all []delivery, nowMs, leaseMs int64) error {
	for _, j := range q.jobs {
		if len(all) == 0 && j.state == waiting && j.dueMs == 0 {
			return fmt.Errorf("a take was empty although %+v is available", *j)
		}
	}
	for _, d := range all {
		j, err := q.find(&d.Message)
		if err != nil {
			return err
		}
		if j.state != waiting || d.Attempt != j.attempts+1 || nowMs+clockSlackMs < j.dueMs {
			return fmt.Errorf("%+v was handed out at %d as attempt %d", *j, nowMs, d.Attempt)
		}
		j.state = leased
		j.attempts = d.Attempt
		j.takenMs = nowMs
		j.receipt = d.Receipt
		q.totals.Delivered++
		q.countWork("take")
		if j.lapsed = leaseMs != longLeaseMs; j.lapsed {
			q.failed(j, leaseMs, "lease_expired")
			q.countWork("expiry")
		}
	}
	return nil
}

func (q *queueClient) find(m *testkit.Message) (*job, error) {
	n, err := read(q.name, m)
	if j := q.jobs[n.N]; err == nil && j != nil && j.note == n {
		return j, nil
	}
	return nil, cmp.Or(err, fmt.Errorf("%s is not a job of this group", n.id()))
}

// failed records a failed attempt.
func (q *queueClient) failed(j *job, delayMs int64, cause string) {
	j.state, j.dueMs = waiting, j.takenMs+delayMs
	if j.attempts == queueAttemptsMax || cause == "rejected" {
		j.state, j.cause = dead, cause
		q.totals.Dead++
	}
}

// sendVerdicts gives each leased job one of the verdicts.
func (q *queueClient) sendVerdicts(verdicts []string) error {
	for _, j := range q.jobs {
		if j.state == leased {
			if err := q.sendVerdict(j, verdicts[q.random.IntN(len(verdicts))]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (q *queueClient) sendVerdict(j *job, verdict string) error {
	r := post(q.group()+"/"+verdict+"?receipt="+j.receipt, "")
	switch verdict {
	case "ack":
		j.state = acked
		q.totals.Acked++
	case "nack":
		delayMs := q.random.Int64N(queueDelayMsMax)
		r.target += fmt.Sprint("&delay_ms=", delayMs)
		q.failed(j, delayMs, "nacked")
	case "release":
		j.state = waiting
		j.dueMs = 0
		j.attempts--
	case "reject":
		q.failed(j, 0, "rejected")
	case "extend":
		r.target += fmt.Sprint("&lease_ms=", longLeaseMs)
	}
	q.countWork(verdict)
	_, err := q.do(r, 200)
	if err == nil && j.state != leased && q.oneIn(4) {
		q.countWork("stale")
		_, err = q.do(post(q.group()+"/ack?receipt="+j.receipt, ""), 409)
	}
	return err
}

// compare waits for abandoned leases to end and for dead letters to be written. All counts must then be exact.
func (q *queueClient) compare() (err error) {
	var states [dead + 1]int
	for _, j := range q.jobs {
		states[j.state]++
	}
	want := queueCounts{Waiting: states[waiting], InFlight: states[leased], DeadLetters: states[dead], Totals: q.totals}
	var got queueCounts
	if !testkit.Within(answerWait, func() bool {
		err = q.json(get("%s", q.group()), &got)
		got.Waiting, got.Delayed = got.Waiting+got.Delayed, 0
		return err != nil || got == want
	}) {
		return fmt.Errorf("the group has %+v, not %+v", got, want)
	}
	return err
}

// redrive reads the new dead letters, and returns them to the group.
func (q *queueClient) redrive() error {
	if err := q.compare(); err != nil || q.letters == q.totals.Dead {
		return err
	}
	page, err := q.page(get("/broker/consume/%s.g.dead/audit/0?encoding=b64&limit=1000&offset=%d", q.name, q.letters))
	if err == nil {
		err = q.revive(page.Messages)
	}
	if err != nil {
		return err
	}
	if q.oneIn(2) {
		one := page.Messages[q.random.IntN(page.Count)].Offset
		if _, err := q.do(post(q.group()+"/redrive", `{"offset":%d}`, one), 200); err != nil {
			return err
		}
		page.Count--
	}
	var got struct{ Count int }
	if err := q.json(post(q.group()+"/redrive", ""), &got); err != nil || got.Count != page.Count {
		return cmp.Or(err, fmt.Errorf("a redrive returned %d of %d dead letters", got.Count, page.Count))
	}
	q.countWork("redrive")
	return nil
}

// revive checks that each dead job has exactly one letter, and makes it available again.
func (q *queueClient) revive(letters []testkit.Message) error {
	for _, m := range letters {
		j, err := q.find(&m)
		if err != nil {
			return err
		}
		attempts, cause := m.Headers["ayder-dead-attempts"], m.Headers["ayder-dead-reason"]
		if j.state != dead || attempts != strconv.Itoa(j.attempts) || cause != j.cause {
			return fmt.Errorf("%+v has a dead letter with %v", *j, m.Headers)
		}
		*j = job{note: j.note, place: fmt.Sprintf(placeFormat, q.name+".g.dead", 0, m.Offset)}
		q.countWork("letter")
	}
	q.letters += len(letters)
	if q.letters != q.totals.Dead {
		return errors.New("dead letters are missing")
	}
	return nil
}
