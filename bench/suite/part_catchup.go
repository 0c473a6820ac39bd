package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit/cluster"
)

const (
	mebibyte      = 1 << 20
	lineBytes     = 1 << 10
	batchLines    = 256
	catchupMax    = 15 * time.Minute
	catchupSample = 20 * time.Millisecond
	reclaimMax    = 30 * time.Second // then the follower is started although the leader has kept everything

	// firstMessage is the archive's, in which a bit is flipped.
	firstMessage = "the first message of the archive"
)

const catchupAbout = "An archive of 1 KiB messages lies beside a busy topic with a size limit. A follower is " +
	"killed, misses writes to the busy topic, and starts when the leader has reclaimed some of them. Then it is " +
	"stopped, a bit flips in its oldest segment, and it starts; it is repaired when it has the message on its disk " +
	"again and serves it. Both end when it is ready and has applied everything. Bytes sent are those that reach " +
	"its network namespace. Extra disk is the most that its directory has grown, and memory its peak resident size."

var (
	catchupStores = []string{"tenth", "full"}
	catchupCosts  = []string{"sent MiB", "extra disk MiB", "memory MiB", "seconds"}
	archiveLine   = `"` + strings.Repeat("a", lineBytes-2) + `"`
	busyLine      = `"` + strings.Repeat("b", lineBytes-2) + `"`
)

// catchup is a cluster with a store of one size.
type catchup struct {
	*lab
	a        *netnsCluster
	store    string // one of catchupStores
	follower *cluster.Node
}

