package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// Every way of deleting leads out of a full disk, on one node and in a cluster.

// tenant uses a server, or a cluster, whose disk it fills.
type tenant struct {
	t    *testing.T
	addr string
	kept int // messages in the topic "fill", which is never deleted
}

// ask repeats a request while leaders change.
func (u *tenant) ask(method, target string, body []byte) (r testkit.Response) {
	u.t.Helper()
	testkit.Eventually(u.t, method+" "+target+" is answered", func() bool {
		var err error
		r, err = followFor(testkit.HangGuard, u.addr, method, target, body)
		return err == nil && (final(&r) || r.Status == 507 || r.Status == 500)
	})
	return r
}

func (u *tenant) must(method, target, body string) {
	u.t.Helper()
	if r := u.ask(method, target, []byte(body)); r.Status != 200 {
		u.t.Fatalf("%s %s: %s", method, target, &r)
	}
}

// write tells whether there was space.
func (u *tenant) write(target string, body []byte) bool {
	u.t.Helper()
	r := u.ask("POST", target, body)
	if r.Status != 200 && r.ErrorCode() != "disk_full" {
		u.t.Fatalf("%s: %s", target, &r)
	}
	return r.Status == 200
}

// keep adds a message that must survive.
func (u *tenant) keep() bool {
	ok := u.write(fmt.Sprintf("/broker/topics/fill/produce?partition=0&idempotency_key=%d", u.kept),
		counted(u.kept, keptBytes))
	if ok {
		u.kept++
	}
	return ok
}

const keptBytes = 20_000

// fill writes to numbered targets until the disk is full. Something stays alive in every segment, so none can simply be
// removed.
func (u *tenant) fill(target string) (count int) {
	// Space of earlier deletions may still come back.
	for body := counted(0, slabBytes); u.keep(); time.Sleep(1250 * time.Millisecond) {
		for u.write(fmt.Sprint(target, count), body) {
			count++
			u.keep()
		}
	}
	return count
}

func (u *tenant) fillTopic(name string) int {
	target := "/broker/topics/" + name + "/produce?partition=0&idempotency_key="
	testkit.Eventually(u.t, "the topic is there", func() bool { return u.write(target+"first", []byte("x")) })
	testkit.Eventually(u.t, "groups have something to commit", func() bool {
		return u.write("/broker/topics/read/produce-ndjson?partition=0", bytes.Repeat([]byte("{}\n"), 256))
	})
	return 1 + u.fill(target)
}

func (u *tenant) resumes(after string) {
	u.t.Helper()
	began := time.Now()
	testkit.Eventually(u.t, "writes go on after "+after, u.keep)
	u.t.Logf("writes went on %v after %s", time.Since(began).Round(100*time.Millisecond), after)
}

func (u *tenant) mustBeUnready(addr string) {
	u.t.Helper()
	testkit.Eventually(u.t, "/ready tells of the full disk", func() bool {
		r, err := follow(addr, "GET", "/ready", nil)
		if r.Status == 200 { // a slow server was still compacting
			u.write("/broker/topics/a/produce?partition=0", counted(0, slabBytes))
		}
		return err == nil && r.Status == 503 && bytes.Contains(r.Body, []byte("full"))
	})
	u.must("GET", "/health", "")
}

// commit has groups write about so many bytes of commits. Offsets rise, because a commit that changes nothing is not
// logged.
func (u *tenant) commit(leader func() string, size int) {
	const pipelined = 200
	name, offset := strings.Repeat("g", 200), 1
	testkit.Eventually(u.t, "the commits are taken", func() bool {
		c, err := testkit.Dial(leader())
		if err != nil {
			return false
		}
		defer c.Close()
		for ; offset*pipelined*len(name) <= size; offset++ {
			var requests []byte
			for i := range pipelined {
				requests = c.AppendRequest(requests, "POST", "/broker/commit",
					fmt.Appendf(nil, `{"topic":"read","group":"%s%d","partition":0,"offset":%d}`, name, i, offset))
			}
			if c.Send(requests) != nil {
				return false
			}
			for range pipelined {
				if r, err := c.Receive("POST"); err != nil || r.Status != 200 {
					return false
				}
			}
		}
		return true
	})
}

// everyWayOut goes on from a disk that the topic "a" has filled.
func (u *tenant) everyWayOut() {
	u.must("DELETE", "/broker/topics/a", "")
	u.resumes("deleting a topic")

	u.must("POST", "/broker/delete-before",
		fmt.Sprintf(`{"topic":"b","partition":0,"before_offset":%d}`, u.fillTopic("b")))
	u.resumes("delete-before")

	u.fillTopic("c")
	u.must("POST", "/broker/retention", `{"topic":"c","ttl_ms":1}`)
	u.resumes("setting ttl_ms")

	for i := range u.fill("/kv/ns/k") {
		u.must("DELETE", fmt.Sprint("/kv/ns/k", i), "")
	}
	u.resumes("deleting keys")
}

