package main

import (
	"bytes"
	"cmp"
	_ "embed"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"ayder/bench/procfs"
	"ayder/bench/result"
)

// The clients, as they stand in tables. ayder-bench takes answers in bunches and so sends requests in bunches, which
// helps a server that groups commits. wrk handles them one by one, as most clients do.
const (
	benchClient = "ayder-bench"
	wrkClient   = "wrk"
)

// byWrk ends the name of a load that wrk sends.
const byWrk = ", wrk"

//go:embed wrk.lua
var wrkScript []byte

// measureWithWrk leaves the warm-up to ayder-bench, which also makes the topic, finds the leader and checks that
// answers say "synced". wrk only looks at the status.
func (l *lab) measureWithWrk(c cell) (*result.Result, error) {
	warmup := max(l.warmup, 100*time.Millisecond)
	warm, err := l.runBench(slices.Concat(l.target(c.server), c.args, []string{"-warmup", "0s", "-d", warmup.String()}))
	if err != nil {
		return nil, err
	}
	if warm.ErrorCount() > 0 {
		return nil, fmt.Errorf("warming up for wrk: %v", warm.Errors)
	}
	pids := []int{warm.Server.PID}
	for _, f := range warm.Followers {
		pids = append(pids, f.PID)
	}
	return l.runWrk("http://"+cmp.Or(warm.Leader, l.firstAddr(c.server)), warm.Connections, warm.MessageBytes, pids)
}

// runWrk measures the server at url, whose process is the first of pids. wrk takes whole seconds only.
func (l *lab) runWrk(url string, connections, size int, pids []int) (*result.Result, error) {
	script := filepath.Join(l.work, "wrk.lua")
	if err := os.WriteFile(script, wrkScript, 0o644); err != nil {
		return nil, err
	}
	watch, err := procfs.Begin(pids...)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(l.ctx, l.wrk, "-t", "1", "-c", strconv.Itoa(connections),
		"-d", fmt.Sprint(math.Ceil(l.duration.Seconds())), "-s", script, url, "--", strconv.Itoa(size))
	text, err := cmd.CombinedOutput()
	r := &result.Result{
		Engine: wrkClient, Workload: "produce", Connections: connections, Pipeline: 1, MessageBytes: size,
	}
	if err == nil {
		_, figures, _ := bytes.Cut(text, []byte("RESULT "))
		err = json.Unmarshal(figures, r)
	}
	if err != nil {
		return nil, fmt.Errorf("wrk: %w: %s", err, text)
	}
	if err := watch.End(r); err != nil {
		return nil, err
	}
	r.RequestsPerS = ratio(float64(r.Requests), r.ElapsedS)
	r.Messages, r.MessagesPerS = r.Requests, r.RequestsPerS
	user, system := cmd.ProcessState.UserTime().Seconds(), cmd.ProcessState.SystemTime().Seconds()
	r.ClientCPU = result.CPU{UserS: user, SystemS: system, PerMillionS: ratio(user+system, float64(r.Requests)) * 1e6}
	return r, nil
}
