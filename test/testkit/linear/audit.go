package linear

import (
	"errors"
	"fmt"

	"ayder/test/testkit/audit"
)

// message is one message as a node returns it.
type message struct {
	offset uint64
	time   uint64 // ts_ms, which is part of the log and the same everywhere
	value  string
}

func (m message) String() string {
	return fmt.Sprintf("%.40q at offset %d of time %d", m.value, m.offset, m.time)
}

// contents is what one node holds, by partition.
type contents map[int][]message

// compare holds a node's log against another's.
func compare(f *audit.Faults, nameA, nameB string, a, b contents) {
	for p := range partitionsAll {
		if len(a[p]) != len(b[p]) {
			f.Addf("partition %d: %s holds %d messages, %s %d", p, nameA, len(a[p]), nameB, len(b[p]))
		}
		for i := range min(len(a[p]), len(b[p])) {
			if a[p][i] != b[p][i] {
				f.Addf("partition %d: %s has %s, %s %s", p, nameA, a[p][i], nameB, b[p][i])
				break
			}
		}
	}
}

// audit compares the answers to writes with a log, and returns where it holds each operation's message.
func (h history) audit(f *audit.Faults, log contents, seed uint64) map[uint64]place {
	writes := make(map[uint64]*audit.Write)
	for _, o := range h {
		if o.kind.isWrite() {
			writes[o.id] = &audit.Write{
				Partition: o.partition, Lines: 1, Offset: o.offset, Acked: o.outcome == outcomeOK,
				Refused: o.outcome == outcomeRefused || o.outcome == outcomeFailed,
			}
		}
	}
	places := log.index(f, seed, writes)
	for _, o := range h {
		if !o.kind.isWrite() {
			continue
		}
		if err := writes[o.id].Check(); err != nil {
			f.Addf("%s: %v", o.where(), err)
		}
	}
	return places
}

// index checks each message of the log, shows it to its write, and returns the places by operation.
func (c contents) index(f *audit.Faults, seed uint64, writes map[uint64]*audit.Write) map[uint64]place {
	places := make(map[uint64]place)
	for p := range partitionsAll {
		for i, m := range c[p] {
			if m.offset != uint64(i) {
				f.Addf("partition %d: offset %d is in place %d", p, m.offset, i)
			}
			id, err := parseValue(seed, []byte(m.value))
			if err == nil && writes[id] == nil {
				err = errors.New("a message that no client sent")
			}
			if err == nil {
				places[id] = place{p, m.offset}
				err = writes[id].Saw(p, m.offset, 0)
			}
			if err != nil {
				f.Addf("partition %d, offset %d, operation %d: %v", p, m.offset, id, err)
			}
		}
	}
	return places
}

// followers checks that what followers showed is a piece of the log.
func (h history) followers(f *audit.Faults, final map[int][]uint64) {
	for i := range h {
		o := &h[i]
		if o.kind != kindFollower || o.outcome != outcomeOK {
			continue
		}
		log := final[o.partition]
		if end := o.from + uint64(len(o.ids)); end > uint64(len(log)) {
			f.Addf("%s: a follower showed messages up to offset %d, the log has %d", o.where(), end, len(log))
			continue
		}
		for j, id := range o.ids {
			if at := o.from + uint64(j); log[at] != id {
				f.Addf("%s: a follower showed the message of operation %d at offset %d, where the log has that of %d",
					o.where(), id, at, log[at])
				break
			}
		}
	}
}

func (o *op) where() string {
	return fmt.Sprintf("client %d, %s %d (partition %d, node %d)", o.client, o.kind, o.id, o.partition, o.node+1)
}

// ids are the operations whose messages a log holds, in order.
func (c contents) ids(seed uint64) map[int][]uint64 {
	all := make(map[int][]uint64)
	for p, messages := range c {
		for _, m := range messages {
			id, err := parseValue(seed, []byte(m.value))
			if err != nil {
				id = 0 // index has told
			}
			all[p] = append(all[p], id)
		}
	}
	return all
}
