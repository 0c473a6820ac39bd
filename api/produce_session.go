package api

import (
	"bytes"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/engine"
)

// retryMsMax bounds the header's number, far beyond the life of a session.
const retryMsMax = 1 << 53

var (
	errSessionHeader = wire.ErrBadParameter.With(
		"the header Ayder-Session must be first, or retry_ms= and the milliseconds since the first attempt was sent")
	errSessionKey = wire.ErrBadParameter.With("with Ayder-Session the idempotency key must be SESSION.NUMBER, "+
		"with a random SESSION of %d to %d bytes", engine.SessionNameMin, engine.SessionNameMax)
)

// readSession decodes the header Ayder-Session of a route that takes idempotency keys. It is a header so that older
// servers ignore it, and take the key as an ordinary one.
func (x *exchange) readSession() error {
	value := x.req.Lookup("ayder-session")
	if value == nil {
		return nil
	}
	s := broker.Session{Named: true}
	if string(value) != "first" {
		number, cut := bytes.CutPrefix(value, []byte("retry_ms="))
		if s.RetryMs, s.Retry = parseUint(number, retryMsMax); !cut || !s.Retry {
			return errSessionHeader
		}
	}
	x.args.session = s
	return nil
}

// session returns the session of a request with this idempotency key. A retry is older by the time for which it has
// been uploaded and has waited here.
func (x *exchange) session(key []byte) (broker.Session, error) {
	s := x.args.session
	if s.Named && !engine.IsCall(key) {
		return s, errSessionKey
	}
	if s.Retry {
		s.RetryMs += uint64(max(now()-x.first, 0)) / 1e6
	}
	return s, nil
}

// checkCall returns the options that the session of x asks for in p. It runs on the partition's loop.
func (x *exchange) checkCall(owner *broker.Loop, p *engine.Partition) (engine.ProduceOptions, error) {
	s, err := x.session(x.args.idem)
	if err != nil {
		return engine.ProduceOptions{}, err
	}
	return owner.CheckCall(p, x.args.idem, s)
}

// produceOptions are those of a produce to one partition. After an error x must not be used.
func (l *loop) produceOptions(x *exchange, p *engine.Partition) (engine.ProduceOptions, error) {
	o, err := x.checkCall(l.broker, p)
	o.ExpectedOffset, o.HasExpected = x.args.expected, x.args.has(pExpected)
	if err != nil {
		return o, err
	}
	return o, l.checkOrder(x)
}
