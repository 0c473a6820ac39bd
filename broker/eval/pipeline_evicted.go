package eval

import (
	"time"

	"ayder/internal/record"
	"ayder/netpoll"
)

// pipeStoreWaitMin is the shortest read that is taken for a wait for the tier store.
const pipeStoreWaitMin = time.Millisecond

// Unreadable ends the executor of a pipeline that cannot read an evicted message. Its state is in the log.
type Unreadable struct {
	Stream record.Stream
	Offset uint64
	Err    error
}

// Error implements error.
func (e *Unreadable) Error() string { return e.Err.Error() }

// Unwrap returns the problem.
func (e *Unreadable) Unwrap() error { return e.Err }

// pipeReader is the Reader of the worker that has an executor.
type pipeReader struct {
	Reader
	executor *Executor
	failed   *Unreadable // the last Read
}

// Read keeps the time that the tier store takes from counting as the inputs' silence. The executor does not look for
// new messages meanwhile, so it would take busy partitions for idle, and close windows before their messages.
func (p *pipeReader) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	p.failed = nil
	e, began := p.executor.env.Engine, netpoll.Now()
	next, err := p.Reader.Read(s, offset, end, block, visit)
	if offset >= e.LocalFloor(s) {
		return next, err
	}
	if took := netpoll.Now() - began; took >= int64(pipeStoreWaitMin) {
		p.executor.excuseSilence(took)
	}
	if err != nil && next < e.LocalFloor(s) {
		p.failed = &Unreadable{Stream: s, Offset: max(offset, next), Err: ReadProblem(err)}
	}
	return next, err
}

// explain returns the *Unreadable that has caused err, if there is one.
func (p *pipeReader) explain(err error) error {
	if _, permanent := err.(*Failure); err == nil || permanent || p.failed == nil {
		return err
	}
	return p.failed
}
