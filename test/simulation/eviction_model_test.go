//go:build sim

package simulation

import (
	"bytes"
	"fmt"
	"slices"

	"ayder/client"
	"ayder/engine"
	"ayder/internal/record"
)

// eviction is what the model knows of a folder's local floors since the last fork, by partition.
type eviction struct {
	forks   int
	checked map[int]uint64 // the highest local floor of any node
	needed  map[int]uint64 // below this, a leader has needed no message
}

func (t *tiering) evictionOf(f *tierFolder) *eviction {
	if f.eviction == nil || f.eviction.forks != len(t.main.forks) {
		f.eviction = &eviction{len(t.main.forks), map[int]uint64{}, map[int]uint64{}}
	}
	return f.eviction
}

func streamOf(m *engine.Manifest, partition int) record.Stream {
	return record.Stream{Topic: m.Topic, Partition: uint32(partition)}
}

// readArrives notes which bytes of a file a leader has got from the shared bucket, as they were sent.
func (t *tiering) readArrives(n *node, name string, start, end int) {
	f := t.present(name)
	if f == nil || f.readBack || n.site != t.main || !n.leads() || !bytes.Equal(t.bucket.objects[name], f.data) {
		return
	}
	if f.unread == nil {
		f.unread = bytes.Repeat([]byte{1}, len(f.data))
	}
	clear(f.unread[start:end])
	if f.readBack = bytes.IndexByte(f.unread, 1) < 0; !f.readBack {
		return
	}
	f.unread = nil
	t.noteNeeded(n, f.folder)
	select {
	case t.readBacks <- n:
	default:
	}
}

// noteNeeded is for a follower, whose shards may apply a local floor before a deletion that came earlier.
func (t *tiering) noteNeeded(leader *node, folder *tierFolder) {
	e, known := leader.server.Broker().Engine(), t.evictionOf(folder)
	for m := range e.Manifests() {
		for p := 0; m.Folder == folder.name && p < len(m.Ends); p++ {
			needed, _ := e.NeededFrom(streamOf(m, p))
			known.needed[p] = max(known.needed[p], needed)
		}
	}
}

// checkFloors judges each local floor that has risen on any node. It is called before the bucket does anything, and
// before a node ends, so it sees the bucket as that was at the rise. t may be nil.
func (t *tiering) checkFloors() {
	if t == nil || t.main == nil {
		return
	}
	for _, n := range t.main.members {
		if !n.serving() {
			continue
		}
		e := n.server.Broker().Engine()
		for m := range e.Manifests() {
			if m.HasEvicted() && e.TopicByID(m.Topic) != nil {
				t.checkRise(n, e, m)
			}
		}
	}
}

func (t *tiering) checkRise(n *node, e *engine.Engine, m *engine.Manifest) {
	folder := t.folders[m.Folder]
	if folder == nil {
		t.found("%s evicts from %s, to which no file was sent", n.name, m.Folder)
	}
	known := t.evictionOf(folder)
	for p, floor := range m.Local {
		if floor.Offset <= known.checked[p] {
			continue
		}
		t.note("the local floor of %s/%d rises to %d on %s", m.Name, p, floor.Offset, n.name)
		at, found := firstUnfiled(e, m, p, max(known.checked[p], known.needed[p]), func(at client.Position) bool {
			return t.wasSafe(folder, at)
		})
		if found {
			t.found("%s evicts %v of %s, which is in no file that a leader has read back", n.name, at, m.Name)
		}
		known.checked[p] = floor.Offset
		t.did("eviction")
	}
}

// firstUnfiled looks at the offsets from one up to the local floor that are needed, and in no gap of a repair.
func firstUnfiled(
	e *engine.Engine, m *engine.Manifest, p int, from uint64, filed func(client.Position) bool,
) (at client.Position, found bool) {
	s := streamOf(m, p)
	needed, _ := e.NeededFrom(s)
	for offset := e.SkipGaps(s, max(from, needed)); offset < m.Local[p].Offset; offset = e.SkipGaps(s, offset+1) {
		if at = (client.Position{Partition: p, Offset: offset}); !filed(at) {
			return at, true
		}
	}
	return at, false
}

// wasSafe reports whether a leader has read a file with a position back, and no server has taken that out since. After
// a fork one may have, by right.
func (t *tiering) wasSafe(folder *tierFolder, at client.Position) bool {
	for _, f := range slices.Backward(folder.arrived) {
		if !f.readBack || f.rows[at] == nil {
			continue
		}
		last := t.files[f.name]
		if t.main.forkedSince(f.sent) || (last.rows[at] != nil && (last.harmed || t.present(f.name) != nil)) {
			return true
		}
	}
	return false
}

// checkEvicted wants an undamaged file for all that any node has evicted, and the orders evicted whole.
func (t *tiering) checkEvicted() error {
	t.checkFloors()
	sound := map[origin]bool{}
	for _, f := range t.stored() {
		if bytes.Equal(t.bucket.objects[f.name], f.data) {
			for at := range f.rows {
				sound[origin{f.folder.name, at}] = true
			}
		}
	}
	for _, n := range t.main.members {
		if !n.serving() {
			return fmt.Errorf("%s is down", n.name)
		}
		e := n.server.Broker().Engine()
		for m := range e.Manifests() {
			filed := func(at client.Position) bool { return sound[origin{m.Folder, at}] }
			for p := 0; p < len(m.Local) && e.TopicByID(m.Topic) != nil; p++ {
				if at, found := firstUnfiled(e, m, p, 0, filed); found {
					return fmt.Errorf("%s has evicted %v of %s, which is in no sound file", n.name, at, m.Name)
				}
			}
		}
		if t.orders != nil && !n.hasEvictedAll("orders") {
			return fmt.Errorf("%s has not evicted all orders", n.name)
		}
	}
	return nil
}

func (n *node) hasEvictedAll(name string) bool {
	topic := n.server.Broker().Engine().Topic([]byte(name))
	for i := uint32(0); topic != nil && i < uint32(topic.Partitions()); i++ {
		if p := topic.Partition(i); p.FirstLocal() < p.Next() {
			return false
		}
	}
	return topic != nil
}
