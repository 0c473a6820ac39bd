package main

import (
	"bytes"
	"fmt"

	"ayder/test/testkit"
	"ayder/test/testkit/audit"
)

// auditor compares a server's messages with a ledger. Beyond the rules of package audit, offsets have no gaps, messages
// have the bytes that were sent, and the requests of one connection keep their order. It uses only the consume call: a
// message that a client cannot see counts as lost.
//
// Reading everything in every round would soon take most of the time, so an audit may begin where the last one ended
// and build on what that one found: a message of an earlier round that turns up again is still a duplicate.
type auditor struct {
	seed     uint64
	ledger   *ledger
	faults   audit.Faults
	messages int // found
	late     int // requests found although they were never answered
	payload  []byte
}

// source hands out a partition's messages from an offset on; testkit.Client.Each over a server.
type source func(partition int, from uint64, visit func(*testkit.Message) error) (end uint64, err error)

// run reads what lies behind from, which is where an audit of the same ledger ended, or everything. It
// returns where the partitions end. The error is one of reading; faults are in a.faults.
func (a *auditor) run(read source, from [partitions]uint64) ([partitions]uint64, error) {
	ends := from
	if from == ([partitions]uint64{}) {
		a.ledger.each(func(_ *page, _ int, r *request) { r.Reset() })
	}
	for p := range partitions {
		next := from[p]
		end, err := read(p, next, func(m *testkit.Message) error {
			if m.Offset != next {
				a.faults.Addf("partition %d: offset %d follows %d", p, m.Offset, int64(next)-1)
			}
			next = m.Offset + 1
			a.message(p, m)
			return nil
		})
		if err != nil {
			return ends, fmt.Errorf("read partition %d: %w", p, err)
		}
		if end != next {
			a.faults.Addf("partition %d: next_offset is %d behind offset %d", p, end, int64(next)-1)
		}
		ends[p] = end
	}
	a.promises()
	a.order()
	return ends, nil
}

// message checks one message by itself and notes that its line was found.
func (a *auditor) message(partition int, m *testkit.Message) {
	a.messages++
	n, err := parseName(a.seed, m.ValueB64)
	if err != nil {
		a.faults.Addf("partition %d, offset %d: %v: %.60q", partition, m.Offset, err, m.ValueB64)
		return
	}
	r := a.ledger.find(n)
	if r == nil {
		a.faults.Addf("partition %d, offset %d: %+v was never sent", partition, m.Offset, n)
		return
	}
	a.payload = r.appendMessage(a.payload[:0], a.seed, n)
	if !bytes.Equal(a.payload, m.ValueB64) {
		a.faults.Addf("partition %d, offset %d: %+v has other bytes than were sent", partition, m.Offset, n)
	}
	if err := r.Saw(partition, m.Offset, n.line); err != nil {
		a.faults.Addf("partition %d: %+v: %v", partition, n, err)
	}
}

// promises compares what was answered with what was found.
func (a *auditor) promises() {
	a.ledger.each(func(p *page, number int, r *request) {
		if err := r.Check(); err != nil {
			a.faults.Addf("round %d, connection %d, request %d (partition %d): %v",
				p.round, p.conn, number, r.Partition, err)
		} else if _, found := r.Found(); found && !r.Acked {
			a.late++
		}
	})
}

// order checks that requests of one connection that were answered kept their order.
func (a *auditor) order() {
	for _, pages := range a.ledger.rounds {
		for _, p := range pages {
			a.orderOf(p)
		}
	}
}

func (a *auditor) orderOf(p *page) {
	var next [partitions]uint64
	for i := range p.requests {
		r := &p.requests[i]
		at, found := r.Found()
		if !found {
			continue
		}
		if at < next[r.Partition] {
			a.faults.Addf("round %d, connection %d: request %d lies at offset %d of partition %d, "+
				"before the one sent before it",
				p.round, p.conn, i, at, r.Partition)
		}
		next[r.Partition] = at + uint64(r.Lines)
	}
}
