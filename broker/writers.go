package broker

import (
	"cmp"
	"errors"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/raftlog"
)

const (
	moveBytes  = 512    // the room that a move takes in a batch
	writersMax = 10_000 // of one partition
)

// Move takes an engine.Writer from one position to another. A new writer's is empty.
type Move struct{ Writer, From, To string }

var errPosition = errors.New("the writer is not at the position that the move starts from")

// checkMove refuses a move unless the writer is at m.From, counting moves in flight. A refusal waits for those, so the
// caller can then read the position that has won. The partition must be sealed.
func (l *Loop) checkMove(p *engine.Partition, m Move) error {
	switch at, inFlight := p.Position(m.Writer); {
	case at != m.From:
		return cmp.Or(waitFor(inFlight), errPosition)
	case at != "":
		return nil
	case p.WriterCount() >= writersMax:
		return problem.LimitReached.With("a partition has at most %d writers", writersMax)
	case p.WriterCount() >= fewPerPartition:
		return l.broker.MayGrow()
	}
	return l.broker.options.require(raftlog.FeatureWriters)
}

// deleteWriter forgets a writer's position, if it has one. A full disk has room for that.
func (l *Loop) deleteWriter(p *engine.Partition, name string) (command, error) {
	if at, inFlight := p.Position(name); at == "" {
		return command{}, waitFor(inFlight)
	}
	c, err := l.batches.room(aof.NoRoom, moveBytes)
	if err != nil {
		return command{}, err
	}
	p.MoveWriter(c.batch, name, "")
	return command{batch: c.batch, concern: l.CommandConcern()}, nil
}
