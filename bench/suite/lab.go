package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/bench/peers"
	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// lab is where measurements are made: it starts servers in fresh directories, runs
// ayder-bench as a process of its own (so that its processor time is its own), and
// keeps every result.
type lab struct {
	settings
	ctx     context.Context
	log     io.Writer
	work    string // data directories; removed at the end
	starts  int    // numbers them
	servers map[string]*peers.Process
	groups  map[string]*group // clusters
	dirs    map[string]string // where each server has its data
	s3      string            // the endpoint of MinIO, while a part runs it
	zones   *zones            // while a part has its clusters there
	runs    []sample
	facts   result.Facts
	printed map[string]string // the tables of the tools, by part

	repeated time.Duration // what this part has spent on repeating disturbed measurements
}

// sample is one measurement, as it is kept in run.json.
type sample struct {
	Part   string         `json:"part"`
	Server string         `json:"server"`
	Load   string         `json:"load"`
	Round  int            `json:"round"`
	Result *result.Result `json:"result"`
}

// newLab prepares the output directory.
func newLab(ctx context.Context, s settings, log io.Writer) (*lab, error) {
	if err := os.MkdirAll(s.out, 0o755); err != nil {
		return nil, err
	}
	out, err := filepath.Abs(s.out)
	if err != nil {
		return nil, err
	}
	s.out = out
	work, err := os.MkdirTemp(s.out, "data-")
	if err != nil {
		return nil, err
	}
	return &lab{
		settings: s, ctx: ctx, log: log, work: work, servers: map[string]*peers.Process{}, groups: map[string]*group{},
		dirs: map[string]string{}, facts: result.Facts{}, printed: map[string]string{},
	}, nil
}

// close removes the data.
func (l *lab) close() {
	if err := os.RemoveAll(l.work); err != nil {
		fmt.Fprintln(l.log, "suite: cannot remove data:", err)
	}
}

