package api

import (
	"ayder/broker/problem"
	"ayder/httpparse"
)

// addedHeaderBytes allows for the headers that the server gives a message, as it does to a dead letter.
const addedHeaderBytes = 16 << 10

// MessageBytesMax is the size of the largest message that a producer can cause, with its key and headers.
func MessageBytesMax(bodyMax int64, headMax int) int64 {
	return bodyMax + int64(headMax) + addedHeaderBytes
}

// EnvelopeBytesMax is the size of the largest request body. It is a single envelope, which may exceed bodyMax so that
// the largest message fits in base64, or with every quote escaped.
func EnvelopeBytesMax(bodyMax int64, headMax int) int64 { return 2 * MessageBytesMax(bodyMax, headMax) }

// bodyMax limits the body of req, both as it is sent and once it is decompressed.
func (s *Server) bodyMax(req *httpparse.Request) int64 {
	var vars [pathVarsMax][]byte
	n, _ := find(req.Path, &vars)
	if n == nil || n.byMethod[req.Method] == nil {
		return s.options.HTTP.BodyMax
	}
	r, it := n.byMethod[req.Method], httpparse.Query(req.Query)
	large := r.is(linkPage)
	for name, value, ok := it.Next(); ok; name, value, ok = it.Next() {
		on, _ := parseBool(value)
		large = large || (on && paramOf(name) == pEnvelope && r.params.has(pEnvelope))
	}
	if large {
		return s.parsing.BodyMax
	}
	return s.options.HTTP.BodyMax
}

// storedBytes is at least what the checked lines of x take in the log, besides their record headers.
func (s *Server) storedBytes(x *exchange) (int, error) {
	limits := &s.options.HTTP
	if int64(len(x.body)) <= limits.BodyMax || !x.args.envelope {
		return max(len(x.body), x.lines.Size(x.body)), nil
	}
	m := &x.lines.Envelopes[0] // package ndjson has refused several
	size := len(m.Key) + len(m.Headers) + len(m.Value)
	if int64(len(m.Value)) > limits.BodyMax || int64(size) > MessageBytesMax(limits.BodyMax, limits.HeadMax) {
		return 0, problem.TooLarge.With("the message has %d bytes, and --body-bytes is %d", size, limits.BodyMax)
	}
	return size, nil
}
