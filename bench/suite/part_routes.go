package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"ayder/bench/peers"
	"ayder/bench/procfs"
	"ayder/bench/result"
)

const routesAbout = "Clusters of three nodes divide the topics by `--routes-file`. A direct request goes to the " +
	"leader of its topic's cluster, and a forwarded one to the leader of the first cluster. Figures are medians, " +
	"with the range of the rounds in brackets."

const (
	routesDiskMB = 4 // a second; FUSE is costly, and nine disks with their nodes must stay well below two cores

	// Commits of this size are not preceded by zeros, so each byte is written once.
	routesBytesLoad = "-c 4 -size 262144"

	outageRate  = 1000 // requests a second, for each cluster that stays up
	askEvery    = 10 * time.Millisecond
	askPatience = 2 * time.Second

	unrouted  = "without routes"
	direct    = "direct"
	forwarded = "forwarded"
	allUp     = "up"
)

var (
	routesWays  = []string{direct, forwarded}
	routesLoads = []cell{newCell("", "64", "-c 64"), batchesCell("")}
	outages     = []outage{{allUp, 0}, {"killed", syscall.SIGKILL}, {"frozen", syscall.SIGSTOP}}
)

// outage is what happens to all nodes of a cluster.
type outage struct {
	name   string
	signal syscall.Signal
}

// runRoutes has the slow disks last, because the kernel writes their files back long after the load.
func runRoutes(l *lab) error {
	return errors.Join(
		withFleet(l, 3, false, func(f *fleet) error { return routesOutages(l, f) }),
		withFleet(l, 2, false, func(f *fleet) error {
			return l.withFresh(threePlain, func() error { return routesCosts(l, f) })
		}),
		routesScaling(l, nil),
	)
}

// routedCell is a load for a cluster's topic that is sent to the node to.
func routedCell(server, load string, to *peers.Process, cluster int, args ...string) cell {
	return cell{server, load, append(words("-addr", to.Addr, "-topic", fleetTopic(cluster)), args...)}
}

// together runs a load generator for each cell at the same time, without warming up.
func together(l *lab, d time.Duration, cells ...cell) ([]*result.Result, error) {
	results, errs := make([]*result.Result, len(cells)), make([]error, len(cells))
	var clients sync.WaitGroup
	for i, c := range cells {
		clients.Go(func() { results[i], errs[i] = l.runBench(append(words("-d", d, "-warmup", 0), c.args...)) })
	}
	clients.Wait()
	return results, errors.Join(errs...)
}

// warmUp waits until the files below dir are at rest, and then runs the cells unmeasured.
func warmUp(l *lab, dir string, cells ...cell) error {
	err := l.awaitIdleFiles(dir)
	if err == nil && l.warmup > 0 {
		_, err = together(l, l.warmup, cells...)
	}
	return err
}

// watched measures cells together and keeps their results. It also returns the CPU seconds of each process meanwhile.
func watched(l *lab, round int, d time.Duration, processes []*peers.Process, cells ...cell,
) (results []*result.Result, cpuS []float64, err error) {
	cpuS = make([]float64, len(processes))
	read := func() (faults error) { // the second reading leaves the difference
		for i, p := range processes {
			cpu, err := procfs.CPU(p.Pid())
			cpuS[i], faults = cpu.UserS+cpu.SystemS-cpuS[i], errors.Join(faults, err)
		}
		return faults
	}
	before := read()
	results, err = together(l, d, cells...)
	if err = errors.Join(before, err, read()); err != nil {
		return nil, nil, err
	}
	for i, c := range cells {
		l.addSample("routes", c, round, results[i])
	}
	return results, cpuS, nil
}

func routesFact(parts ...any) string { return "routes " + strings.Join(words(parts...), " ") }

func sumOf(values []float64) (sum float64) {
	for _, v := range values {
		sum += v
	}
	return sum
}

