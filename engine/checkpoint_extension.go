package engine

import (
	"encoding/binary"
	"fmt"

	"ayder/internal/codec"
)

// extension is a kind of state that a checkpoint holds besides topics and partitions.
//
// Each kind has one line in the table. Its capture runs on the shard's loop, like the rest of a Capture, so it must
// take microseconds and refer only to immutable data; the function that it returns encodes on any goroutine. The
// encoding must not depend on the number of shards, except that each shard encodes its own part.
type extension struct {
	tag uint32 // on disk, never used again for anything else
	// of one shard, of all where owner is nil; nil: there is none
	capture func(e *Engine, owner *Shard) capturedExtension
	restore func(e *Engine, d *codec.Reader) error // takes all of d
}

// capturedExtension encodes state as it was when it was captured.
type capturedExtension func(dst []byte) []byte

// extensionTable is every kind of further state, by rising tags.
func extensionTable() []extension {
	return []extension{
		{retentionTag, nil, restoreRetention}, // captured with the partitions
		{membersTag, captureMembers, restoreMembers},
		{kvExtension, captureKV, restoreKV},
		{schemasTag, captureSchemas, restoreSchemas},
		{pipelinesTag, capturePipelines, restorePipelines},
		{progressTag, captureProgress, restoreProgress},
		{gapsTag, captureGaps, restoreGaps},
		{streamsTag, captureStreams, restoreStreams},
		{producersTag, captureProducers, restoreProducers},
		{queuesTag, nil, restoreQueues}, // captured with the partitions
	}
}

// captureExtensions captures further state of owner, of all shards where that is nil.
func (e *Engine) captureExtensions(owner *Shard) []capturedExtension {
	table := extensionTable()
	all := make([]capturedExtension, len(table))
	for i, x := range table {
		if x.capture != nil {
			all[i] = x.capture(e, owner)
		}
	}
	return all
}

// appendExtensions encodes what was captured.
func (c *Capture) appendExtensions(dst []byte) []byte {
	le := binary.LittleEndian
	at, count := len(dst), uint32(0)
	dst = le.AppendUint32(dst, 0)
	table := extensionTable()
	for i, encode := range c.extensions {
		switch table[i].tag {
		case retentionTag:
			encode = c.retention()
		case queuesTag:
			encode = c.queues()
		}
		if encode == nil {
			continue
		}
		count++
		dst = le.AppendUint32(dst, table[i].tag)
		dst = le.AppendUint64(dst, 0)
		start := len(dst)
		dst = encode(dst)
		le.PutUint64(dst[start-8:], uint64(len(dst)-start))
	}
	le.PutUint32(dst[at:], count)
	return dst
}

// restoreExtensions takes what appendExtensions wrote.
func (e *Engine) restoreExtensions(d *codec.Reader) error {
	for range d.Uint32() {
		tag := d.Uint32()
		body := codec.NewReader(d.Bytes(d.Uint64()))
		if d.Failed() {
			return errShort
		}
		if err := e.restoreExtension(tag, &body); err != nil {
			return fmt.Errorf("extension %d: %w", tag, err)
		}
	}
	return nil
}

func (e *Engine) restoreExtension(tag uint32, d *codec.Reader) error {
	for _, x := range extensionTable() {
		if x.tag != tag {
			continue
		}
		if err := x.restore(e, d); err != nil {
			return err
		}
		return checkEnd(d)
	}
	return fmt.Errorf("unknown: written by a newer version")
}
