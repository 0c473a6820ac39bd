package main

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ayder/bench/peers"
	"ayder/bench/result"
	"ayder/test/testkit"
)

// The pairs of server and client that get the traffic of bench/goclients/shapes.
const (
	ayderNative = "Ayder, Go library"
	ayderFranz  = "Ayder, franz-go"
	kafkaFranz  = "Kafka (no fsync), franz-go"
)

var trafficSystems = []string{ayderNative, ayderFranz, kafkaFranz}

// joinDelayMs lets all members of a group join in one rebalance.
const joinDelayMs = "300"

// kafkaWarmups have many small requests, because the JVM compiles a method after a number of calls. Together they take
// half of -kafka-warmup.
var kafkaWarmups = []string{
	"-rate 4000 -clients 4 -linger 0s -zstd -traced", "-rate 50000 -clients 2", "-rate 10000 -clients 4 -linger 0s",
}

// traffic is the servers of one part. They run throughout, so that logs grow and the JVM stays warm.
type traffic struct {
	*lab
	part    string
	targets map[string][]string // the load generator's arguments, for each system that runs
}

func startTraffic(l *lab, part string, newDir func() (string, error)) (*traffic, error) {
	t := &traffic{l, part, map[string][]string{}}
	for _, system := range slices.Backward(trafficSystems) {
		if system == kafkaFranz && l.kafka == "" {
			continue
		}
		dir, err := newDir()
		if err != nil {
			return nil, err
		}
		if err := t.startSystem(system, dir); err != nil {
			return nil, fmt.Errorf("%s: %w", system, err)
		}
	}
	return t, nil
}

func (t *traffic) startSystem(system, dir string) error {
	t.dirs[system] = dir
	spec, addr, err := t.systemSpec(system, dir)
	if err != nil {
		return err
	}
	p, err := peers.Start(t.ctx, spec, t.out)
	if err != nil {
		return err
	}
	t.servers[system] = p
	t.targets[system] = words("-addr", addr, "-pid", p.Pid(), fmt.Sprint("-franz=", system != ayderNative))
	err = t.awaitIdleFiles(dir)
	for i := 0; system == kafkaFranz && i < len(kafkaWarmups) && err == nil; i++ {
		_, err = t.send(system, kafkaWarmups[i], t.kafkaWarmup/time.Duration(2*len(kafkaWarmups)))
	}
	return err
}

// systemSpec also returns the address for the system's client.
func (t *traffic) systemSpec(system, dir string) (peers.Spec, string, error) {
	if system == kafkaFranz {
		specs, err := peers.Kafka(t.kafka, dir, 1, "group.initial.rebalance.delay.ms="+joinDelayMs,
			"log.retention.check.interval.ms=300000") // its default, since each check visits every partition
		if err != nil {
			return peers.Spec{}, "", err
		}
		return specs[0], specs[0].Addr, nil
	}
	addr, err := testkit.FreeAddr()
	spec := peers.Ayder(fileName(system), t.ayder, addr, dir, t.nodeFlags...)
	if system == ayderFranz && err == nil {
		addr, err = testkit.FreeAddr()
		spec.Argv = append(spec.Argv, "--kafka-listen", addr, "--kafka-compressed-fetch",
			"--kafka-join-delay", joinDelayMs)
	}
	return spec, addr, err
}

// kill spares Kafka a shutdown that syncs each of its partitions.
func (t *traffic) kill() error { return peers.KillAll(slices.Collect(maps.Values(t.servers))) }

// send leaves no writes behind that would fall into the next system's measurement.
func (t *traffic) send(system, shape string, length time.Duration) (*result.Result, error) {
	args := slices.Concat(t.targets[system], strings.Fields(shape), words("-d", length, "-warmup", length/5))
	r, err := t.runLoadGenerator(filepath.Join(t.tools, shapesPart), args)
	return r, errors.Join(err, t.writeDirtyPages(t.dirs[system]), t.awaitIdleFiles(t.dirs[system]))
}

// turn measures a system, if it runs. After a failure, the part goes on without that system.
func (t *traffic) turn(system, load, shape string, round int, length time.Duration) error {
	if t.targets[system] == nil {
		return nil
	}
	r, err := t.undisturbed(t.part, func() (*result.Result, error) { return t.send(system, shape, length) })
	if err != nil {
		delete(t.targets, system)
		return fmt.Errorf("%s, %s: %w", system, load, err)
	}
	t.addSample(t.part, cell{server: system, load: load}, round, r)
	return nil
}
