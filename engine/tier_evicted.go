package engine

// EvictedMessages counts the kept messages that are only in the tier store, and so in no copy of the log. Any goroutine
// may ask.
func (e *Engine) EvictedMessages() (n uint64) {
	for m := range e.Manifests() {
		if t := e.TopicByID(m.Topic); t != nil && m.HasEvicted() {
			for i := range t.Partitions() {
				p := t.Partition(i)
				floor := p.Floor() // first, because it may rise
				first := p.FirstLocal()
				n += first - floor - p.inGaps(floor, first)
			}
		}
	}
	return n
}
