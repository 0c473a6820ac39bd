package engine

import (
	"cmp"
	"fmt"
	"slices"

	"ayder/engine/internal/dedupe"
	"ayder/internal/codec"
	"ayder/internal/record"
)

var requestKeyKind = stateKind{
	name:        "request keys",
	sections:    []handler{onCatalogueShard(record.SectionRequestKey, (*Engine).applyRequestKey, needsNothing)},
	rollback:    onlyOnCatalogueShard(func(e *Engine) { e.requestKeys.pending = nil }),
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{requestKeysTag, captureRequestKeys, restoreRequestKeys},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const (
	requestKeysTag = 42
	baseOfCall     = 1
)

// RequestKeys are the idempotency keys of atomic requests, which need not name any partition. Each prefix of tokens has
// a window like a partition's, so no tenant can use another's keys. They belong to the catalogue's shard.
//
//	SectionRequestKey  base: 1 if the key is a session's call
//	   size varint | prefix | key, to the end
type RequestKeys struct {
	engine  *Engine
	windows []*requestWindow // by prefix
	pending map[pendingRequest]*record.Batch
	sweepAt int
	asOf    uint64 // index of the last frame with a key
	skipTo  uint64 // asOf when it was restored: replay leaves frames up to here out
}

// requestWindow has the index of a key's frame in Entry.First.
type requestWindow struct {
	prefix string
	window dedupe.Handle
}

type pendingRequest struct {
	prefix string
	hash   dedupe.Hash
}

// RequestKeys must be called on the catalogue's shard.
func (s *Shard) RequestKeys() *RequestKeys {
	s.mustBeCatalogue()
	return &s.engine.requestKeys
}

// InUse reports whether the log has ever had one.
func (ks *RequestKeys) InUse() bool { return ks.asOf != 0 }

// Find returns the index of the frame that has a key, or the batch in which it is in flight, or neither. It judges the
// key's age by the time of b.
func (ks *RequestKeys) Find(b *record.Batch, prefix string, key []byte) (index uint64, pending *record.Batch) {
	if index = ks.Stored(prefix, key, ks.engine.shards[CatalogueShard].now(b)); index != 0 || len(ks.pending) == 0 {
		return index, nil
	}
	return 0, ks.pending[pendingRequest{prefix, dedupe.Sum(key)}]
}

// Stored returns the index of the applied frame that has a key, or 0.
func (ks *RequestKeys) Stored(prefix string, key []byte, nowMs uint64) uint64 {
	h := dedupe.Sum(key)
	if i, found := ks.search(prefix); found {
		if k, ok := ks.set().Lookup(&ks.windows[i].window, h, nowMs); ok {
			return k.First
		}
	}
	first, _ := ks.engine.storedCall(requestStream, key, h)
	return first.Offset
}

// Add puts a key that Find does not know into b.
func (ks *RequestKeys) Add(b *record.Batch, prefix string, key []byte, inSession bool) {
	if ks.pending == nil {
		ks.pending = map[pendingRequest]*record.Batch{}
	}
	ks.pending[pendingRequest{prefix, dedupe.Sum(key)}] = b
	base := uint64(0)
	if inSession {
		base = baseOfCall
	}
	b.AppendCommand(record.SectionRequestKey, requestStream, base, append(appendPrefixed(nil, prefix), key...))
}

func (ks *RequestKeys) search(prefix string) (int, bool) {
	return slices.BinarySearchFunc(ks.windows, prefix, func(w *requestWindow, prefix string) int {
		return cmp.Compare(w.prefix, prefix)
	})
}

func (ks *RequestKeys) put(prefix string, k dedupe.Entry) {
	i, found := ks.search(prefix)
	if !found {
		ks.windows = slices.Insert(ks.windows, i, &requestWindow{prefix: prefix})
	}
	ks.set().Put(&ks.windows[i].window, nil, []dedupe.Entry{k})
}

func (ks *RequestKeys) set() *dedupe.Set { return ks.engine.keyBudget.Set(CatalogueShard) }

// sweep forgets one prefix after the other, if it has no keys left.
func (ks *RequestKeys) sweep() {
	if len(ks.windows) == 0 {
		return
	}
	ks.sweepAt = (ks.sweepAt + 1) % len(ks.windows)
	if ks.set().Empty(&ks.windows[ks.sweepAt].window) {
		ks.windows = slices.Delete(ks.windows, ks.sweepAt, ks.sweepAt+1)
	}
}

func (e *Engine) applyRequestKey(sec section) error {
	ks := &e.requestKeys
	if sec.alreadyRestored(ks.skipTo) {
		return nil
	}
	d := codec.NewReader(sec.Body)
	prefix, key := string(d.Prefixed()), d.Rest()
	if d.Failed() || len(key) == 0 || sec.Stream != (record.Stream{}) {
		return fmt.Errorf("idempotency key of a request: %w", record.ErrMalformed)
	}
	h := dedupe.Sum(key)
	delete(ks.pending, pendingRequest{prefix, h})
	k := dedupe.Entry{Hash: h, First: sec.index, TimeMs: sec.timeMs}
	if !e.putCall(key, sec.Base == baseOfCall, k, &sec) {
		ks.put(prefix, k)
	}
	ks.asOf = sec.index
	return nil
}

// captureRequestKeys encodes, in the part of the catalogue's shard,
//
//	extension 42  as_of varint | to the end, by prefix: size varint | prefix | keys varint | keys × key
//
// A key is as a partition's, with the index of its frame as first, and a count of 0.
func captureRequestKeys(c *Capture) encoder {
	ks := &c.engine.requestKeys
	if !c.includesCatalogue() || !ks.InUse() {
		return nil
	}
	asOf := ks.asOf
	prefixes := make([]string, len(ks.windows))
	snapshots := make([]dedupe.Snapshot, len(ks.windows))
	for i, w := range ks.windows {
		prefixes[i], snapshots[i] = w.prefix, ks.set().Snapshot(&w.window)
	}
	return func(dst []byte) []byte {
		dst = appendUvarints(dst, asOf)
		for i, all := range snapshots {
			if keys := all.Unexpired(c.timeMs, c.windowMs); keys.Len() > 0 {
				dst = appendUvarints(appendPrefixed(dst, prefixes[i]), uint64(keys.Len()))
				dst = appendKeys(dst, keys, c.encoding)
			}
		}
		return dst
	}
}

func restoreRequestKeys(e *Engine, d *codec.Reader) error {
	ks, asOf := &e.requestKeys, d.Uvarint()
	d.Require(asOf != 0 && !ks.InUse())
	for d.Len() > 0 {
		prefix, keys := string(d.Prefixed()), d.Uvarint()
		d.Require(keys > 0 && (len(ks.windows) == 0 || ks.windows[len(ks.windows)-1].prefix < prefix))
		for k := (dedupe.Entry{}); keys > 0 && !d.Failed(); keys-- {
			k.Hash = dedupe.Hash{d.Uint64(), d.Uint64()}
			gap := d.Uvarint()
			count := d.Uvarint()
			later := d.Uvarint()
			d.Require(gap <= asOf-k.First && k.First+gap > 0 && count == 0 && k.TimeMs+later >= k.TimeMs)
			k.First, k.TimeMs = k.First+gap, k.TimeMs+later
			ks.put(prefix, k)
		}
	}
	if d.Failed() {
		return fmt.Errorf("idempotency keys of requests: %w", record.ErrMalformed)
	}
	ks.asOf, ks.skipTo = asOf, asOf
	return nil
}
