package main

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ayder/bench/result"
)

const deliveryAbout = "Messages of 1 KiB, from a producer through one partition to the member " +
	"of a group, by `bench/goclients/delivery`. [Another page](../README.md#method) has the method."

const (
	deliveryLoad = "delivery" // also the name of the program, and of its topic

	// A turn and its warm-up, in multiples of the usual ones.
	deliveryDurations, deliveryWarmups = 5, 2

	// kafkaWarmRate makes the JVM's code hot, which takes many minutes at the rates that are measured. Each of Kafka's
	// two topics gets it for a share of the time for warming up.
	kafkaWarmRate, kafkaWarmShare = 1000, 10
)

// delivery is a load that all systems of a table get.
type delivery struct {
	comparison
	load   string
	rate   int // messages a second, which the slowest system must carry on two cores
	client int // its host in the zones
	name   string
}

var oneNode = delivery{comparison: comparison{"delivery", ""}, load: deliveryLoad, rate: 500, name: "one node"}

// emulated reports whether it runs in the zones.
func (d delivery) emulated() bool { return d.suffix == timesThree }

func (d delivery) systems() []system {
	switch d {
	case overlap:
		return []system{{"Ayder", threePlain}, {"Ayder, `--commits-in-flight 2`", threeTwoCommits}}
	case oneNode:
		return slices.Concat(writeComparisons[0].systems,
			[]system{{"Kafka, fsync on", kafka}, {"Kafka, defaults (no fsync)", kafka + unsynced}})
	}
	return []system{{"Ayder", threePlain}, {natsSynced, natsR3}, {natsDefaults, natsR3 + unsynced}}
}

func runOneNode(l *lab) error {
	if err := measureDelays(l, l.work, oneNode); err != nil {
		return err
	}
	servers, err := oneNode.start(l, uring, nats, nats+unsynced, floor, redis)
	if err != nil {
		return err
	}
	return besideKafka(l, func(round int) error { return oneNode.takeTurns(l, servers, round) })
}

func (d delivery) find(l *lab, server string) summary { return l.find(d.part, server, d.load) }

func (d delivery) report(l *lab, b *strings.Builder) {
	iops := func(r *result.Result) float64 { return ratio(float64(r.DiskWrites), r.ElapsedS) }
	least := number(d.lowerBoundMs(l))
	rows := [][]string{{"lower bound with fsync", "", least, "", least, "", ""}}
	for _, system := range d.systems() {
		s := d.find(l, system.server)
		rows = append(rows, append(s.latencyRow(system.name), millis(s.delivery.P50), millis(s.delivery.P99),
			whole(middle(l.results(d.part, system.server, d.load), iops))))
	}
	table(b, []string{d.name, "messages/s", "produce p50 ms", "p99 ms", "end-to-end p50 ms", "p99 ms", "IOPS"}, rows)
	warmNote(l, b, d.part)
}

// start returns the servers that are installed. They keep running through all rounds, and have had a turn, so that none
// is measured just after its start.
func (d delivery) start(l *lab, servers ...string) ([]string, error) {
	if err := l.start(servers...); err != nil {
		return nil, err
	}
	servers = slices.DeleteFunc(slices.Clone(servers), func(server string) bool { return !l.isRunning(server) })
	for _, server := range servers {
		if _, err := d.send(l, server, 0, l.duration); err != nil {
			return nil, err
		}
	}
	for _, server := range servers {
		for _, dir := range l.dataDirs(server) {
			if err := l.awaitIdleFiles(dir); err != nil {
				return nil, err
			}
		}
	}
	return servers, l.writeDirtyPages()
}

// besideKafka begins each round with Kafka's turns, if it is installed.
func besideKafka(l *lab, others func(round int) error) error {
	hot := oneNode
	hot.rate = kafkaWarmRate
	topics := []string{kafka, kafka + unsynced}
	theirs := func(round int) error { return oneNode.takeTurns(l, topics, round) }
	if l.kafka == "" {
		return warmRounds(l, hot.part, kafka, theirs, others)
	}
	return withKafka(l, kafka, func() error {
		length := max(l.kafkaWarmup/kafkaWarmShare, l.duration)
		for _, server := range topics {
			if _, err := hot.send(l, server, 0, length); err != nil {
				return err
			}
			l.fact(hot.part+warmupFact, length.Seconds())
		}
		if err := l.writeDirtyPages(); err != nil {
			return err
		}
		return warmRounds(l, hot.part, kafka, theirs, others)
	})
}

// takeTurns is a round. The servers take turns at being first, when a JVM may still be compiling.
func (d delivery) takeTurns(l *lab, servers []string, round int) error {
	for i := range servers {
		server := servers[(round+i)%len(servers)]
		r, err := l.undisturbed(d.part, func() (*result.Result, error) {
			r, err := d.send(l, server, round, deliveryDurations*l.duration)
			return r, errors.Join(err, l.syncIfUnsynced(server))
		})
		if err != nil {
			return err
		}
		l.addSample(d.part, cell{server: server, load: d.load}, round, r)
	}
	return nil
}

// send runs the producer and its consumer. In one round, all servers get their messages at the same times.
func (d delivery) send(l *lab, server string, round int, length time.Duration) (*result.Result, error) {
	args := words("-rate", d.rate, "-seed", round, "-d", length, "-warmup", deliveryWarmups*l.warmup)
	if server == kafka+unsynced {
		server, args = kafka, append(args, "-target", "kafka-unsynced") // the later -target counts
	}
	if d.emulated() {
		for _, dir := range l.dataDirs(server) {
			args = append(args, "-disk", dir)
		}
	}
	argv := slices.Concat(l.at(d.client).enter(), words(filepath.Join(l.tools, deliveryLoad)), l.target(server), args)
	return l.runLoadGenerator(argv[0], argv[1:])
}
