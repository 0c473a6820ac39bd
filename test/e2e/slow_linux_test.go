package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"ayder/internal/slow"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// Real stalls of the real binary. The other causes are planted in test/integration.

const (
	plantedStall = 120 * time.Millisecond
	stallsOfEach = 6
)

// period is a time in Unix milliseconds.
type period struct{ from, to int64 }

// covers reports whether a period has most of an entry's time. The machine has stalls of its own between ours.
func (p period) covers(e *slow.Entry) bool {
	tookMs := e.TotalUs / 1000
	return 2*(min(p.to, e.AtMs+tookMs)-max(p.from, e.AtMs)) > tookMs
}

// mustNameStalls has some clients write while stall is repeated. Nine in ten of the requests that it has made slow must
// get the cause, and fewer of the others a wrong one than none.
func mustNameStalls(t *testing.T, s *proc.Server, cause slow.Cause, stall func()) {
	t.Helper()
	testkit.Retry(t, func() error { // a busy machine adds stalls of its own
		var over atomic.Bool
		var answers atomic.Int64
		var writers sync.WaitGroup
		for range 4 {
			c := s.Connect(t)
			writers.Go(func() {
				for ; !over.Load(); time.Sleep(2 * time.Millisecond) {
					_, _ = c.Produce("t", 0, []byte("x")) // a refusal is a slow request too
					answers.Add(1)
				}
			})
		}
		var planted []period
		for range stallsOfEach {
			before := answers.Load()
			testkit.Eventually(t, "writes between the stalls", func() bool { return answers.Load() > before+20 })
			from := time.Now().UnixMilli()
			stall()
			planted = append(planted, period{from, time.Now().UnixMilli()})
		}
		over.Store(true)
		writers.Wait()
		var report slow.Report
		testkit.Must(t, s.Connect(t).Call("GET", "/admin/slow", nil, &report))
		causes, all := map[string]uint64{}, uint64(0)
		for _, e := range report.Slow {
			if slices.ContainsFunc(planted, func(p period) bool { return p.covers(&e) }) {
				causes[e.Cause] += e.Count
				all += e.Count
			}
		}
		t.Logf("%s: %v", cause, causes)
		right, unknown := causes[cause.String()], causes[slow.Unknown.String()]
		if wrong := all - right - unknown; right < stallsOfEach || 10*right < 9*all || wrong >= max(unknown, 1) {
			return fmt.Errorf("want %s, got %v", cause, causes)
		}
		return nil
	})
}

func stopping(t *testing.T, servers ...*proc.Server) func() {
	signal := func(sig syscall.Signal) {
		for _, s := range servers {
			testkit.Must(t, s.Signal(sig))
		}
	}
	return func() {
		signal(syscall.SIGSTOP)
		time.Sleep(plantedStall)
		signal(syscall.SIGCONT)
	}
}

// freezing freezes the first disk first and thaws it last, so that no write waits for the others alone.
func freezing(t *testing.T, disks ...*proc.Disk) func() {
	return func() {
		for _, d := range disks {
			testkit.Must(t, exec.Command("fsfreeze", "--freeze", d.Mount).Run())
		}
		time.Sleep(plantedStall)
		for _, d := range slices.Backward(disks) {
			testkit.Must(t, exec.Command("fsfreeze", "--unfreeze", d.Mount).Run())
		}
	}
}

// throttling moves a server into a control group, whose quota is used up a few times in each stall.
func throttling(t *testing.T, s *proc.Server) func() {
	group := newGroup(t, "cpu")
	set := func(file, value string) error {
		return os.WriteFile(filepath.Join(group.Dir, file), []byte(value), 0)
	}
	file := "cpu.max"
	limited := "1000 150000"
	unlimited := "max"
	if group.V1 {
		file = "cpu.cfs_quota_us"
		limited = "1000"
		unlimited = "-1"
		_ = set("cpu.cfs_period_us", "150000")
	}
	if err := set(file, unlimited); err != nil {
		t.Skip("the control group takes no quota: ", err)
	}
	testkit.Must(t, set("cgroup.procs", strconv.Itoa(s.Pid())))
	t.Cleanup(func() { testkit.Must(t, set("../cgroup.procs", strconv.Itoa(s.Pid()))) })
	return func() {
		testkit.Must(t, set(file, limited))
		time.Sleep(3 * plantedStall)
		testkit.Must(t, set(file, unlimited))
	}
}

func plantStalls(t *testing.T, s *proc.Server, disks ...*proc.Disk) {
	mustNameStalls(t, s, slow.Paused, stopping(t, s))
	mustNameStalls(t, s, slow.Disk, freezing(t, disks...))
	t.Run("quota", func(t *testing.T) { mustNameStalls(t, s, slow.CPU, throttling(t, s)) })
}

func TestRealStallsAreNamed(t *testing.T) {
	testkit.Slow(t)
	proc.NotEmulated(t, "the emulator's threads are not the server's")
	const slowAfter = "--slow-after=60ms"
	for _, backend := range proc.Backends(t) {
		t.Run(backend, func(t *testing.T) {
			d := mount(t, proc.NewDisk, 256<<20, "fsfreeze")
			o := proc.Options{Backend: backend, Dir: filepath.Join(d.Mount, "data"), Args: []string{slowAfter}}
			plantStalls(t, proc.Run(t, o), d)
		})
	}
	t.Run("cluster", func(t *testing.T) {
		var disks [3]*proc.Disk // before the nodes, which must end before their disks do
		for i := range disks {
			disks[i] = mount(t, proc.NewDisk, 256<<20, "fsfreeze")
		}
		c := cluster.Prepare(t, 3, proc.Options{
			Args: []string{slowAfter, "--raft-heartbeat-ms=2000", "--raft-election-ms=2000", "--raft-lease-ms=2000"},
		})
		diskOf := map[*cluster.Node]*proc.Disk{}
		for i, n := range c.Nodes {
			diskOf[n], n.Options.Dir = disks[i], filepath.Join(disks[i].Mount, n.ID)
		}
		c.Start(c.Nodes...)
		leader := c.Leader()
		others := c.Others(leader)
		mustNameStalls(t, leader.Process(), slow.Follower, stopping(t, others[0].Process(), others[1].Process()))
		plantStalls(t, leader.Process(), diskOf[leader], diskOf[others[0]], diskOf[others[1]])
	})
}
