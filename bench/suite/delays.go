package main

import (
	"errors"
	"io"
	"net"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
)

// The facts that tell what a part's lines and disks took, measured before any server runs.
const (
	clientTripFact  = " client's round trip ms"
	nodeTripFact    = " nodes' round trip ms"
	syncedWriteFact = " synced write ms"
)

// lowerBoundMs is the formula of docs/guide/machines.md.
func (d delivery) lowerBoundMs(l *lab) float64 {
	return l.median(d.part+" "+d.load+clientTripFact) + l.median(d.part+nodeTripFact) + l.median(d.part+syncedWriteFact)
}

// measureDelays times the disk under dir, and the way of each delivery's clients.
func measureDelays(l *lab, dir string, list ...delivery) error {
	write, err := l.runBench(words("-target", "disk", "-dir", dir, "-d", l.duration, "-warmup", l.warmup))
	if err != nil {
		return err
	}
	l.fact(list[0].part+syncedWriteFact, write.Latency.P50/1000)
	for _, d := range list {
		err = errors.Join(err, l.measureRoundTrip(d.part+" "+d.load+clientTripFact, l.at(d.client), l.at(0)))
	}
	return err
}

func (l *lab) measureRoundTrip(fact string, from, to netHost) error {
	var listener net.Listener
	err := to.do(func() (err error) {
		listener, err = net.Listen("tcp", net.JoinHostPort(to.Address, "0"))
		return err
	})
	if err != nil {
		return err
	}
	defer listener.Close()
	go func() {
		if c, err := listener.Accept(); err == nil {
			defer c.Close()
			_, _ = io.Copy(c, c) // The other side sees a failure.
		}
	}()
	return from.do(func() error {
		c, err := net.DialTimeout("tcp", listener.Addr().String(), testkit.HangGuard)
		if err != nil {
			return err
		}
		defer c.Close()
		return l.timeRepeatedly(fact, func() error {
			_, sendErr := c.Write([]byte{0})
			_, err := c.Read([]byte{0})
			return errors.Join(sendErr, err)
		})
	})
}

// timeRepeatedly calls f for the length of a measurement, and keeps its median time as a fact.
func (l *lab) timeRepeatedly(fact string, f func() error) error {
	var took []float64
	for end := time.Now().Add(l.duration); len(took) == 0 || time.Now().Before(end); {
		begin := time.Now()
		if err := f(); err != nil {
			return err
		}
		took = append(took, 1000*time.Since(begin).Seconds())
	}
	l.fact(fact, result.Median(took))
	return nil
}