func (u *tenant) messages() (all [][]byte) {
	for i := range u.kept {
		all = append(all, counted(i, keptBytes))
	}
	return all
}

// takeTheRest is another program that fills the disk to its last block.
func takeTheRest(d *proc.Disk) {
	f, err := os.Create(filepath.Join(d.Mount, "rest"))
	if err != nil {
		return // there is none
	}
	defer f.Close()
	for block := make([]byte, 4096); err == nil; {
		_, err = f.Write(block)
	}
}

func TestWayOutOfAFullDisk(t *testing.T) {
	volume(t)
	t.Parallel()
	for _, k := range []struct {
		name, backend, loops string
		tools                []string
		make                 diskKind
	}{
		{"tmpfs", "auto", "4", nil, proc.NewMemoryDisk},
		{"ext4", "evio", "1", nil, proc.NewDisk},
		{"btrfs", "auto", "1", []string{"mkfs.btrfs"}, proc.NewBtrfsDisk},
	} {
		t.Run(k.name, func(t *testing.T) {
			t.Parallel()
			if err := proc.DiskTools(k.tools...); err != nil {
				t.Skip("no disk to fill here: ", err)
			}
			d, err := k.make(t.TempDir(), diskBytes)
			if err != nil {
				t.Skip("no such file system here: ", err)
			}
			t.Cleanup(func() {
				if err := d.Remove(); err != nil {
					t.Error(err)
				}
			})
			args := append([]string{"--loops", k.loops}, smallSegments...)
			s := proc.Run(t, proc.Options{Dir: filepath.Join(d.Mount, "data"), Backend: k.backend, Args: args})
			u := &tenant{t: t, addr: s.Addr}
			u.fillTopic("a")
			u.mustBeUnready(s.Addr)
			takeTheRest(d)
			u.commit(func() string { return s.Addr }, 4<<20) // more than the log of one loop has room for
			mustKill(t, s)
			s = s.Again(t)
			u.everyWayOut()
			mustKill(t, s)
			c := s.Again(t).Connect(t)
			for i, want := range u.messages() {
				mustFind(t, c, "fill", 0, uint64(i), want)
			}
		})
	}
}

// runOnDisks starts a node on a disk of each size, in MiB. The first one leads.
func runOnDisks(t *testing.T, sizes ...int64) (*group, *tenant) {
	volume(t)
	t.Parallel()
	g := newGroup(t, len(sizes), proc.Options{})
	for i, n := range g.nodes {
		n.options.Dir = filepath.Join(memoryDisk(t, sizes[i]<<20).Mount, "data")
	}
	g.start(g.nodes...)
	g.lead(g.nodes[0])
	return g, &tenant{t: t, addr: g.nodes[0].http}
}

func TestWayOutOfFullDisksEverywhere(t *testing.T) {
	g, u := runOnDisks(t, 80, 80, 80)
	u.fillTopic("a")
	u.commit(func() string { return g.leader().http }, 1<<20)
	for _, n := range g.nodes {
		mustKill(t, n.Server)
	}
	g.start(g.nodes...)
	u.everyWayOut()
	g.mustAllHold("fill", 0, u.messages())
}

// The leader has space, but a deletion needs a majority.
func TestWayOutOfFullFollowers(t *testing.T) {
	g, u := runOnDisks(t, 400, 80, 80)
	u.fillTopic("a")
	u.mustBeUnready(g.leader().http)
	u.must("DELETE", "/broker/topics/a", "")
	u.resumes("deleting a topic")
	g.mustAllHold("fill", 0, u.messages())
}

// The deletion lies behind entries that the follower has no room for.
func TestWayOutOfOneFullFollower(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			g, u := runOnDisks(t, 400, 400, 56)
			small := g.nodes[2]
			for range 100 {
				g.put("a", 0, counted(0, slabBytes))
				testkit.Eventually(u.t, "the majority takes a message", u.keep)
			}
			u.mustBeUnready(small.http)
			if strings.Contains(small.Log(), "discards") {
				t.Fatal("the log was discarded although the leader's does not fit")
			}
			if restart {
				mustKill(t, small.Server)
			}
			u.must("DELETE", "/broker/topics/a", "")
			began := time.Now()
			if restart { // it is offered files that do not fit beside its own
				testkit.Eventually(u.t, "the leader has given space back", func() bool {
					return strings.Contains(g.leader().Log(), "disk space reclaimed")
				})
				g.launch(small)
			}
			testkit.Eventually(u.t, "the follower is ready", func() bool {
				status, err := small.Ready()
				return err == nil && status == 200
			})
			t.Logf("ready %v after the deletion", time.Since(began).Round(100*time.Millisecond))
			// After a restart or a change of leader the files may fit without that.
			if strings.Contains(small.Log(), "discards") {
				testkit.Eventually(u.t, "the follower has what it discarded", func() bool {
					return strings.Contains(small.Log(), "log has been repaired")
				})
			}
			g.mustAllHold("fill", 0, u.messages())
		})
	}
}
