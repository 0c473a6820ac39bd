package broker

import (
	"errors"
	"fmt"

	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// pipelineLetters are the dead letters of a pipeline's last step. It takes no further step until they are written.
type pipelineLetters struct {
	*eval.DeadLetters
	steps uint64 // that must have been applied first, or a message could be both in a row and a dead letter
}

var errLettersTopicDeleted = problem.UnknownTopic.With("the dead letter topic was deleted")

// sendLetters starts writing the dead letters once their step has committed; false: later.
func (p *pipeline) sendLetters(out *engine.Partition) (done bool) {
	l := p.loop
	switch applied, inFlight := l.shard.Steps().Count(out, p.ID()); {
	case inFlight > 0:
		return false
	case applied < p.letters.steps: // it was rolled back
		p.wait("")
		return true
	}
	// To the topic that it has now, since a change is the way out if they cannot be written.
	letters, of := p.letters, l.engine.PipelineByID(p.ID())
	if of == nil || of.Spec().DeadLetters.Topic == 0 {
		p.onLettersSent(letters, nil)
		return true
	}
	c, cancel := l.NewCall(Request{Access: LeaderOnly})
	go func() {
		defer cancel()
		err := c.writeLetters(of, letters.DeadLetters)
		l.net.Post(func() { p.onLettersSent(letters, err) })
	}()
	return true
}

func (p *pipeline) onLettersSent(letters *pipelineLetters, err error) {
	if p.letters != letters { // the next executor makes them again
		return
	}
	p.uncount()
	switch {
	case err == nil:
		p.letters = nil
		p.state, p.reason = stateRunning, ""
		p.notify()
	case errors.Is(err, errLettersTopicDeleted):
		p.fail(errLettersTopicDeleted.Message)
	default:
		p.writeLater("its dead letters cannot be written: " + problem.From(err).Message)
	}
}

// writeLetters appends dead letters unless the pipeline's writer in that partition says that they are there. The writer
// has the pipeline's name, so that one which is created again and again leaves only one behind.
func (c *Call) writeLetters(p *engine.Pipeline, letters *eval.DeadLetters) error {
	writer, stream := "pipeline:"+p.Spec().Name, p.Spec().DeadLetters
	return c.write(stream, func(l *Loop) (command, error) {
		into := l.engine.Partition(stream)
		if into == nil {
			return command{}, errLettersTopicDeleted
		}
		at, inFlight := into.Position(writer)
		var id, serial uint64
		if _, err := fmt.Sscan(at, &id, &serial); err == nil && id == uint64(p.ID()) && serial >= letters.Serial {
			return command{}, waitFor(inFlight)
		}
		move := Move{writer, at, fmt.Sprint(p.ID(), letters.Serial)}
		// With its new headers a letter may be larger than any request, but it still fits a frame.
		size := letters.Size + move.Bytes()
		if most := l.broker.options.FrameBytesMax - batchOverheadMax; size <= most+batchOverheadMax/2 {
			size = min(size, most)
		}
		to, err := l.Appender(len(letters.Records), size, into)
		if err != nil {
			return command{}, err
		}
		_, err = to.AppendAll(into, len(letters.Records), nil, engine.ProduceOptions{},
			func(i int) *record.Record { return &letters.Records[i] })
		if err == nil {
			to.Move(into, move)
		}
		return command{batch: to.Batch(), target: into}, err
	})
}
