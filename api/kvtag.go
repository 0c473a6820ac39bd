package api

import (
	"strconv"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/httpparse"
)

// kvTag is a key's entity tag: its cas, which repeats only after a restore. Programs make tags from a cas and read
// it from them, so the history is beside the tag and not in it.
func kvTag(cas uint64) string { return `"` + strconv.FormatUint(cas, 10) + `"` }

// versionHeader has the header lines that name a value's version.
func versionHeader(cas uint64, history broker.History) string {
	b := append(strconv.AppendUint(append(make([]byte, 0, 128), `ETag: "`...), cas, 10), "\"\r\n"...)
	if !history.IsZero() {
		b = append(history.AppendTo(append(b, "Ayder-History: "...)), "\r\n"...)
	}
	return string(b)
}

func hasPreconditions(req *httpparse.Request) bool {
	return req.IfNoneMatch != nil || req.Lookup("if-match") != nil
}

// checkPreconditions evaluates If-Match and If-None-Match for a write to a key with this cas (0 if the key does not
// exist).
func checkPreconditions(req *httpparse.Request, cas uint64) error {
	wanted, err := namesVersion(req, "if-match", cas, false)
	if err != nil {
		return err
	}
	unwanted, err := namesVersion(req, "if-none-match", cas, true)
	if err != nil {
		return err
	}
	if unwanted || (!wanted && req.Lookup("if-match") != nil) {
		return wire.ErrPrecondition.WithCAS(cas)
	}
	return nil
}

// namesVersion reports whether any line of a header matches the key's version. With weak, W/ tags count too. A
// malformed tag is an error, because the write would otherwise go through without the protection that it asked for.
func namesVersion(req *httpparse.Request, header string, cas uint64, weak bool) (named bool, err error) {
	for _, f := range req.Fields {
		if !httpparse.EqualFold(f.Name, header) {
			continue
		}
		matches, valid := wire.MatchTag(f.Value, kvTag(cas), weak)
		if !valid {
			return false, wire.ErrBadParameter.With(`%s takes * or entity tags in double quotes, like "3"`, f.Name)
		}
		named = named || matches
	}
	return named && cas != 0, nil
}

// condition returns the condition that a write's headers and history place on its key.
func (kv *keyValues) condition(x *exchange) broker.Condition {
	req, hasCAS := x.req, x.args.has(pCAS)
	switch lost := kv.loop.server.broker.HasLost(x.args.history); {
	case req.Lookup("content-range") != nil: // RFC 9110 section 14.5: the part would replace the whole
		return func(uint64) error {
			return wire.ErrBadParameter.With("Content-Range is not supported: write the whole value")
		}
	case !x.args.history.IsZero() && !hasCAS && req.Lookup("if-match") == nil:
		return func(uint64) error { return wire.ErrBadParameter.With("history needs cas or If-Match") }
	case lost && hasCAS:
		return broker.LostCAS
	case lost:
		return func(cas uint64) error { return wire.ErrPrecondition.WithCAS(cas) }
	case hasPreconditions(req):
		return func(cas uint64) error { return checkPreconditions(req, cas) }
	}
	return nil
}

// notModified evaluates If-None-Match for a read. A follower that is in doubt about the history sends the value.
func (kv *keyValues) notModified(x *exchange, cas uint64) bool {
	return x.req.IfNoneMatch != nil && wire.NotModified(x.req.IfNoneMatch, kvTag(cas)) &&
		!kv.loop.server.broker.HasLost(x.args.history)
}