func runCatchup(l *lab) error {
	for i, size := range []int{l.storeMiB / 10, l.storeMiB} {
		err := l.withNetnsCluster("catchup", func(a *netnsCluster) error {
			c := &catchup{lab: l, a: a, store: catchupStores[i]}
			for _, step := range []func() error{func() error { return c.prepare(size) }, c.gap, c.bit} {
				if err := step(); err != nil {
					return fmt.Errorf("store of %d MiB: %w", size, err)
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *catchup) keep(name string, value float64) {
	c.fact("catchup: "+c.store+" "+name, value)
	fmt.Fprintf(c.log, "%s store: %s: %.1f\n", c.store, name, value)
}

func (c *catchup) prepare(storeMiB int) error {
	c.keep("store MiB", float64(storeMiB))
	err := errors.Join(c.createTopic(c.a, "archive", 0), c.createTopic(c.a, "busy", mebibyte))
	if err == nil {
		_, err = c.a.NewClient(0).Produce(c.ctx, "archive", 0, []byte(firstMessage))
	}
	if err != nil {
		return err
	}
	return c.write("archive", archiveLine, storeMiB)
}

func (c *catchup) write(topic, line string, mib int) error {
	client, batch := c.a.client(), bytes.Repeat([]byte(line+"\n"), batchLines)
	defer client.Close()
	for range mib * mebibyte / (batchLines * lineBytes) {
		if err := c.post(client, "/broker/topics/"+topic+"/produce-ndjson?partition=0", batch); err != nil {
			return err
		}
	}
	return nil
}

// chooseFollower waits until the follower has everything and its files are at rest, and returns the leader.
func (c *catchup) chooseFollower() (*cluster.Node, error) {
	leader, status, err := c.a.leader(c.ctx)
	if err != nil {
		return nil, err
	}
	c.follower = c.a.Others(leader)[1]
	err = c.a.awaitCaughtUp(c.ctx, c.follower, status.Commit)
	return leader, errors.Join(err, c.awaitIdleFiles(c.follower.Options.Dir))
}

func (c *catchup) gap() error {
	leader, err := c.chooseFollower()
	if err != nil {
		return err
	}
	began := time.Now()
	if err := errors.Join(c.follower.Server.Kill(), c.write("busy", busyLine, c.gapMiB)); err != nil {
		return err
	}
	// The leader's files tell what it has reclaimed. It has finished when a second brings nothing more.
	before := -1
	reclaimed := 0
	end := time.Now().Add(reclaimMax)
	for reclaimed != before || (reclaimed <= 0 && time.Now().Before(end)) {
		time.Sleep(time.Second)
		if err := c.post(c.a.client(), "/admin/sealed/gc", []byte("{}")); err != nil {
			return err
		}
		before, reclaimed = reclaimed, c.gapMiB*mebibyte-lineBytes*countSince(leader.Options.Dir, busyLine, began)
	}
	c.keep("gap MiB", float64(c.gapMiB))
	c.keep("gap reclaimed MiB", float64(max(reclaimed, 0))/mebibyte)
	return c.measureRejoin("gap", func() bool { return true })
}

// segments are those of a data directory, from the oldest.
func segments(dir string) []string {
	names, _ := filepath.Glob(filepath.Join(dir, "*.aof")) // the pattern is sound
	return names
}

// countSince counts a text in the segments that have changed since a time. One that has just been removed has none.
func countSince(dir, text string, since time.Time) (count int) {
	for _, name := range segments(dir) {
		if info, err := os.Stat(name); err == nil && !info.ModTime().Before(since) {
			count += strings.Count(contents(name), text)
		}
	}
	return count
}

// findFirst returns a directory's oldest segment and where it has firstMessage, or -1.
func findFirst(dir string) (name string, at int) {
	all := segments(dir)
	if len(all) == 0 {
		return "", -1
	}
	f, err := os.Open(all[0])
	if err != nil {
		return "", -1
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, mebibyte)) // what cannot be read is not found
	return all[0], bytes.Index(head, []byte(firstMessage))
}

func (c *catchup) bit() error {
	if _, err := c.chooseFollower(); err != nil {
		return err
	}
	if err := c.follower.Server.Stop(); err != nil {
		return err
	}
	dir := c.follower.Options.Dir
	name, at := findFirst(dir)
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte{firstMessage[0] ^ 1}, int64(at))
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("flip a bit: %w", err)
	}
	return c.measureRejoin("bit", func() bool {
		r, err := c.a.Ask(c.follower, "GET", "/broker/consume/archive/bench/0?offset=0&limit=1", nil)
		_, at := findFirst(dir)
		return err == nil && bytes.Contains(r.Body, []byte(firstMessage)) && at >= 0
	})
}

// measureRejoin starts the follower, and records what it costs until it is whole and has caught up.
func (c *catchup) measureRejoin(fault string, whole func() bool) error {
	n, index := c.follower, slices.Index(c.a.Nodes, c.follower)
	last, err := c.a.awaitApplied(c.ctx)
	received, countErr := c.a.network.Received(index)
	diskBefore, began := diskUsed(n.Options.Dir), time.Now()
	if err := errors.Join(err, countErr, c.a.Launch(n)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.ctx, catchupMax)
	defer cancel()
	back := make(chan time.Duration, 1)
	go func() { // beside the sampling, because a node that is starting keeps a request waiting
		defer cancel()
		for ; ctx.Err() == nil && n.Running(); time.Sleep(catchupSample) {
			if whole() && c.a.isCaughtUp(n, last) {
				back <- time.Since(began)
				return
			}
		}
	}()
	disk, memory := diskBefore, int64(0)
	for over := false; !over; time.Sleep(catchupSample) {
		over = ctx.Err() != nil
		_, peak, _ := procfs.Memory(process(n).Pid()) // a node that starts itself over begins a new peak
		disk, memory = max(disk, diskUsed(n.Options.Dir)), max(memory, peak)
	}
	sent, err := c.a.network.Received(index)
	if err != nil || len(back) == 0 {
		return errors.Join(err, fmt.Errorf("%s: %s has not come back: %s", fault, n.ID, n.Server.Log()))
	}
	for i, cost := range []int64{sent - received, disk - diskBefore, memory} {
		c.keep(fault+" "+catchupCosts[i], float64(cost)/mebibyte)
	}
	c.keep(fault+" seconds", (<-back).Seconds())
	return nil
}

// diskUsed adds up the blocks of the files below dir, each once however many names it has.
func diskUsed(dir string) (bytes int64) {
	seen := map[uint64]bool{}
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, _ error) error { // files come and go
		var st syscall.Stat_t
		if syscall.Lstat(filepath.Join(dir, name), &st) == nil && !seen[st.Ino] {
			seen[st.Ino], bytes = true, bytes+st.Blocks*512
		}
		return nil
	})
	return bytes
}

func reportCatchup(l *lab, b *strings.Builder) {
	var rows [][]string
	for _, store := range catchupStores {
		fact := func(name string) string { return l.figure("catchup: " + store + " " + name) }
		for _, fault := range []string{"gap", "bit"} {
			row := []string{fact("store MiB"), "one bit"}
			if fault == "gap" {
				row[1] = fmt.Sprintf("missed %s MiB, %s reclaimed", fact("gap MiB"), fact("gap reclaimed MiB"))
			}
			for _, cost := range catchupCosts {
				row = append(row, fact(fault+" "+cost))
			}
			rows = append(rows, row)
		}
	}
	table(b, append([]string{"store, MiB", "fault"}, catchupCosts...), rows)
}

// figure shows a fact that may be zero.
func (l *lab) figure(name string) string {
	if v := l.median(name); v != 0 || len(l.facts[name]) == 0 {
		return number(v)
	}
	return "0"
}
