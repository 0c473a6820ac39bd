package api

import (
	"ayder/httpparse"
	"ayder/internal/record"
)

// The headers of W3C Trace Context. HTTP libraries change their case, but consumers look them up as written here.
const traceParent, traceState = "traceparent", "tracestate"

func isNamed(name []byte, lower string) bool {
	return len(name) == len(lower) && httpparse.HasPrefixFold(name, lower)
}

// keepsTrace reports whether x has asked for its trace context, or fits a frame with that many bytes of headers on
// each line. Proxies add the context without the client knowing, so it must not cause a refusal.
func (x *exchange) keepsTrace(headerBytes int) bool {
	each := record.RecordHeaderBytes + record.DelayBytes + len(x.args.key) + headerBytes
	size := max(len(x.body), x.lines.Size(x.body)) + x.lines.Count*each
	return int64(size) <= 2*x.conn.loop.server.options.HTTP.BodyMax || // see FrameBytesMax
		listHas(x.args.headers, []byte(traceParent)) || listHas(x.args.headers, []byte(traceState))
}

// appendTrace adds the request's trace context to a message's headers, unless the message has a trace of its own.
func appendTrace(headers []byte, fields []httpparse.Field) []byte {
	if hasHeader(headers, []byte(traceParent)) {
		return headers
	}
	state := make([]byte, 0, 512) // the length that the standard asks everyone to pass on
	for i := range fields {
		switch f := &fields[i]; {
		case isNamed(f.Name, traceParent) && !hasHeader(headers, f.Name):
			headers = record.AppendHeader(headers, []byte(traceParent), f.Value)
		case isNamed(f.Name, traceState): // a list, which may be split over several fields
			if len(state) > 0 {
				state = append(state, ',')
			}
			state = append(state, f.Value...)
		}
	}
	if len(state) == 0 || hasHeader(headers, []byte(traceState)) {
		return headers
	}
	return record.AppendHeader(headers, []byte(traceState), state)
}