// routesScaling adds fleets until there is one of each size, and then lets them take turns.
func routesScaling(l *lab, fleets []*fleet) error {
	if len(fleets) < len(fleetNames) {
		return withFleet(l, len(fleets)+1, true, func(f *fleet) error { return routesScaling(l, append(fleets, f)) })
	}
	l.fact(routesFact("disk MB/s"), float64(routesDiskMB*l.shrink))
	for round := range l.rounds {
		for i, way := range routesWays {
			for _, f := range fleets[i:] { // one cluster has nothing to forward
				if err := routesBytes(l, f, way, round); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func routesBytes(l *lab, f *fleet, way string, round int) error {
	leaders, err := f.leaders(l.ctx)
	if err != nil {
		return err
	}
	var cells []cell
	processes := slices.Clone(f.disks)
	for i, to := range leaders {
		if way == forwarded {
			to = leaders[0]
		}
		name := fmt.Sprintf("cluster %d of %d", i+1, len(leaders))
		cells = append(cells, routedCell(name, way, to, i, strings.Fields(routesBytesLoad)...))
		processes = append(processes, f.clusters[i].processes()...)
	}
	if err := warmUp(l, f.dir, cells...); err != nil {
		return err
	}
	results, cpuS, err := watched(l, round, 3*l.duration, processes, cells...)
	if err != nil {
		return err
	}
	var mb, seconds float64
	for _, r := range results {
		mb, seconds = mb+float64(r.Messages)*float64(r.MessageBytes)/1e6, max(seconds, r.ElapsedS)
		cpuS = append(cpuS, r.ClientCPU.UserS+r.ClientCPU.SystemS)
	}
	l.fact(routesFact("MB/s", way, len(leaders)), ratio(mb, seconds))
	l.fact(routesFact("cores", way, len(leaders)), ratio(sumOf(cpuS), seconds))
	return nil
}

func routesCosts(l *lab, f *fleet) error {
	plain := l.groups[threePlain]
	for round := range l.rounds {
		for _, c := range routesLoads {
			if err := errors.Join(
				routesCost(l, unrouted, c, plain, plain, round),
				routesCost(l, direct, c, f.clusters[1], f.clusters[1], round),
				routesCost(l, forwarded, c, f.clusters[0], f.clusters[1], round),
			); err != nil {
				return err
			}
		}
	}
	return nil
}

// routesCost sends a load for the cluster owner to the leader of asked.
func routesCost(l *lab, way string, c cell, asked, owner *group, round int) error {
	leader, _, err := asked.leader(l.ctx)
	if err != nil {
		return err
	}
	c = routedCell(way, c.load, process(leader), 1, c.args...)
	if err := warmUp(l, l.work, c); err != nil {
		return err
	}
	processes := asked.processes()
	if owner != asked {
		processes = append(processes, owner.processes()...)
	}
	results, cpuS, err := watched(l, round, l.duration, processes, c)
	if err != nil {
		return err
	}
	millions := float64(results[0].Messages) / 1e6
	l.fact(routesFact("µs", way, c.load), ratio(sumOf(cpuS), millions))
	l.fact(routesFact("µs asked", way, c.load), ratio(cpuS[slices.Index(asked.Nodes, leader)], millions))
	return nil
}

func routesOutages(l *lab, f *fleet) error {
	l.fact(routesFact("rate"), outageRate)
	for round := range l.rounds {
		for i := range outages {
			// The order rotates, so that no case always follows a restart.
			if err := routesOutage(l, f, outages[(round+i)%len(outages)], round); err != nil {
				return err
			}
		}
	}
	return nil
}

// routesOutage measures from the moment at which the last cluster fails, so the time until that is noticed counts.
func routesOutage(l *lab, f *fleet, o outage, round int) error {
	leaders, err := f.leaders(l.ctx)
	if err != nil {
		return err
	}
	var cells []cell
	for i, way := range routesWays {
		cells = append(cells, routedCell(way, o.name, leaders[0], i, words("-c", 32, "-rate", outageRate)...))
	}
	if err := warmUp(l, f.dir, cells...); err != nil {
		return err
	}
	last := len(f.clusters) - 1
	victims := f.clusters[last].processes()
	if err := signalAll(victims, o.signal); err != nil {
		return err
	}
	var asked, stored atomic.Int64
	var clients sync.WaitGroup
	ctx, stop := context.WithCancel(l.ctx)
	clients.Go(func() {
		for tick := time.Tick(askEvery); ctx.Err() == nil; <-tick {
			asked.Add(1)
			clients.Go(func() {
				if writeOnce(leaders[0].Addr, last) == nil && ctx.Err() == nil {
					stored.Add(1)
				}
			})
		}
	})
	defer clients.Wait()
	results, _, err := watched(l, round, 4*l.duration, nil, cells...)
	stop()
	if err != nil {
		return err
	}
	l.fact(routesFact("asked", o.name), float64(asked.Load()))
	l.fact(routesFact("stored", o.name), float64(stored.Load()))
	for i, way := range routesWays {
		l.fact(routesFact("p99", way, o.name), results[i].Latency.P99/1000)
	}
	if o.signal == syscall.SIGKILL {
		return errors.Join(peers.KillAll(victims), f.start(l.ctx)) // KillAll waits until they are gone
	}
	return errors.Join(signalAll(victims, syscall.SIGCONT), f.start(l.ctx))
}

func signalAll(list []*peers.Process, signal syscall.Signal) (err error) {
	for _, p := range list {
		err = errors.Join(err, p.Signal(signal))
	}
	return err
}

func reportRoutes(l *lab, b *strings.Builder) {
	scalingTable(l, b)
	costsTable(l, b)
	outagesTable(l, b)
	l.errorsNote(b, "routes")
	targets(b, routesTargets(l))
}

// beside is two columns: a fact with the range of its rounds, and its ratio to another.
func beside(l *lab, name, other string) []string {
	values := l.facts[name]
	if len(values) == 0 {
		return []string{missing, missing}
	}
	return []string{
		fmt.Sprintf("%.2f (%.2f to %.2f)", l.median(name), slices.Min(values), slices.Max(values)),
		ratioText(l.median(name), l.median(other)),
	}
}

func scalingTable(l *lab, b *strings.Builder) {
	fmt.Fprintf(b, "Each node has a `bench/slowdisk` of its own that writes %s MB a second, and segments of 4 MiB. "+
		"Each cluster gets `ayder-bench %s` for three times the usual length. The busy cores are those of nodes, "+
		"disks and clients together.\n\n", whole(l.median(routesFact("disk MB/s"))), routesBytesLoad)
	var rows [][]string
	for i, way := range routesWays {
		for n := i + 1; n <= len(fleetNames); n++ {
			rows = append(rows, slices.Concat(words(way, n),
				beside(l, routesFact("MB/s", way, n), routesFact("MB/s", direct, 1)),
				words(number(l.median(routesFact("cores", way, n))))))
		}
	}
	table(b, []string{"requests", "clusters", "MB/s", "÷ one cluster", "busy cores"}, rows)
}

func costsTable(l *lab, b *strings.Builder) {
	b.WriteString("CPU time for a message of 64 bytes, in a closed loop on the machine's own disk. All nodes are the " +
		"three of the topic's cluster, and the three of the cluster that forwards, if one does.\n\n")
	var rows [][]string
	for _, c := range routesLoads {
		for _, way := range []string{unrouted, direct, forwarded} {
			rows = append(rows, slices.Concat(words(way, c.load, perSecond(l.find("routes", way, c.load).messagesPerS)),
				beside(l, routesFact("µs", way, c.load), routesFact("µs", unrouted, c.load)),
				words(number(l.median(routesFact("µs asked", way, c.load))))))
		}
	}
	table(b, []string{
		"requests", "connections", "messages/s", "µs, all nodes", "÷ without routes", "µs, the node that is asked",
	}, rows)
}

func outagesTable(l *lab, b *strings.Builder) {
	fmt.Fprintf(b, "One node gets %s writes a second for its own cluster and as many for the second, for four times "+
		"the usual length from the moment at which the third gets SIGKILL or SIGSTOP. Every %v a new client sends "+
		"it a write for the third, and waits up to %v. All clusters share the machine's disk and cores, so one that "+
		"is down leaves more to the others. A p99 counts as unchanged up to a tenth more.\n\n",
		whole(l.median(routesFact("rate"))), askEvery, askPatience)
	var rows [][]string
	for _, o := range outages {
		row := words(o.name, fmt.Sprintf("%.0f of %.0f",
			sumOf(l.facts[routesFact("stored", o.name)]), sumOf(l.facts[routesFact("asked", o.name)])))
		for _, way := range routesWays {
			row = append(row, beside(l, routesFact("p99", way, o.name), routesFact("p99", way, allUp))...)
		}
		rows = append(rows, row)
	}
	table(b, []string{
		"the third cluster", "its writes acknowledged", "direct p99, ms", "÷ up", "forwarded p99, ms", "÷ up",
	}, rows)
}

func routesTargets(l *lab) (list []target) {
	for i, limit := range []float64{1.9, 2.8} {
		list = append(list, target{
			text: fmt.Sprintf("%d clusters ÷ one", i+2), limit: limit, unit: " ×", decimal: 2,
			value: ratio(l.median(routesFact("MB/s", direct, i+2)), l.median(routesFact("MB/s", direct, 1))),
		})
	}
	for _, o := range outages[1:] {
		for _, way := range routesWays {
			list = append(list, target{
				text: way + " p99, " + o.name + " ÷ up", limit: 1.1, atMost: true, unit: " ×", decimal: 2,
				value: ratio(l.median(routesFact("p99", way, o.name)), l.median(routesFact("p99", way, allUp))),
			})
		}
	}
	return list
}
