package broker

import (
	"ayder/broker/problem"
	"ayder/engine"
)

// Session says that a request's idempotency key is a call of a session. The zero value says that it is not.
type Session struct {
	Named bool
	Retry bool // an earlier attempt may have been stored

	// RetryMs is how long ago that attempt was sent.
	RetryMs uint64
}

// retryDelayMsMax is how long a retry may have been on its way, which its RetryMs leaves out.
const retryDelayMsMax = 30_000

var (
	errSuperseded = problem.Uncertain.With("The session has gone on to another call with this number or a higher " +
		"one, or its offsets were evicted (see ayder_sessions_evicted_total), so the server no longer knows " +
		"whether this one was stored. It has not stored it now")
	errForgotten = problem.Uncertain.With("The server may have forgotten the session since the first attempt, " +
		"so it does not know whether that was stored. It has not stored the retry. Sessions last for an hour, or " +
		"for less if very many clients come and go: see ayder_sessions_evicted_total")
)

// CheckCall returns the options with which to append a session's call to p, which this loop owns. No other write may
// reach the log of p in between.
func (l *Loop) CheckCall(p *engine.Partition, key []byte, s Session) (o engine.ProduceOptions, err error) {
	if !s.Named {
		return o, nil
	}
	found, err := l.shard.FindCall(p, key, l.broker.clock.now())
	o.First, o.InSession = found.First, true
	return o, l.broker.judgeCall(s, found, err)
}

// judgeCall refuses a call that may have been stored although no trace of it is left.
func (b *Broker) judgeCall(s Session, found engine.Attempt, err error) error {
	switch {
	case err != nil:
		return errSuperseded
	case s.Retry && found.ForgottenMs != 0 && b.AgeMs(found.ForgottenMs) <= s.RetryMs+retryDelayMsMax:
		return errForgotten
	}
	return nil
}

// WaitForShard returns the Wait for the commit of all that a shard has in flight.
func (b *Broker) WaitForShard(shard int) error { return &Wait{loop: b.loops[shard]} }
