package plain

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/eval"
	"ayder/netpoll"
)

const textBytesSmall = 4 << 10 // a larger body waits for its turn to be parsed

// parseText runs parse on a body of up to wire.OffsetsBytesMax, which may need a lot of memory.
func (r *Request) parseText(parse func() error) error {
	if len(r.Body) > textBytesSmall {
		return r.OffloadRead(broker.ShortRead, func(broker.Reader) error { return parse() })
	}
	return parse()
}

// Query filters, aggregates and projects stored messages.
func Query(r *Request) (any, error) { return evaluate(r, eval.ParseQuery) }

// Join finds pairs of messages whose keys are equal and whose times are close.
func Join(r *Request) (any, error) { return evaluate(r, eval.ParseJoin) }

// Search finds whole messages, the newest or the oldest first.
func Search(r *Request) (any, error) { return evaluate(r, eval.ParseSearch) }

func evaluate(r *Request, parse func([]byte) (eval.Evaluation, error)) (any, error) {
	r.Began = cmp.Or(r.Began, netpoll.Now())
	var e eval.Evaluation
	err := r.parseText(func() (err error) {
		e, err = parseWithin(r.Body, parse)
		return err
	})
	if err != nil {
		return nil, err
	}
	return r.runTask(e)
}

// runTask evaluates within the request's time, and reports its progress.
func (r *Request) runTask(e eval.Evaluation) (none Response, _ error) {
	timeoutMs := r.number("timeout_ms", int(broker.QueryTimeout.Milliseconds()))
	if timeoutMs == 0 {
		return none, wire.ErrBadParameter.With("timeout_ms must be 1 to %d", wire.TimeoutMsMax)
	}
	r.Began = cmp.Or(r.Began, netpoll.Now())
	t := &eval.Task{Evaluation: e, Began: r.Began, Timeout: time.Duration(timeoutMs) * time.Millisecond}
	t.Partial, _ = strconv.ParseBool(r.Query["partial"])
	t.Progress = func(scanned, total uint64) {
		r.Progress(fmt.Appendf(nil, `{"progress":{"scanned":%d,"total":%d,"elapsed_ms":%d}}`+"\n",
			scanned, total, (netpoll.Now()-r.Began)/1e6))
	}
	answer, err := r.Evaluate(t)
	if wire.Preferred(r.Accept) == wire.LinesType {
		answer = asLine(answer)
	}
	return Response{Status: 200, Body: append(answer, '\n')}, err
}

// parseWithin allows a body more than wire.TextBytesMax only for the offsets of patterns.
func parseWithin(body []byte, parse func([]byte) (eval.Evaluation, error)) (e eval.Evaluation, err error) {
	room := wire.TextBytesMax
	if len(body) <= room || bytes.Contains(body, []byte(`"pattern"`)) {
		if e, err = parse(body); err != nil {
			return nil, err
		}
		for _, s := range e.Sources() {
			room += s.PatternOffsetsBytes()
		}
	}
	if len(body) > room {
		return nil, wire.TextTooLarge(len(body))
	}
	return e, nil
}

// asLine puts a response on one line. Rows show messages as they were stored, including any line breaks between values.
func asLine(answer []byte) []byte {
	for i, c := range answer {
		if c == '\n' || c == '\r' {
			answer[i] = ' '
		}
	}
	return answer
}