// runPart runs one part, ends its servers and removes their data.
func (l *lab) runPart(p part) error {
	fmt.Fprintf(l.log, "== %s\n", p.name)
	err := errors.Join(p.run(l), l.stopAll())
	for _, dir := range l.dirs {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}

func (l *lab) stopAll() (err error) {
	for name := range l.servers {
		err = errors.Join(err, l.stop(name))
	}
	for name := range l.groups {
		err = errors.Join(err, l.stop(name))
	}
	return err
}

// Names of the servers, as they stand in tables.
const (
	uring   = "ayder uring"
	polling = "ayder busy poll"
	evio    = "ayder evio"
	redis   = "redis"
	nats    = "nats"
	kafka   = "kafka"
	floor   = "floor"
	disk    = "disk"
)

// wanted leaves out the servers that the page does not show, unless -extras asks for them.
func (l *lab) wanted(servers []string) []string {
	return slices.DeleteFunc(slices.Clone(servers), func(name string) bool {
		return l.brief && (name == evio || name == polling || name == threeTLS)
	})
}

// start runs the named servers in new directories. Peers that are not installed are
// left out.
func (l *lab) start(names ...string) error {
	for _, name := range names {
		l.starts++
		dir := filepath.Join(l.work, strconv.Itoa(l.starts))
		if err := os.Mkdir(dir, 0o755); err != nil {
			return err
		}
		if err := l.startIn(name, dir); err != nil {
			return err
		}
	}
	return nil
}

// startIn runs one server on a directory that may already hold its data.
func (l *lab) startIn(name, dir string) error {
	l.dirs[name] = dir
	if isCluster, err := l.startGroup(name, dir); isCluster {
		return err
	}
	addr, err := testkit.FreeAddr()
	if err != nil {
		return err
	}
	spec, err := l.spec(name, addr, dir)
	if err != nil || spec.Argv == nil {
		return err
	}
	p, err := peers.Start(l.ctx, spec, l.out)
	if err != nil {
		return err
	}
	l.servers[name] = p
	return nil
}

// spec describes a server; it has no Argv if the program is not there.
func (l *lab) spec(name, addr, dir string) (peers.Spec, error) {
	switch {
	case name == uring:
		return peers.Ayder("ayder-uring", l.ayder, addr, dir, "--backend", "uring"), nil
	case name == polling:
		return peers.Ayder(fileName(name), l.ayder, addr, dir, "--backend", "uring", "--busy-poll", "1ms"), nil
	case name == backedUp:
		s := peers.Ayder(fileName(name), l.ayder, addr, dir, "--backend", "uring", "--backup-every", "1s",
			"--backup-to", bucketOf(dir))
		s.Env = proc.S3Env(l.s3)
		return s, nil
	case name == evio:
		return peers.Ayder("ayder-evio", l.ayder, addr, dir, "--backend", "evio"), nil
	case l.build(name) != "":
		s := peers.Ayder(fileName(name), l.build(name), addr, dir, l.nodeFlags...)
		s.Env = buildEnv
		return s, nil
	case name == redis && l.redis != "":
		return peers.Redis(l.redis, addr, dir)
	case name == nats && l.nats != "":
		return peers.NATS(l.nats, addr, dir)
	case name == nats+unsynced && l.nats != "":
		return peers.UnsyncedNATS(l.nats, addr, dir)
	case name == floor && l.floor != "":
		return peers.Floor(l.floor, addr, dir, l.floorMiB)
	}
	fmt.Fprintf(l.log, "%s is not here and is left out\n", name)
	return peers.Spec{}, nil
}

// fileName is a server's name as part of a file's.
func fileName(server string) string {
	return strings.NewReplacer(" ", "-", "×", "", ",", "").Replace(server)
}

// withFresh runs a server on new data for as long as use takes. If it is not installed, nothing happens.
func (l *lab) withFresh(server string, use func() error) error {
	err := l.start(server)
	if err == nil && l.isRunning(server) {
		err = errors.Join(use(), l.stop(server))
	}
	return errors.Join(err, os.RemoveAll(l.dirs[server]))
}

// withKept runs a server for as long as use takes, on data that fill has written in round 0.
func (l *lab) withKept(server string, round int, fill, use func() error) error {
	if round == 0 {
		if err := l.start(server); err != nil {
			return err
		}
		if err := errors.Join(fill(), l.stop(server)); err != nil {
			return err
		}
	}
	if err := l.startIn(server, l.dirs[server]); err != nil {
		return err
	}
	return errors.Join(l.awaitIdleFiles(l.dirs[server]), use(), l.stop(server))
}

// firstAddr is the address of a server, or of a cluster's first node.
func (l *lab) firstAddr(server string) string {
	if g := l.groups[server]; g != nil {
		return g.processes()[0].Addr
	}
	return l.servers[server].Addr
}

// leaderOf is a single server, or the node that leads a cluster of Ayder.
func (l *lab) leaderOf(server string) (*peers.Process, error) {
	g := l.groups[server]
	if g == nil {
		return l.servers[server], nil
	}
	leader, _, err := g.leader(l.ctx)
	if err != nil {
		return nil, err
	}
	return process(leader), nil
}

// dataDirs hold all data of a server that runs.
func (l *lab) dataDirs(server string) []string {
	if l.zones != nil {
		return l.groups[server].disks
	}
	return []string{l.dirs[server]}
}

func (l *lab) isRunning(name string) bool { return l.servers[name] != nil || l.groups[name] != nil }

// stop ends one server, or all nodes of a cluster.
func (l *lab) stop(name string) error {
	if g := l.groups[name]; g != nil {
		delete(l.groups, name)
		return g.stop()
	}
	p := l.servers[name]
	delete(l.servers, name)
	return p.Stop()
}

// cell is one figure to measure: a server under a load. Args are ayder-bench's,
// without address and duration.
type cell struct {
	server string
	load   string
	args   []string
}

// newCell takes the arguments as they would be typed.
func newCell(server, load, args string) cell { return cell{server, load, strings.Fields(args)} }

// interleave measures every cell once, then every cell again, and so on: what disturbs
// the machine for a while then disturbs all of them.
func (l *lab) interleave(partName string, cells []cell) error {
	for round := range l.rounds {
		for _, c := range cells {
			if c.server != disk && !l.isRunning(c.server) {
				continue
			}
			if err := l.measureAndRecord(partName, c, round); err != nil {
				return err
			}
		}
	}
	return nil
}

// measureAndRecord measures one cell and keeps the result.
func (l *lab) measureAndRecord(partName string, c cell, round int) error {
	return l.measureAfter(func() error { return nil }, partName, c, round)
}

// measureAfter calls prepare before each attempt, so that a repeat begins as the first attempt did.
func (l *lab) measureAfter(prepare func() error, partName string, c cell, round int) error {
	r, err := l.undisturbed(partName, func() (*result.Result, error) {
		if err := prepare(); err != nil {
			return nil, err
		}
		r, err := l.measure(c)
		time.Sleep(l.pause)
		return r, errors.Join(err, l.syncIfUnsynced(c.server))
	})
	if err != nil {
		return fmt.Errorf("%s, %s: %w", c.server, c.load, err)
	}
	l.addSample(partName, c, round, r)
	return nil
}

func (l *lab) syncIfUnsynced(server string) error {
	if strings.HasSuffix(server, unsynced) {
		return l.writeDirtyPages()
	}
	return nil
}

func (l *lab) addSample(partName string, c cell, round int, r *result.Result) {
	l.runs = append(l.runs, sample{partName, c.server, c.load, round, r})
	fmt.Fprintf(l.log, "round %d  %-14s %-18s %9.0f/s  p50 %s  p99 %s  errors %d  steal %.1f %%\n",
		round+1, c.server, c.load, r.RequestsPerS,
		result.FormatMicros(r.Latency.P50), result.FormatMicros(r.Latency.P99), r.ErrorCount(), r.StolenPercent)
}

// measure runs the cell's client once.
func (l *lab) measure(c cell) (*result.Result, error) {
	if strings.HasSuffix(c.load, byWrk) {
		return l.measureWithWrk(c)
	}
	args := append(l.target(c.server), "-d", l.duration.String(), "-warmup", l.warmup.String())
	args = append(args, c.args...)
	return l.runBench(args)
}

// target points ayder-bench at a server.
func (l *lab) target(server string) []string {
	if server == disk {
		return []string{"-target", "disk", "-dir", l.work}
	}
	var args []string
	if g := l.groups[server]; g != nil {
		args = g.target()
	} else {
		p := l.servers[server]
		args = []string{"-addr", p.Addr, "-pid", strconv.Itoa(p.Pid())}
	}
	switch product, _, _ := strings.Cut(server, " "); product {
	case redis, nats, kafka, floor:
		args = append(args, "-target", product)
	}
	return args
}

// runBench runs ayder-bench and reads its JSON. Failed requests are no error here:
// the report shows them.
func (l *lab) runBench(args []string) (*result.Result, error) {
	return l.runLoadGenerator(l.bench, append(args, "-json", "-", "-allow-errors"))
}

func (l *lab) runLoadGenerator(program string, args []string) (*result.Result, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(l.ctx, program, args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("%s %q: %w: %s", filepath.Base(program), args, err, stderr.Bytes())
	}
	var r result.Result
	if err := json.Unmarshal(stdout.Bytes(), &r); err != nil {
		return nil, fmt.Errorf("%s %q: %w", filepath.Base(program), args, err)
	}
	return &r, nil
}
