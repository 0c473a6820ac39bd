package broker

import (
	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
)

// The values of Options.CompressBatches. Any other stands for CompressOff.
const (
	CompressAuto = "auto" // on if no earlier release has written to the log, or if it has compressed batches already
	CompressOn   = "on"
	CompressOff  = "off"
)

// Compresses reports whether batches for t, which may be nil, are stored compressed. Any goroutine may ask.
//
// Those of a compacted topic are not. Compaction leaves single messages of a batch, which would take more space than
// all of it did.
func (b *Broker) Compresses(t *engine.Topic) bool {
	o := &b.options
	switch mode := o.CompressBatches; {
	case mode != CompressAuto && mode != CompressOn, t == nil, t.Mode() == engine.Rocket, t.Compacted():
		return false
	case o.Engine.CompressedInUse(): // which proves that every member can read them, even a silent one
		return true
	default:
		return (mode == CompressOn || b.loggedEpochs().compressByDefault()) && o.allSupport(raftlog.FeatureCompressed)
	}
}

func (list *epochList) compressByDefault() bool {
	return len(list.all) > 0 && list.all[len(list.all)-1].Compress
}

// epochCompresses returns LogEpoch.Compress for the epoch that is being logged.
func (b *Broker) epochCompresses(e *ownEpoch) bool {
	if older := b.options.AnyUnsupported; older != nil && older(raftlog.FeatureCompressed) {
		return false
	}
	return e.Compress || b.loggedEpochs().compressByDefault()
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
