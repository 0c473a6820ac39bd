package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/bitrot"
)

// Liveness: a majority that is connected accepts writes, whoever else is gone. The faults here are those from which
// entries alone do not bring a node back. They are made so that any majority has a good copy of every frame, and so
// writes are always owed.

// damage is what has been done to the nodes' files. It belongs to the track of the processes.
type damage struct {
	rot   bitrot.Rot
	flips []flip
}

type flip struct {
	*bitrot.Flip
	node int
}

// loseMinority ends all faults, takes a minority away, and may restart others. The minority stays away until they have
// written.
func (n *nemesis) loseMinority(random *rand.Rand) error {
	n.whole.Lock()
	defer n.whole.Unlock()
	c := n.cluster
	order := random.Perm(len(c.nodes))
	if leader := c.leader(); leader >= 0 && random.IntN(2) == 0 {
		order = append([]int{leader}, without(order, leader)...)
	}
	gone := order[:(len(order)-1)/2]
	ended := order[:min(len(gone)+random.IntN(2*len(order)), len(order))]
	n.note(step{kind: faultLose}, fmt.Sprintf("%s, restarting %s,", list(gone), list(ended[len(gone):])))
	if err := errors.Join(n.killSome(ended), n.heal(gone...)); err != nil {
		return err
	}
	for range 2 { // a node may give up after the first write, when it finds its damage
		if err := n.mustWrite(); err != nil {
			return err
		}
		time.Sleep(quietMin)
	}
	return n.heal()
}

func list(nodes []int) string {
	var all []string
	for _, node := range nodes {
		all = append(all, name(node))
	}
	return "[" + strings.Join(all, " ") + "]"
}

func (n *nemesis) killSome(nodes []int) (err error) {
	for _, node := range nodes {
		err = errors.Join(err, n.cluster.kill(node))
	}
	return err
}

// write makes one attempt at each node to write to the ballast.
func (n *nemesis) write(body []byte) bool {
	client := n.cluster.NewClient(0)
	return slices.ContainsFunc(n.cluster.nodes, func(*node) bool {
		return testkit.Succeeded(client.Try("POST", "/broker/topics/"+ballast+"/produce?partition=0", body)) == nil
	})
}

// mustWrite waits for a write to succeed.
func (n *nemesis) mustWrite() error {
	if n.await(func() bool { return n.write([]byte("x")) }) {
		return nil
	}
	var states strings.Builder
	for i := range n.cluster.nodes {
		_ = n.cluster.with(i, requestWait, func(c *testkit.Client) error { // a node that is gone says nothing
			r, err := c.Get("/ready")
			fmt.Fprintf(&states, "\n%s: %s", name(i), &r)
			return err
		})
	}
	return fmt.Errorf("NOT live: no write and no progress for %v%s", n.patience, &states)
}

// awaitRepair waits until the nodes have got rid of their damage.
func (n *nemesis) awaitRepair() error {
	if n.await(n.isRepaired) {
		return nil
	}
	f := n.damage.flips[0]
	return fmt.Errorf("%s does not mend %v", name(f.node), f.Flip)
}

func (n *nemesis) isRepaired() bool {
	n.damage.flips = slices.DeleteFunc(n.damage.flips, func(f flip) bool { return f.Mended(bitrot.OS) })
	return len(n.damage.flips) == 0
}

// await waits for a condition as long as some node's directory grows beyond any size that it had meanwhile. So a slow
// copy is waited for, and one that begins again and again is not.
func (n *nemesis) await(ok func() bool) bool {
	most := make([]int64, len(n.cluster.nodes))
	for grown := true; grown; {
		grown = false
		for i := range most {
			most[i] = max(most[i], n.bytes(i))
		}
		if testkit.Within(n.patience, ok) {
			return true
		}
		for i := range most {
			grown = grown || n.bytes(i) > most[i]
		}
	}
	return false
}

func (n *nemesis) dir(node int) string { return n.cluster.nodes[node].Options.Dir }

