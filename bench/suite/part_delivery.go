package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"ayder/bench/result"
)

const deliveryAbout = "Messages of 1 KiB by the clock, from a producer through one partition to the member " +
	"of a group, by `bench/goclients/delivery`. [The guide](../../docs/guide/benchmarks.md#method) has the method. " +
	"*Sent late* is the client's own delay, which every wait includes. CPU is µs for a message. *Paused* is the " +
	"share of the cores' time that the host took."

const (
	deliveryLoad = "delivery" // also the name of the program, and of its topic

	// A turn and its warm-up, in multiples of the usual ones.
	deliveryDurations, deliveryWarmups = 5, 2

	// busyTurnsPerRound lets the server with housekeeping fill several segments.
	busyTurnsPerRound = 2
)

// deliveryPart gives all systems with the same number of nodes the same load.
type deliveryPart struct {
	comparison
	nodes              string
	rate               int    // messages a second, which the slowest system must carry on two cores
	ayder, nats, redis string // the servers; empty if there is none to compare
}

var deliveries = []deliveryPart{
	{comparison{"delivery", ""}, "one node", 500, uring, nats, redis},
	{comparison{"delivery3", timesThree}, "three nodes", 200, threePlain, natsR3, ""},
}

func deliveryParts() (list []part) {
	for _, d := range deliveries {
		list = append(list, part{d.part, "Delivery, " + d.nodes, deliveryAbout, d.run, d.report})
	}
	return list
}

func (d deliveryPart) busyServer(l *lab) string { return l.current() + d.suffix }

// run keeps every server running through all rounds, so that none is measured just after its start.
func (d deliveryPart) run(l *lab) error {
	servers := []string{d.ayder, d.nats, d.nats + unsynced, floor + d.suffix}
	if d.redis != "" {
		servers = append(servers, d.redis)
	}
	if err := l.start(servers...); err != nil {
		return err
	}
	servers = slices.DeleteFunc(servers, func(server string) bool { return !l.isRunning(server) })
	for _, server := range servers {
		if _, err := l.runDelivery(server, d.rate); err != nil {
			return err
		}
	}
	if err := errors.Join(l.awaitIdleFiles(l.dirs[d.ayder]), l.writeDirtyPages()); err != nil {
		return err
	}
	l.kafkaWarmup *= 2 // At these rates, code takes long to become hot.
	jvm := kafka + d.suffix
	rounds := func() error {
		return warmRounds(l, d.part, jvm,
			func(round int) error { return d.turn(l, jvm, round) },
			func(round int) error { return d.othersTurns(l, servers, round) })
	}
	if l.kafka == "" {
		return rounds()
	}
	return withKafka(l, jvm, rounds)
}

// othersTurns is a round without Kafka. The servers take turns at being first, when a JVM may still be compiling.
func (d deliveryPart) othersTurns(l *lab, servers []string, round int) error {
	for i := range servers {
		if err := d.turn(l, servers[(round+i)%len(servers)], round); err != nil {
			return err
		}
	}
	if round == (l.rounds-1)/2 {
		return withBusy(l, d.busyServer(l), func() error { return d.busyTurns(l) })
	}
	return nil
}

func (d deliveryPart) turn(l *lab, server string, round int) error {
	if strings.HasPrefix(server, "ayder") {
		defer d.noteCauses(l, server, deliveryLoad)()
	}
	r, err := l.runDelivery(server, d.rate)
	if err != nil {
		return err
	}
	l.addSample(d.part, cell{server: server, load: deliveryLoad}, round, r)
	return l.syncIfUnsynced(server)
}

func (l *lab) runDelivery(server string, rate int) (*result.Result, error) {
	args := words("-rate", rate, "-d", deliveryDurations*l.duration, "-warmup", deliveryWarmups*l.warmup)
	return l.runLoadGenerator(filepath.Join(l.tools, deliveryLoad), append(l.target(server), args...))
}

// busyTurns follow each other directly. In alternating turns the server would do most of its housekeeping while the
// others are measured, to its gain and their loss.
func (d deliveryPart) busyTurns(l *lab) error {
	server := d.busyServer(l)
	defer noteHousekeeping(l, d.part, server)()
	length := deliveryDurations*l.duration + deliveryWarmups*l.warmup
	common := fmt.Sprint("-c 4 -size 32768 -rate 20 -warmup 0s -d ", length)
	others := []cell{
		newCell(server, busy, common+" -partitions 3 -idempotent"),
		newCell(server, busy, common+" -topic state -spread keys -keys 100"),
	}
	for turn := range busyTurnsPerRound * l.rounds {
		if err := l.besideLoads(others, func() error { return d.turn(l, server, turn) }); err != nil {
			return err
		}
	}
	return nil
}
