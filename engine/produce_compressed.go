package engine

import (
	"fmt"

	"ayder/engine/internal/dedupe"
	"ayder/internal/codec"
	"ayder/internal/record"
)

// compressedKind is the fact that the log may have compressed sections. Releases before 0.7.0 would take those for
// plain ones. So a command precedes the first, and every later checkpoint has an extension: they refuse both.
var compressedKind = stateKind{
	name: "compressed batches",
	sections: []handler{
		inPartition(record.SectionCompressedInUse, (*Partition).applyCompressedInUse, needsOnlyPartition),
	},
	rollback:    nothingInFlight,
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{compressedTag, captureCompressedInUse, restoreCompressedInUse},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const (
	compressedTag     = 43
	compressedVersion = 1 // the extension's only byte
)

// CompressedInUse reports whether the log has ever had a compressed section. Any goroutine may ask.
func (e *Engine) CompressedInUse() bool { return e.compressedUsed.Load() }

// AddCompressed takes the place of all calls of Add, in a sealed topic. Its Idem is not looked at.
func (m *BatchProduce) AddCompressed(c record.Compressed) {
	if !m.shard.engine.CompressedInUse() {
		m.batch.AppendCommand(record.SectionCompressedInUse, m.p.stream, 0, nil)
	}
	c.Idem, c.IsCall = m.idem, m.call
	m.batch.AppendCompressed(m.p.stream, m.p.assigned, &c)
	m.p.assigned += uint64(c.Count)
	m.bytes += uint64(c.PayloadBytes)
}

// applyCompressed is applyKeys for a compressed section, whose head is well formed.
func (p *Partition) applyCompressed(sec section) error {
	e := p.owner.engine
	e.compressedUsed.Store(true) // the command is skipped if its topic was deleted
	c, _ := sec.Compressed()
	if len(c.Idem) == 0 {
		return nil
	}
	count, key, ok := decodeKey(c.Idem)
	if !ok || count > sec.Count {
		return fmt.Errorf("idempotency key at offset %d: %w", sec.Base, record.ErrMalformed)
	}
	k := dedupe.Entry{Hash: p.owner.keys.hash(key), First: sec.Base, TimeMs: sec.timeMs, Count: count}
	if e.putCall(key, c.IsCall, k, &sec) {
		p.owner.keys.removePending(pendingKey{p.stream, k.Hash})
	} else {
		p.addToWindow([]dedupe.Entry{k})
	}
	return nil
}

func (p *Partition) applyCompressedInUse(sec section) error {
	if len(sec.Body) > 0 {
		return fmt.Errorf("compressed batches announced with %d bytes: %w", len(sec.Body), record.ErrMalformed)
	}
	p.owner.engine.compressedUsed.Store(true)
	return nil
}

// captureCompressedInUse is for every part, because the others may have been captured before the first use.
func captureCompressedInUse(c *Capture) encoder {
	if !c.engine.CompressedInUse() {
		return nil
	}
	return func(dst []byte) []byte { return append(dst, compressedVersion) }
}

func restoreCompressedInUse(e *Engine, d *codec.Reader) error {
	d.Require(d.Uvarint() == compressedVersion)
	e.compressedUsed.Store(true)
	return nil
}
