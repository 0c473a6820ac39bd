package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"ayder/bench/peers"
	"ayder/bench/procfs"
	"ayder/test/testkit"
)

const busyPartitions = 32

// dispatch measures the server's processor time for a job in each mode, by turns.
func dispatch(c *config) (err error) {
	dir := filepath.Join(c.dir, "data")
	addr, err := testkit.FreeAddr()
	if err = errors.Join(err, os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	p, err := peers.Start(context.Background(), peers.Ayder("ayder", c.ayder, addr, dir, c.flags...), c.dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Kill()) }()
	if err := fillPartitions(addr, c.jobs); err != nil {
		return err
	}
	modes := []string{"batched", "priority", "fair"}
	micros := make([][]float64, len(modes))
	for round := range c.rounds {
		for i, mode := range modes {
			before, errBefore := procfs.RunTime(p.Pid())
			err := dispatching(addr, mode).round(c, fmt.Sprint(mode, round))
			after, errAfter := procfs.RunTime(p.Pid())
			if err = errors.Join(errBefore, err, errAfter); err != nil {
				return fmt.Errorf("%s: %w", mode, err)
			}
			micros[i] = append(micros[i], (after-before).Seconds()*1e6/float64(c.jobs))
		}
	}
	fmt.Fprintf(c.out, "| %d partitions | median µs of CPU for a job | ÷ batched |\n|---|--:|--:|\n", busyPartitions)
	for i, mode := range modes {
		c.facts.Add(mode, micros[i]...)
		median := quantile(micros[i], 0.5)
		fmt.Fprintf(c.out, "| %s | %.1f | %.2f |\n", mode, median, median/quantile(micros[0], 0.5))
	}
	return nil
}

func fillPartitions(addr string, jobs int) error {
	w, err := dial(addr)
	if err != nil {
		return err
	}
	defer w.Close()
	w.post("/broker/topics", "", fmt.Sprintf(`{"name":"jobs","partitions":%d}`, busyPartitions))
	for i := 0; i*64 < jobs; i++ {
		w.post("/broker/topics/jobs/produce-ndjson", fmt.Sprint("?partition=", i%busyPartitions),
			strings.Repeat(payload+"\n", min(jobs-i*64, 64)))
	}
	return w.Err
}

func dispatching(addr, mode string) *contender {
	prepare := func(w *wire, group string) error {
		w.call("PUT ", "/broker/queues/jobs/"+group+"-combined", "", `{"dispatch":"`+mode+`"}`)
		return w.Err
	}
	return &contender{addr: addr, prepare: prepare, connect: takeAndAck}
}
