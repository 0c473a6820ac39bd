package engine

import "ayder/internal/record"

// Partition finds a partition by its stream, or returns nil if its topic was deleted. Any goroutine may call it.
func (e *Engine) Partition(s record.Stream) *Partition {
	if t := e.TopicByID(s.Topic); t != nil {
		return t.Partition(s.Partition)
	}
	return nil
}
