package netpoll

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"ayder/test/testkit"
)

func TestKindOfStall(t *testing.T) {
	for _, c := range []struct {
		used     usage // in milliseconds, around a stall of 100
		receives int64
		want     StallKind
	}{
		{usage{periodNs: 102, threadNs: 90}, 3, StallWorking},
		{usage{periodNs: 102, threadNs: 90}, 5000, StallCrowded},
		{usage{periodNs: 102, threadNs: 30, runnableNs: 70}, 5000, StallRunnable},
		{usage{periodNs: 102, threadNs: 45, runnableNs: 55}, 3, StallWorking},
		{usage{periodNs: 102, othersNs: 95}, 0, StallBlocked},
		{usage{periodNs: 102, pagedIn: true}, 0, StallBlocked},
		{usage{periodNs: 102, threadNs: 2, runnableNs: 3, othersNs: 2}, 0, StallStopped},
		{usage{periodNs: 1000, othersNs: 900}, 0, StallStopped},
	} {
		u, w := c.used, stallWatch{minNs: StallNsDefault}
		used := usage{ms(u.periodNs), ms(u.threadNs), ms(u.othersNs), ms(u.runnableNs), u.pagedIn}
		if got := w.stall(ms(1000), ms(1100), c.receives, used).Kind; got != c.want {
			t.Errorf("%+v: kind %d, want %d", c, got, c.want)
		}
	}
}

// A commit is answered in one turn, in which nothing need be received. With a ring, the wait after it does the sending.
func TestAnsweringManyIsACrowd(t *testing.T) {
	l, _ := newTestLoop(t, &funcs{}, Options{})
	var kinds []StallKind
	w := &l.stalls
	w.minNs, w.report = StallNsDefault, func(s Stall) { kinds = append(kinds, s.Kind) }
	w.longWait.reported = true
	for range 500 {
		newTestConn(l).Write([]byte("x"))
	}
	l.flush()
	w.reportStalls(w.wokeAt+ms(20), usage{periodNs: ms(20), threadNs: ms(20)})
	w.asleep = true
	w.sleptAt = Now() - ms(20)
	w.dueAt = 1
	l.awake()
	w.reportStalls(w.wokeAt, usage{periodNs: ms(20), threadNs: ms(20)})
	if want := []StallKind{StallCrowded, StallCrowded}; !slices.Equal(kinds, want) {
		t.Errorf("the turn and the wait are of the kinds %v, want %v", kinds, want)
	}
}

// stalls collects what a server reports.
type stalls struct {
	mu  sync.Mutex
	all []Stall
}

func (s *stalls) add(stall Stall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, stall)
}

// around waits for the stall that includes a time.
func (s *stalls) around(t *testing.T, at int64) (found Stall) {
	testkit.Eventually(t, "a stall", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		i := slices.IndexFunc(s.all, func(s Stall) bool { return s.From <= at && at <= s.To })
		if i >= 0 {
			found = s.all[i]
		}
		return i >= 0
	})
	return found
}

func TestALongTurnIsAStall(t *testing.T) {
	work := func() {
		for until := cpuNs(unix.CLOCK_THREAD_CPUTIME_ID) + ms(20); cpuNs(unix.CLOCK_THREAD_CPUTIME_ID) < until; {
		}
	}
	backends(t, func(t *testing.T, backend string) {
		var reported stalls
		s := start(t, Options{Backend: backend, OnStall: reported.add}, &script{})
		turn := func(do func()) Stall {
			began := make(chan int64)
			s.loops[0].Post(func() {
				at := Now()
				do()
				began <- at
			})
			return reported.around(t, <-began)
		}
		if got := turn(work); got.To-got.From < ms(20) || got.Kind == StallBlocked {
			t.Errorf("work: %+v", got)
		}
		testkit.Retry(t, func() error {
			if got := turn(func() { time.Sleep(30 * time.Millisecond) }); got.Kind != StallStopped {
				return fmt.Errorf("sleep: %+v", got)
			}
			return nil
		})
	})
}

// holdUp keeps a server's loop in one turn while meanwhile runs, and for a time after that.
func holdUp(s *Server, d time.Duration, meanwhile func()) {
	held, resume := make(chan struct{}), make(chan struct{})
	s.loops[0].Post(func() {
		close(held)
		<-resume
	})
	<-held
	meanwhile()
	time.Sleep(d)
	close(resume)
}

func TestInputHasTheTimeOfItsArrival(t *testing.T) {
	transports(t, func(t *testing.T, backend string) {
		arrived := make(chan int64, 2)
		s := start(t, Options{Backend: backend}, &script{onData: func(c *Conn, _ []byte) { arrived <- c.ArrivedAt() }})
		c := dial(t, s)
		c.send("first\n")
		c.want("first\n")
		<-arrived
		var before, after int64
		holdUp(s, 80*time.Millisecond, func() {
			before = Now()
			c.send("second\n")
			after = Now()
		})
		if at := <-arrived; at < before-ms(1) || at > after+ms(50) {
			t.Errorf("it was sent from %d to %d, and has arrived at %d", before, after, at)
		}
	})
}

func TestOnlyAWatchedLoopWakes(t *testing.T) {
	backends(t, func(t *testing.T, backend string) {
		s := start(t, Options{Backend: backend}, &script{onData: func(c *Conn, _ []byte) { c.Watch(true) }})
		turns := func() int64 { return s.loops[0].Stats().Turns }
		c := dial(t, s)
		c.send("watch\n")
		c.want("watch\n")
		from := turns()
		testkit.Eventually(t, "turns without input", func() bool { return turns() > from+10 })
		testkit.Must(t, c.Close())
		testkit.Eventually(t, "the end of the turns", func() bool {
			from := turns()
			time.Sleep(10 * StallNsDefault)
			return s.Conns() == 0 && turns() == from
		})
	})
}

func TestAbandonedNeedsALongStallAndAHangUp(t *testing.T) {
	testkit.Slow(t)
	backendsAtOnce(t, func(t *testing.T, backend string) {
		abandoned := make(chan string, 4)
		s := start(t, Options{Backend: backend + overTLS}, &script{onData: func(c *Conn, b []byte) {
			if c.Abandoned(c.ArrivedAt(), Now()) {
				abandoned <- string(b)
			}
		}})
		secure := dial(t, s)
		stays := dialPlain(t, s.Addr())
		leaves := dialPlain(t, s.Addr())
		late := dialPlain(t, s.Addr())
		secure.send("hello\n")
		secure.want("hello\n")
		holdUp(s, 3*closeNotifyAgeMs*time.Millisecond, func() {
			stays.send("stays\n")
			leaves.send("leaves\n")
			secure.send("secure\n")
			time.Sleep(AbandonedMs * time.Millisecond)
			late.send("late\n")
			for _, c := range []*client{leaves, secure, late} {
				testkit.Must(t, c.CloseWrite())
			}
		})
		stays.want("stays\n")
		leaves.want("leaves\n")
		secure.want("true\n")
		late.want("late\n")
		var got []string
		for len(abandoned) > 0 {
			got = append(got, <-abandoned)
		}
		slices.Sort(got)
		if !slices.Equal(got, []string{"leaves\n", "secure\n"}) {
			t.Errorf("abandoned: %q", got)
		}
	})
}
