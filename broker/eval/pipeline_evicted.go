package eval

import "ayder/internal/record"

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

// Read notes where an evicted message could not be read.
func (p *pipeReader) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	p.failed = nil
	next, err := p.Reader.Read(s, offset, end, block, visit)
	if err != nil && max(offset, next) < p.executor.env.Engine.LocalFloor(s) {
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
