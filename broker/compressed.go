package broker

import (
	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
)

// Compresses reports whether batches for t, which may be nil, are stored compressed. Any goroutine may ask.
//
// Those of a compacted topic are not. Compaction leaves single messages of a batch, which would take more space than
// all of it did.
func (b *Broker) Compresses(t *engine.Topic) bool {
	return b.options.CompressBatches && t != nil && t.Mode() != engine.Rocket && !t.Compacted()
}

// Compressed returns an Appender whose AppendAll and AppendSequenced store c, and ask for no message. The caller has
// checked Compresses in this turn. With nil they work as usual.
func (a Appender) Compressed(c *record.Compressed) Appender {
	a.compressed = c
	return a
}

// KeepCompressed returns a Reader like r, whose Read may leave those sections compressed for which keep returns true.
func KeepCompressed(r Reader, keep func(record.Section) bool) Reader {
	topics, _ := r.(topicReader)
	log, ok := topics.log.(*aof.Reader)
	if !ok || !topics.engine.CompressedInUse() {
		return r
	}
	topics.log = aof.KeepingReader{Reader: log, Keep: keep}
	return topics
}