// bytes is the size of a node's files, as far as they can be seen while it runs.
func (n *nemesis) bytes(node int) (total int64) {
	_ = filepath.Walk(n.dir(node), func(_ string, info os.FileInfo, err error) error {
		if err == nil {
			total += info.Size()
		}
		return nil
	})
	return total
}

// writeBallast fills some segments, if the cluster accepts writes.
func (n *nemesis) writeBallast() {
	body, count := make([]byte, ballastBytes), 0
	testkit.Within(ballastWait, func() bool {
		for count < ballastMessages && n.write(body) {
			count++
		}
		return count == ballastMessages
	})
}

// outrun kills a node, and has the others reclaim what it needs next.
func (n *nemesis) outrun(node int) error {
	if err := n.cluster.kill(node); err != nil {
		return err
	}
	n.writeBallast()
	time.Sleep(reclaimWait)
	return nil
}

// appliedOnAll is an index that all nodes have applied: 0 if one does not say.
func (n *nemesis) appliedOnAll() uint64 {
	applied := make([]uint64, len(n.cluster.nodes))
	_ = n.cluster.each(func(node int) error {
		s, err := n.cluster.Status(n.cluster.Nodes[node])
		applied[node] = s.Applied
		return err
	})
	return slices.Min(applied)
}

// rotOld kills a node and some others, and flips a bit in an old segment of each.
func (n *nemesis) rotOld(node int, random *rand.Rand) (text string, err error) {
	n.writeBallast() // so that there are old segments
	upTo, some := n.appliedOnAll(), []int{node}
	for _, other := range without(random.Perm(len(n.cluster.nodes)), node) {
		if random.IntN(2) == 0 {
			some = append(some, other)
		}
	}
	if err := n.killSome(some); err != nil {
		return "", err
	}
	return n.flip(some, bitrot.Old, upTo, random)
}

// rotTail kills a node, and flips a bit in its tail. The node will lose its newest entries, so first the others must
// have written a later one: then any majority has a node whose log is at least as up to date.
func (n *nemesis) rotTail(node int, random *rand.Rand) (text string, err error) {
	upTo := n.appliedOnAll()
	if err := errors.Join(n.awaitRepair(), n.cluster.kill(node)); err != nil {
		return "", err
	}
	if err := n.mustWrite(); err != nil {
		return "", err
	}
	return n.flip([]int{node}, bitrot.Tail, upTo, random)
}

func (n *nemesis) flip(nodes []int, part bitrot.Part, upTo uint64, random *rand.Rand) (text string, err error) {
	text = list(nodes)
	for _, node := range nodes {
		f, err := n.damage.rot.Flip(bitrot.OS, n.dir(node), part, upTo, random)
		if err != nil {
			return text, err
		}
		if f != nil {
			n.damage.flips = append(n.damage.flips, flip{f, node})
			text += fmt.Sprintf(", %s at %v", name(node), f)
		}
	}
	return text, nil
}

// wipe takes a node's directory away, once the others can do without it, and removes the node from the cluster.
func (n *nemesis) wipe(node int) error {
	c := n.cluster
	if err := errors.Join(n.awaitRepair(), c.kill(node)); err != nil {
		return err
	}
	c.Nodes[node].Bootstrap = false
	if err := os.RemoveAll(n.dir(node)); err != nil {
		return err
	}
	return c.postWithRetries("/ha/membership/remove", fmt.Sprintf(`{"node_id":%q}`, name(node)), 404)
}

// addAgain makes a wiped node a voter, as the guide says.
func (n *nemesis) addAgain(node int) error {
	c, m := n.cluster, n.cluster.Nodes[node]
	if err := c.start(node); err != nil {
		return err
	}
	body := fmt.Sprintf(`{"node_id":%q,"advertise_addr":%q,"http_addr":%q,"priority":%d}`,
		m.ID, m.RaftAddr(), m.Addr(), m.Priority)
	if err := c.postWithRetries("/ha/membership/add", body); err != nil {
		return err
	}
	return c.postWithRetries("/ha/membership/promote", fmt.Sprintf(`{"node_id":%q}`, m.ID))
}
