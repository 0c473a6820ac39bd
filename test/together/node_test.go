package together

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/internal/health"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// node is a member with its machine and its backups.
type node struct {
	*cluster.Node
	machine     *servertest.Server
	kafkaAddr   string
	every       time.Duration // --backup-every
	earlierRuns testkit.Output

	logID     string // of the log that its backups belong to; empty until that is known
	copies    string // the directory of ayder backup
	place     *place
	promised  uint64     // the highest index with which its continuous backup has said that it is healthy
	landmarks []landmark // oldest first
}

// ending is a way to end a node.
type ending string

const (
	stop     ending = "stop"
	kill     ending = "kill"
	powerCut ending = "power cut"
)

func (tr *trial) newNode(member *cluster.Node) *node {
	kafkaAddr, err := testkit.FreeAddr()
	testkit.Must(tr.t, err)
	n := &node{Node: member, machine: tr.cluster.Machine(member), kafkaAddr: kafkaAddr}
	n.every = pick(tr.random, 2*time.Second, 5*time.Second)
	own := []string{
		"--backup-every=" + n.every.String(), "--backup-keep=" + tr.keep.String(),
		"--backup-reread=" + tr.reread().String(),
		"--compress-after=" + pick(tr.random, "1s", "5s", "off"), "--memory-limit=" + pick(tr.random, "192MiB", "4GiB"),
	}
	if testkit.LoopsFlag() == nil {
		own = append(own, "--loops="+pick(tr.random, "1", "2", "3"))
	}
	n.Options.Args = slices.Concat(commonFlags, own, []string{
		"--backup-to", servertest.BackupDir, "--kafka-listen", kafkaAddr, "--kafka-join-delay=0",
	})
	tr.event("%s is at %s, and has %v", n.ID, n.Addr(), own)
	tr.giveNewBackups(n)
	return n
}

// giveNewBackups takes effect at the node's next start.
func (tr *trial) giveNewBackups(n *node) {
	n.logID = ""
	n.copies = tr.tempDir()
	n.promised = 0
	n.landmarks = nil
	n.place = &place{
		random: testkit.Random(tr.t), counts: tr.counts, objects: map[string]object{},
		ignoresOnce: tr.sloppy && tr.random.IntN(3) > 0,
	}
	n.machine.SetBackupStore(n.place.open)
	tr.event("%s has a new place; it ignores conditional writes: %v", n.ID, n.place.ignoresOnce)
}

// start starts a node unless it runs, and does not wait. Only a full disk may keep it from starting.
func (tr *trial) start(n *node) {
	if err := tr.launch(n); err != nil && !strings.Contains(err.Error(), "no space") {
		tr.fatalf("%v", err)
	}
}

func (tr *trial) launch(n *node) error {
	if n.Running() {
		return nil
	}
	_, _ = io.WriteString(&n.earlierRuns, n.machine.Log()) // it cannot fail
	tr.event("%s starts", n.ID)
	return tr.cluster.Launch(n.Node)
}

func (tr *trial) anyEnding() ending { return pick(tr.random, kill, powerCut, powerCut, stop) }

func (tr *trial) end(n *node, how ending) {
	if !n.Running() {
		return
	}
	tr.notePromise(n)
	tr.event("%s: %s", n.ID, how)
	tr.counts.add("nodes ended: "+string(how), 1)
	switch how {
	case kill:
		tr.must("the kill of "+n.ID, n.machine.Kill())
	case powerCut:
		tr.must("the power cut of "+n.ID, n.machine.PowerCut())
	case stop:
		err := n.machine.Stop()
		if n.Running() {
			tr.fatalf("%s does not stop: %v", n.ID, err)
		}
		if err != nil { // it may not have been able to finish its backup in time
			tr.event("%s has stopped with an error: %v", n.ID, err)
		}
	}
}

func (tr *trial) hasMajority() bool {
	voters := len(tr.cluster.Nodes[0].Members)
	running := 0
	for _, n := range tr.nodes {
		if n != tr.standby && n.Running() {
			running++
		}
	}
	return running > voters/2
}

// call makes one request that must succeed, and decodes the answer into v unless that is nil.
func (n *node) call(method, target, body string, v any) error {
	c, err := testkit.Dial(n.Addr())
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Call(method, target, []byte(body), v)
}

// metrics reads the values of metrics without labels, all from one response.
func (n *node) metrics(names ...string) (values []float64, err error) {
	r, err := testkit.Ask(n.Addr(), "GET", "/metrics", nil)
	if err := testkit.Succeeded(r, err); err != nil {
		return nil, err
	}
	for _, name := range names {
		_, rest, _ := strings.Cut(string(r.Body), "\n"+name+" ")
		text, _, _ := strings.Cut(rest, "\n")
		value, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return nil, fmt.Errorf("metric %s: %w", name, err)
		}
		values = append(values, value)
	}
	return values, nil
}

// problem returns the node's problem of a kind as an error.
func (n *node) problem(kind health.Kind) error {
	var list health.List
	if err := n.call("GET", "/admin/problems?local=1", "", &list); err != nil {
		return err
	}
	for _, p := range list.Problems {
		if p.Kind == kind && (p.Node == n.ID || len(n.Members) == 0) {
			return errors.New(p.Reason)
		}
	}
	return nil
}

// Contents implements backup.Source.
func (n *node) Contents(context.Context) (*aof.Contents, error) {
	c := &aof.Contents{}
	return c, n.call("GET", "/admin/backup", "", c)
}

// Read implements backup.Source.
func (n *node) Read(_ context.Context, p *aof.Piece, b []byte, off int64) (int, error) {
	target := fmt.Sprintf("/admin/backup/%s@%s?offset=%d&max_bytes=%d", p.Name, p.ID, off, len(b))
	r, err := testkit.Ask(n.Addr(), "GET", target, nil)
	if r.Status == http.StatusNotFound || r.Status == http.StatusGone {
		return 0, backup.ErrGone
	}
	if err := testkit.Succeeded(r, err); err != nil {
		return 0, err
	}
	return copy(b, r.Body), nil
}

// contents waits until the node has an index, and lists its log.
func (tr *trial) contents(n *node, index uint64) (c *aof.Contents) {
	tr.await(n.ID+" does not catch up", func() (err error) {
		if c, err = n.Contents(tr.ctx); err == nil && c.Index < index {
			err = fmt.Errorf("it has index %d of %d", c.Index, index)
		}
		return err
	})
	return c
}
