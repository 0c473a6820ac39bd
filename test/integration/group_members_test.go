package integration

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// Members of a group over plain HTTP, each through whichever node answers, while members die and join and the leader is
// killed. A member does what the documentation asks of it and nothing more: it handles what its last answer assigns,
// names a generation when it has stopped handling what that takes away, and holds itself for out when its last answered
// request is older than its session. By one clock, that of this process, no two may then ever handle one partition.

const memberSession = 3 * time.Second

// tenure is the time for which a member handled a partition.
type tenure struct {
	member     string
	partition  uint32
	begin, end time.Time
}

// position names a message.
type position struct {
	partition uint32
	offset    uint64
}

// crew is the members of one group and what they have done.
type crew struct {
	cluster *cluster.Cluster
	mu      sync.Mutex
	tenures []tenure
	handled map[position]bool
	errs    chan error
}

// worker is one member.
type worker struct {
	crew       *crew
	id         string
	client     *cluster.Client
	generation uint64
	answered   time.Time // when its last answered request was sent
	since      map[uint32]time.Time
	die        chan struct{} // without a word
	stop       chan struct{} // in good order
	running    sync.WaitGroup
}

// shareOut is what join and poll answer.
type shareOut struct {
	Generation uint64
	Assigned   []struct{ Partition uint32 }
	Messages   []struct {
		Partition uint32
		Offset    uint64
	}
	Partitions []struct {
		Partition  uint32
		NextOffset uint64 `json:"next_offset"`
	}
}

func (c *crew) hire(id string, node int) *worker {
	w := &worker{
		crew: c, id: id, client: c.cluster.NewClient(node), since: map[uint32]time.Time{},
		die: make(chan struct{}), stop: make(chan struct{}),
	}
	w.running.Go(func() {
		if err := w.work(); err != nil {
			c.errs <- fmt.Errorf("member %s: %w", id, err)
		}
	})
	return w
}

func (w *worker) work() error {
	if err := w.join(); err != nil {
		return err
	}
	for {
		select {
		case <-w.die:
			w.loseAll()
			return nil
		case <-w.stop:
			w.loseAll()
			_, err := w.ask("POST", "leave", fmt.Sprintf(`{"member":%q}`, w.id))
			return err
		default:
		}
		if err := w.turn(); err != nil {
			return err
		}
	}
}

// turn is one poll and what follows from it.
func (w *worker) turn() error {
	r, err := w.ask("GET", fmt.Sprintf("poll?member=%s&generation=%d&wait_ms=200&limit=20", w.id, w.generation), "")
	if err != nil {
		return err
	}
	if r.Status != 200 {
		if code := r.ErrorCode(); code != "unknown_member" && code != "fenced" {
			return fmt.Errorf("poll: %s", &r)
		}
		w.loseAll()
		return w.join()
	}
	var a shareOut
	if err := r.JSON(&a); err != nil {
		return err
	}
	w.learn(&a)
	if time.Since(w.answered) >= memberSession {
		return nil // the response came too late: the member handles nothing, so it must commit nothing
	}
	for _, m := range a.Messages {
		if _, mine := w.since[m.Partition]; mine {
			w.crew.handle(position{m.Partition, m.Offset})
		}
	}
	for _, p := range a.Partitions {
		if _, mine := w.since[p.Partition]; !mine || p.NextOffset == 0 {
			continue
		}
		body := fmt.Sprintf(`{"topic":"work","group":"crew","partition":%d,"offset":%d,"member":%q,"generation":%d}`,
			p.Partition, p.NextOffset, w.id, a.Generation)
		r, err := w.send("POST", "/broker/commit", body)
		if err != nil {
			return err
		}
		if r.Status != 200 && r.Status != 409 { // or fenced
			return fmt.Errorf("commit: %s", &r)
		}
	}
	return nil
}

func (w *worker) join() error {
	r, err := w.ask("POST", "join",
		fmt.Sprintf(`{"member":%q,"topics":["work"],"session_ms":%d}`, w.id, memberSession.Milliseconds()))
	if err != nil {
		return err
	}
	var a shareOut
	if err := r.JSON(&a); err != nil || r.Status != 200 {
		return fmt.Errorf("join: %s", &r)
	}
	w.learn(&a)
	return nil
}

// learn begins and ends what an answer says. Nothing is being handled at this moment, so the generation may be named
// next.
func (w *worker) learn(a *shareOut) {
	now := time.Now()
	w.generation = a.Generation
	assigned := map[uint32]bool{}
	for _, p := range a.Assigned {
		assigned[p.Partition] = true
	}
	w.lose(func(p uint32) bool { return !assigned[p] }, now)
	for p := range assigned {
		if _, has := w.since[p]; !has {
			w.since[p] = now
		}
	}
}

