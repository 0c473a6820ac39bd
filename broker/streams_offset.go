package broker

import (
	"slices"

	"ayder/broker/problem"
	"ayder/engine"
)

// StreamOffset is an offset of a durable stream as a client has it. The protocol gives a position one offset, whenever
// it is asked for. So its history does not follow the log: it names the epoch of the change that made the position.
type StreamOffset struct {
	engine.StreamOffset
	History History
}

var errLostOffset = problem.StreamGone.With("a restore has taken this offset back, or it is of another server")

// historyOfStreamRecord returns a history that ends with the first frame of the epoch that has written an offset of
// engine.StreamLog. It is zero if that is older than the givenEpochs. Any goroutine may ask.
func (b *Broker) historyOfStreamRecord(offset uint64) History {
	return b.historyOfStreamRecordIn(givenEpochs(b.NumberedEpochs()), offset)
}

// historyOfStreamRecordIn is historyOfStreamRecord for the present epoch and these.
func (b *Broker) historyOfStreamRecordIn(epochs []LogEpoch, offset uint64) History {
	if offset == engine.LostAppend {
		return History{}
	}
	if own := b.epoch.Load(); own != nil && offset >= own.StreamsFrom {
		return own.historyAt(own.AfterIndex + 1)
	}
	return streamHistoryIn(epochs, offset)
}

func streamHistoryIn(epochs []LogEpoch, offset uint64) History {
	for _, e := range slices.Backward(epochs) {
		if offset >= e.StreamsFrom {
			return e.historyAt(e.AfterIndex + 1)
		}
	}
	return History{}
}

// Tail returns the end of the stream that Open has just returned for a path.
func (s *Streams) Tail(path []byte, stream *engine.DurableStream) StreamOffset {
	last := s.loop.shard.Streams().RecordBefore(path, stream.Length, false)
	return StreamOffset{stream.Tail(), s.loop.broker.historyOfStreamRecord(last)}
}

// CheckHistory refuses an offset if the committed stream at path has lost what the client had read up to it. What else
// may be wrong with the offset is left to the caller.
func (s *Streams) CheckHistory(path []byte, stream *engine.DurableStream, o StreamOffset) error {
	if o.History.IsZero() {
		return nil
	}
	b, streams := s.loop.broker, s.loop.shard.Streams()
	lost := b.HasLost(o.History) || (o.ID == stream.ID && o.Position > stream.Length)
	if position, err := streams.Position(stream, o.StreamOffset); err == nil && !lost {
		// This log may have only the beginning of the client's epoch, and have reached the position in a later one.
		own := b.historyOfStreamRecordIn(b.NumberedEpochs(), streams.RecordBefore(path, position, false))
		lost = !own.IsZero() && own.epoch != o.History.epoch
	}
	if lost {
		return errLostOffset
	}
	return nil
}
