package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"ayder/test/testkit"
)

const (
	housekeepingKeys    = 1_000_000
	housekeepingScrapes = 15 * time.Second
)

// withBusy is withFresh for a build that has every kind of housekeeping to do.
func withBusy(l *lab, server string, use func() error) error {
	backups, err := os.MkdirTemp(l.work, "backup")
	if err != nil {
		return err
	}
	defer os.RemoveAll(backups)
	usual := l.nodeFlags
	defer func() { l.nodeFlags = usual }()
	l.nodeFlags = slices.Concat(usual, words("--compress-after", "20s", "--backup-to", backups,
		"--idempotency-window", "24h", "--idempotency-keys", fmt.Sprint(housekeepingKeys/3)))
	return l.withFresh(server, func() error {
		if err := makeBusy(l, server); err != nil {
			return err
		}
		defer every(housekeepingScrapes, func() { scrapeAll(l, server) })()
		return use()
	})
}

// makeBusy creates the topics, and fills the memory of idempotency keys.
func makeBusy(l *lab, server string) error {
	for _, call := range [][2]string{
		{"/broker/topics", `{"name":"bench","partitions":3}`},
		{"/broker/topics", `{"name":"state","partitions":1,"compact":true}`},
		{"/broker/retention", `{"topic":"bench","partition":0,"max_bytes":33554432}`},
		{"/broker/retention", `{"topic":"bench","partition":1,"max_bytes":33554432}`},
	} {
		if err := testkit.Succeeded(testkit.Ask(l.firstAddr(server), "POST", call[0], []byte(call[1]))); err != nil {
			return err
		}
	}
	keys := housekeepingKeys / max(l.shrink, 1)
	_, err := l.measure(newCell(server, busy, fmt.Sprint("-partitions 3 -idempotent -size 8 -pipeline 16 -n ", keys)))
	return err
}

// every calls f once in each period, until stop is called.
func every(period time.Duration, f func()) (stop func()) {
	over := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for ticks := time.Tick(period); ; f() {
			select {
			case <-over:
				return
			case <-ticks:
			}
		}
	})
	return func() {
		close(over)
		running.Wait()
	}
}

// addrs are those of a server, or of all nodes of a cluster.
func (l *lab) addrs(server string) []string {
	if g := l.groups[server]; g != nil {
		return g.Addrs()
	}
	return []string{l.firstAddr(server)}
}

func scrapeAll(l *lab, server string) {
	for _, addr := range l.addrs(server) {
		_, _ = testkit.Ask(addr, "GET", "/metrics", nil) // only its cost matters
	}
}

// besideLoads measures while other loads run, none of whose requests may fail.
func (l *lab) besideLoads(others []cell, measure func() error) error {
	ended := make(chan error)
	for _, c := range others {
		go func() {
			r, err := l.measure(c)
			if err == nil && r.ErrorCount() > 0 {
				err = fmt.Errorf("requests of the load %q failed: %v", c.args, r.Errors)
			}
			ended <- err
		}()
	}
	err := measure()
	for range others {
		err = errors.Join(err, <-ended)
	}
	return err
}
