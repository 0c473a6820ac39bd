package broker

import (
	"ayder/internal/record"
	"ayder/internal/slow"
)

// TopicName is for the slow log, which gets ids from requests and batches. It is empty for an internal stream, and for
// a topic that is gone.
func (b *Broker) TopicName(id uint32) string {
	if t := b.Engine().TopicByID(id); t != nil {
		return t.Name()
	}
	return ""
}

// noteFill tells the slow log which topic has filled a large batch.
func (l *Loop) noteFill(p *pendingBatch, committed int64) {
	if !l.slow.WantsFill(p.opened, committed, p.batch.Size()) {
		return
	}
	id, bytes := mainTopic(p.batch)
	if name := l.broker.TopicName(id); name != "" {
		l.slow.Filled(p.opened, committed, slow.Fill{Topic: name, Bytes: int64(bytes)})
	}
}

// mainTopic returns the topic whose messages are more than half of b, or else 0. It needs no table, because such a
// topic outweighs all others together (Boyer and Moore's majority vote).
func mainTopic(b *record.Batch) (id uint32, bytes int) {
	// The batch's frame may hold the sections of other loops too.
	own := record.Frame{Header: record.Header{Kind: record.KindBatch}, Payload: b.Bytes()[record.FrameHeaderBytes:]}
	lead, it := 0, own.Iter()
	for s, ok := it.Next(); ok; s, ok = it.Next() {
		switch size := len(s.Body); {
		case s.Stream.Topic == id:
			lead += size
		case size <= lead:
			lead -= size
		default:
			id, lead = s.Stream.Topic, size-lead
		}
	}
	it = own.Iter()
	for s, ok := it.Next(); ok; s, ok = it.Next() {
		if s.Stream.Topic == id && s.Type == record.SectionRecords {
			bytes += len(s.Body)
		}
	}
	if 2*bytes <= b.Size() {
		return 0, 0
	}
	return id, bytes
}
