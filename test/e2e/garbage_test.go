package e2e

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

var mallocsLine = regexp.MustCompile(`# Mallocs = (\d+)`)

// mallocsDuring is how often each node allocates while f runs.
func mallocsDuring(t *testing.T, nodes []*cluster.Node, f func()) []float64 {
	counts := make([]float64, len(nodes))
	add := func(sign float64) {
		for i, n := range nodes {
			r, err := testkit.Ask(n.Addr(), "GET", "/debug/pprof/heap?debug=1", nil)
			testkit.Must(t, testkit.Succeeded(r, err))
			count, err := strconv.ParseFloat(string(mallocsLine.FindSubmatch(r.Body)[1]), 64)
			testkit.Must(t, err)
			counts[i] += sign * count
		}
	}
	add(-1)
	f()
	add(1)
	return counts
}

// One allocation on the leader is ours, for the entry's bytes. The others are hashicorp/raft's. After a pause, a
// commit is announced in a message of its own. A slow disk makes such pauses too, so the limits follow the share of
// writes that had one. What heartbeats cost in the same time is taken off.
func TestALoneWriteMakesLittleGarbage(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := cluster.Run(t, 3, proc.Options{
		Args: []string{cluster.IgnorePriorities, "--slow-after=1m"}, Env: []string{"GODEBUG=memprofilerate=0"},
	})
	c.Produce("t", 0, []byte("x"))
	const announcedAfter = 4 * time.Millisecond // a little less than the leader waits, as the client sees it
	// Some timers work only while there is traffic, such as the slow log's, which reads the kernel's accounts. The idle
	// time does not take those off, and on a slow machine each write gets more of them.
	const timersPerSecond = 40
	for _, load := range []struct {
		writes int
		pause  time.Duration
	}{{500, 0}, {200, 12 * time.Millisecond}} {
		testkit.Retry(t, func() (err error) {
			leader := c.Leader()
			nodes := []*cluster.Node{leader, c.Others(leader)[0]}
			conn := leader.Process().Connect(t)
			defer conn.Close()
			var took time.Duration
			announced := 0
			busy := mallocsDuring(t, nodes, func() {
				began := time.Now()
				for range load.writes {
					sent := time.Now()
					err = errors.Join(err,
						testkit.Succeeded(conn.Do("POST", "/broker/topics/t/produce?partition=0", []byte("x"))))
					time.Sleep(load.pause)
					if time.Since(sent) >= announcedAfter {
						announced++
					}
				}
				took = time.Since(began)
			})
			idle := mallocsDuring(t, nodes, func() { time.Sleep(took) })
			share := float64(announced) / float64(load.writes)
			timers := timersPerSecond * took.Seconds() / float64(load.writes)
			for i, most := range []float64{55 + 5*share + timers, 12 + 6*share + timers} {
				each := (busy[i] - idle[i]) / float64(load.writes)
				t.Logf("pauses of %v: %.1f allocations on %s", load.pause, each, nodes[i].ID)
				if each > most {
					err = errors.Join(err, fmt.Errorf("%.1f allocations for a write, want at most %.1f", each, most))
				}
			}
			return err
		})
	}
}
