package broker

import (
	"cmp"
	"slices"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// Limits of writers.
const (
	PositionBytesMax = 256    // of a client's writer, so that a topic's cursor fits
	MoveBytes        = 512    // the space that a move takes in a batch, unless Move.Bytes says more
	writersMax       = 20_000 // of one partition; a link takes two
)

// Move takes an engine.Writer from one position to another. A new writer's is empty. The server's own writers have
// names that are not valid, so clients neither see nor move them, and cannot crowd them out.
type Move struct{ Writer, From, To string }

// Bytes is the most space that the move takes in a batch. Only a client's can be long enough to exceed MoveBytes.
func (m Move) Bytes() int {
	const section = 2 * record.SectionHeaderBytes // with its padding, and the size of the name
	return max(MoveBytes, section+len(m.Writer)+len(m.To))
}

// CheckMove refuses a move unless the writer is at m.From, counting moves in flight. A refusal waits for those, so that
// it can name the position that has won. The partition must be sealed.
func (l *Loop) CheckMove(p *engine.Partition, m Move) error {
	switch at, inFlight := p.Position(m.Writer); {
	case at != m.From:
		return cmp.Or[error](waitFor(inFlight), problem.PositionMismatch.WithPosition(at))
	case at != "":
		return nil
	case !engine.ValidName(m.Writer):
	case p.WriterCount() >= writersMax:
		return problem.LimitReached.With("a partition has at most %d writers", writersMax)
	case p.WriterCount() >= alwaysAllowedPerPartition:
		return l.broker.MayGrow()
	}
	return nil
}

// Move adds a move that has passed CheckMove to the batch. The reservation must include m.Bytes.
func (a Appender) Move(p *engine.Partition, m Move) { p.MoveWriter(a.Batch(), m.Writer, m.To) }

// DeleteWriter forgets a writer's positions, and reports whether it had any.
func (c *Call) DeleteWriter(partitions []*engine.Partition, name string) (deleted bool, err error) {
	err = c.writeEach(slices.Values(partitions), func(l *Loop, p *engine.Partition) (*record.Batch, int, error) {
		cmd, err := l.deleteWriter(p, name)
		deleted = deleted || cmd.batch != nil
		return cmd.batch, 0, err
	})
	return deleted, err
}

// SetWriters puts some of the server's own writers of p at their positions, wherever they are. An empty one deletes.
func (c *Call) SetWriters(p *engine.Partition, writers []engine.Writer) error {
	return c.write(p.Stream(), func(l *Loop) (command, error) {
		refused := aof.NoData
		if !slices.ContainsFunc(writers, func(w engine.Writer) bool { return w.Position != "" }) {
			refused = aof.NoWrites
		}
		if p.DeletedAt() != 0 {
			return command{}, nil
		}
		open, err := l.batches.batchFor(refused, len(writers)*MoveBytes)
		if err != nil {
			return command{}, err
		}
		for _, w := range writers {
			p.MoveWriter(open.batch, w.Name, w.Position)
		}
		return command{batch: open.batch, concern: l.CommandConcern()}, nil
	})
}

// deleteWriter forgets a writer's position, if it has one. A full disk has space for that.
func (l *Loop) deleteWriter(p *engine.Partition, name string) (command, error) {
	if at, inFlight := p.Position(name); at == "" {
		return command{}, waitFor(inFlight)
	}
	c, err := l.batches.batchFor(aof.NoWrites, MoveBytes)
	if err != nil {
		return command{}, err
	}
	p.MoveWriter(c.batch, name, "")
	return command{batch: c.batch, concern: l.CommandConcern()}, nil
}
