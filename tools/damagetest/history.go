package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"ayder/test/testkit"
)

// writeHistory runs a log's workload between two accidents. Requests are sent one at a time, so the ledger is exact at
// every crash; crashtest covers crashes under load. Small messages and keys stay, while large ones fill segments and
// are deleted, which gives the server segments to drop and rewrite.
func (r *round) writeHistory() {
	steps := []func(){r.write, r.write, r.trim, r.reclaim, r.restart, r.backUp, r.backUp, r.snapshot, r.rollBack}
	r.write()
	for range 1 + r.rand.IntN(stepsMax) {
		steps[r.rand.IntN(len(steps))]()
	}
	if r.cold {
		r.awaitCompression()
	}
	if r.setBack { // only a backup run can notice: a repair would take the other history's frames for good
		r.backUp()
	}
	if !r.oneIn(4) {
		r.write()
	}
}

// value is a JSON string of random letters, enough of them to be unique.
func (r *round) value(bytesMax int) []byte {
	size := 20 + r.rand.IntN(bytesMax)
	b := make([]byte, 0, size+8)
	for len(b) < size {
		b = binary.LittleEndian.AppendUint64(b, r.rand.Uint64()&0x0f0f0f0f0f0f0f0f+0x6161616161616161)
	}
	b[0], b[size-1] = '"', '"'
	return b[:size]
}

// similarValues are a batch that the server compresses.
func (r *round) similarValues() (values [][]byte) {
	for range 12 {
		values = append(values, slices.Insert(r.value(500), 1, bytes.Repeat([]byte("alike "), 500)...))
	}
	return values
}

func (r *round) bulkTopic() string { return fmt.Sprint("bulk", r.bulk) }

func (r *round) write() {
	requests, bulky := 5+r.rand.IntN(30), !r.oneIn(3)
	var index uint64
	for range requests {
		switch n := r.rand.IntN(10); {
		case n == 0:
			index = r.put(place{offset: r.rand.Uint64N(keys)}, r.value(2000))
		case n == 1:
			index = r.produce("events", r.value(100), r.value(3000), r.value(100))
		case n == 9:
			index = r.produce("events", r.similarValues()...)
		case n < 6 && bulky:
			index = r.produce(r.bulkTopic(), r.value(bulkBytesMax))
		default:
			index = r.produce("orders", r.value(5000))
		}
	}
	r.logStep("write", "%d requests, up to index %d", requests, index)
}

func (r *round) produce(topic string, values ...[]byte) (index uint64) {
	partition := r.rand.IntN(partitions)
	a, err := r.server.ProduceLines(topic, partition, bytes.Join(values, []byte("\n")))
	r.abortOn(err, "server", "refuses a write")
	for i, v := range values {
		p := place{topic, partition, a.First + uint64(i)}
		if _, taken := r.ledger.live[p]; taken {
			r.addFinding("server", "gives out an offset that has a message", p)
		}
		r.ledger.add(write{p, sumOf(v), a.BatchID})
	}
	return a.BatchID
}

func (r *round) put(key place, value []byte) (index uint64) {
	index = r.change("PUT", key.String(), value)
	r.ledger.add(write{key, sumOf(value), index})
	return index
}

func (r *round) change(method, target string, body []byte) (index uint64) {
	var a testkit.Append
	r.abortOn(r.server.Call(method, target, body, &a), "server", "refuses a write")
	return a.BatchID
}

// trim deletes the front of every partition, and a key.
func (r *round) trim() {
	for _, topic := range slices.Sorted(maps.Keys(r.ledger.created)) {
		if topic == "" {
			continue
		}
		spans, err := r.server.spans(topic)
		r.abortOn(err, "server", "has lost a topic")
		for i, s := range spans {
			floor := s.First + r.rand.Uint64N(s.Next-s.First+1)
			r.change("POST", "/broker/delete-before",
				fmt.Appendf(nil, `{"topic":%q,"partition":%d,"before_offset":%d}`, topic, i, floor))
			r.ledger.drop(func(p place) bool { return p.topic == topic && p.partition == i && p.offset < floor })
			r.logStep("delete", "before %v", place{topic, i, floor})
		}
	}
	if w, ok := r.ledger.live[place{offset: r.rand.Uint64N(keys)}]; ok {
		r.change("DELETE", w.String(), nil)
		delete(r.ledger.live, w.place)
		r.logStep("delete", "%v", w)
	}
}

// reclaim deletes the large messages, and gives the server the time to rewrite their segments.
func (r *round) reclaim() {
	topic := r.bulkTopic()
	if r.ledger.created[topic] == 0 {
		return
	}
	r.change("DELETE", "/broker/topics/"+topic, nil)
	r.ledger.drop(func(p place) bool { return p.topic == topic })
	delete(r.ledger.created, topic)
	r.bulk++
	r.logStep("delete", "topic %s", topic)
	r.write()
	time.Sleep(reclaimWait)
}

// awaitCompression writes until the server has compressed a segment.
func (r *round) awaitCompression() {
	for end := time.Now().Add(testkit.HangGuard); time.Now().Before(end); time.Sleep(reclaimWait / 4) {
		metrics, err := r.server.Do("GET", "/metrics", nil)
		r.abortOn(err, "server", "has no metrics")
		if !bytes.Contains(metrics.Body, []byte("\nayder_log_compressed_bytes 0\n")) {
			return
		}
		r.write()
	}
	r.addFinding("server", "compresses nothing", r.path(dirData))
}

func (r *round) restart() {
	r.stop()
	r.checkSound("restart", dirData)
	r.server = r.start("restart", dirData)
}

func (r *round) snapshot() {
	r.stop()
	r.copy(dirData, dirSnapshot)
	r.snapped = r.ledger.clone()
	r.logStep("snapshot", "of the data directory")
	r.server = r.start("restart", dirData)
}

// rollBack sets the disk back to before the last backup, and writes another history.
func (r *round) rollBack() {
	if r.snapped == nil {
		r.snapshot()
		r.write()
	}
	r.backUp()
	r.stop()
	r.copy(dirSnapshot, dirData)
	r.ledger = r.snapped.clone()
	r.forked = true
	r.setBack = true
	r.logStep("roll-back", "to the snapshot")
	r.server = r.start("roll-back", dirData)
	r.write()
	r.write()
}

// backUp is the nightly backup, always into the same directory until that is refused.
func (r *round) backUp() {
	who := "backup"
	o := r.backUpServer(r.server, dirBackup)
	if r.forked && r.backedUp != nil {
		who = "backup after a cut or a roll-back"
		if o.status == exitRefused {
			r.restore(who, dirBackup, r.backedUp, nil, "") // the refusal has harmed nothing
			r.remove(dirBackup)
			o = r.backUpServer(r.server, dirBackup)
		}
	}
	if o.status != exitFine {
		r.abortOn(fmt.Errorf("%v", o), who, "fails on a sound log")
	}
	found := r.findings()
	r.backedUp = r.ledger.clone()
	r.forked = false
	r.setBack = false
	r.restore(who, dirBackup, r.backedUp, nil, "")
	if r.findings() > found {
		must(errFound) // whatever used this backup would be blamed for it
	}
}

func (r *round) backUpServer(n *node, dir string) outcome {
	return r.tool("backup", r.path(dir), "--server", "http://"+n.Addr, "--token", "dev")
}

func (r *round) findings() (n int) {
	for _, count := range r.found {
		n += count
	}
	return n
}
