package broker

// queues is a loop's part of the queue groups. There are none yet.
type queues struct{ loop *Loop }

func (q *queues) start(l *Loop) { q.loop = l }

func (q *queues) endTurn() {}