// lose ends tenures at a time, or when the session was over if that was before.
func (w *worker) lose(which func(uint32) bool, at time.Time) {
	if over := w.answered.Add(memberSession); over.Before(at) {
		at = over
	}
	w.crew.mu.Lock()
	defer w.crew.mu.Unlock()
	for p, since := range w.since {
		if which(p) {
			w.crew.tenures = append(w.crew.tenures, tenure{w.id, p, since, at})
			delete(w.since, p)
		}
	}
}

func (w *worker) loseAll() { w.lose(func(uint32) bool { return true }, time.Now()) }

func (w *worker) ask(method, call, body string) (testkit.Response, error) {
	return w.send(method, "/broker/groups/crew/"+call, body)
}

// send asks one node after the other. While nobody answers the session may end, and with it everything the member has.
func (w *worker) send(method, target, body string) (r testkit.Response, err error) {
	testkit.Within(testkit.HangGuard, func() bool {
		sent := time.Now()
		r, err = w.client.Try(method, target, []byte(body))
		if time.Since(w.answered) > memberSession {
			w.loseAll()
		}
		if err == nil && r.Status == 200 {
			w.answered = sent
		}
		return err == nil
	})
	return r, err
}

func (c *crew) handle(message position) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handled[message] = true
}

func (c *crew) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.handled)
}

// mustNotOverlap looks for two tenures of one partition that overlap.
func (c *crew) mustNotOverlap(t *testing.T) {
	t.Helper()
	slices.SortFunc(c.tenures, func(a, b tenure) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), a.begin.Compare(b.begin))
	})
	for i := 1; i < len(c.tenures); i++ {
		a, b := c.tenures[i-1], c.tenures[i]
		if a.partition == b.partition && a.member != b.member && b.begin.Before(a.end) {
			t.Errorf("partition %d: %s handles it from %v on, %s until %v",
				b.partition, b.member, b.begin, a.member, a.end)
		}
	}
}

func TestMembersShareWorkWhileSomeDie(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const partitions = 9
	nodes := startThree(t, servertest.Options{})
	nodes.MustDo("POST", "/broker/topics", fmt.Sprintf(`{"name":"work","partitions":%d}`, partitions))
	c := &crew{cluster: nodes.Fixture.Cluster, handled: map[position]bool{}, errs: make(chan error, 100)}
	workers := []*worker{c.hire("a", 0), c.hire("b", 1), c.hire("c", 2)}
	produced := 0
	produce := func() {
		for range testkit.BriefOrLong(30, 200) {
			nodes.Produce("work", produced%partitions, testkit.Counted(produced, 100))
			produced++
		}
	}
	produce()
	for round := range testkit.BriefOrLong(1, 3) {
		close(workers[0].die)
		workers[0].running.Wait()
		produce()
		workers = append(workers[1:], c.hire(fmt.Sprint("new", round), round))
		produce()
		leader := nodes.Leader()
		nodes.powerCut(leader)
		produce()
		nodes.Start(leader)
		produce()
	}
	testkit.Eventually(t, "all are handled", func() bool { return c.count() == produced || len(c.errs) > 0 })
	for _, w := range workers {
		close(w.stop)
		w.running.Wait()
	}
	close(c.errs)
	for err := range c.errs {
		t.Error(err)
	}
	c.mustNotOverlap(t)
}

func TestAReaderAtAFollowerKeepsItsGroup(t *testing.T) {
	t.Parallel()
	c := startThree(t, servertest.Options{Args: []string{cluster.IgnorePriorities, "--group-retention=1s"}})
	c.more("t", nil, 2)
	follower := c.Follower()
	c.awaitOffset("t", 1, follower)
	request, _ := http.NewRequest("GET", "http://"+follower.Addr()+"/broker/consume/t/reads/0", nil)
	request.Header = http.Header{"Authorization": {"Bearer dev"}, "Accept": {"text/event-stream"}}
	stream, err := http.DefaultClient.Do(request)
	if err != nil || stream.StatusCode != 200 {
		t.Fatal(stream, err)
	}
	defer stream.Body.Close()
	for _, group := range []string{"reads", "reads not"} {
		c.MustDo("POST", "/broker/commit", `{"topic":"t","group":"`+group+`","partition":0,"offset":1}`)
	}
	gone := func(group string) bool {
		return c.Do("GET", "/broker/groups/"+group+"?consistency=leader", nil).Status == 404
	}
	testkit.Eventually(t, "the unused group expires", func() bool { return gone("reads%20not") })
	if gone("reads") {
		t.Error("the group that is being read has expired")
	}
}
