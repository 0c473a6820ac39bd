package main

import (
	"fmt"
	"net"
	"strings"
	"time"

	"ayder/bench/peers"
	"ayder/bench/procfs"
	"ayder/bench/result"
)

const (
	idleTime    = 10 * time.Second
	idleSettle  = 2 * time.Second // for what starting or the load has left to do
	idleConns   = 64
	idlePercent = 0.2 // the promise

	idleClusterTime    = 30 * time.Second
	idleClusterPercent = 1.0 // for each node
)

const idleAbout = "Processor time of a server with nothing to do, over ten seconds, fresh and with 64 idle " +
	"connections after a load."

var idleStates = []string{"fresh", "after a load"}

// runIdle measures both backends at once: fresh, then with open connections after a load.
func runIdle(l *lab) error {
	if err := l.start(backends...); err != nil {
		return err
	}
	if err := l.sampleIdle(idleStates[0]); err != nil {
		return err
	}
	for _, server := range backends {
		if _, err := l.measure(cell{server: server, args: []string{"-c", "64"}}, 0); err != nil {
			return err
		}
		for range idleConns {
			s, err := net.Dial("tcp", l.servers[server].Addr)
			if err != nil {
				return fmt.Errorf("open an idle connection: %w", err)
			}
			defer s.Close()
		}
	}
	return l.sampleIdle(idleStates[1])
}

// idlePercents is how much of one core each process uses during a time. Its threads' own clocks are read ten seconds
// apart; the clock ticks that /proc/PID/stat counts would be half of the promise each.
func idlePercents(during time.Duration, processes ...*peers.Process) ([]float64, error) {
	time.Sleep(idleSettle)
	percents := make([]float64, len(processes))
	add := func(sign float64) error {
		for i, p := range processes {
			used, err := procfs.RunTime(p.Pid())
			if err != nil {
				return err
			}
			percents[i] += sign * float64(used) / float64(during) * 100
		}
		return nil
	}
	if err := add(-1); err != nil {
		return nil, err
	}
	time.Sleep(during)
	return percents, add(+1)
}

// sampleIdle notes percent of one core, and memory.
func (l *lab) sampleIdle(state string) error {
	var processes []*peers.Process
	for _, server := range backends {
		processes = append(processes, l.servers[server])
	}
	percents, err := idlePercents(idleTime, processes...)
	if err != nil {
		return err
	}
	for i, server := range backends {
		rss, _, err := procfs.Memory(processes[i].Pid())
		if err != nil {
			return err
		}
		mib := float64(rss) / (1 << 20)
		l.fact("idle percent "+server+" "+state, percents[i])
		l.fact("idle rss "+server+" "+state, mib)
		fmt.Fprintf(l.log, "%-12s idle, %s: %.3f %% of a core, %.1f MiB\n", server, state, percents[i], mib)
	}
	return nil
}

// fact keeps a figure that is not a run of ayder-bench.
func (l *lab) fact(name string, value float64) { l.facts.Add(name, value) }

// median is the median of a fact, 0 if there is none.
func (l *lab) median(name string) float64 { return result.Median(l.facts[name]) }

func reportIdle(l *lab, b *strings.Builder) {
	var rows [][]string
	for _, server := range backends {
		for _, state := range idleStates {
			if len(l.facts["idle percent "+server+" "+state]) == 0 {
				continue
			}
			percent, rss := l.median("idle percent "+server+" "+state), l.median("idle rss "+server+" "+state)
			rows = append(rows, []string{server, state, fmt.Sprintf("%.3f %%", percent), fmt.Sprintf("%.1f", rss)})
		}
	}
	table(b, []string{"server", "state", "of one core", "RSS MiB"}, rows)
	targets(b, l.idleTargets())
}

func (l *lab) idleTargets() (list []target) {
	for _, server := range backends {
		for _, state := range idleStates {
			name := "idle percent " + server + " " + state
			list = append(list, target{
				text: server + ", " + state, value: l.median(name), zero: len(l.facts[name]) > 0, limit: idlePercent,
				atMost: true, unit: " %", decimal: 2,
			})
		}
	}
	return list
}

const idleClusterAbout = "Processor time of each of three nodes with nothing to do, over 30 seconds."

// runIdleCluster measures each of three nodes, which keep in touch although nobody writes.
func runIdleCluster(l *lab) error {
	if err := l.start(threePlain); err != nil {
		return err
	}
	g := l.groups[threePlain]
	if err := l.settle(l.dirs[threePlain]); err != nil {
		return err
	}
	percents, err := idlePercents(idleClusterTime, g.processes()...)
	if err != nil {
		return err
	}
	leader, _, err := g.leader(l.ctx)
	if err != nil {
		return err
	}
	for i, percent := range percents {
		role := "follower"
		if g.Nodes[i] == leader {
			role = "leader"
		}
		l.fact("idle percent "+role, percent)
		fmt.Fprintf(l.log, "idle %s: %.2f %% of a core\n", role, percent)
	}
	return nil
}

func reportIdleCluster(l *lab, b *strings.Builder) { targets(b, l.idleClusterTargets()) }

func (l *lab) idleClusterTargets() (list []target) {
	for _, role := range []string{"leader", "follower"} {
		list = append(list, target{
			text: role, value: l.most("idle percent " + role), limit: idleClusterPercent, atMost: true,
			unit: " %", decimal: 2,
		})
	}
	return list
}
