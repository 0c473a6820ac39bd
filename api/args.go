package api

import (
	"bytes"
	"slices"

	"ayder/api/coding"
	"ayder/api/durable"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/httpparse"
	"ayder/internal/fileformat"
)

// startPosition is the kind of offset that a read has asked for.
type startPosition uint8

const (
	startCommitted startPosition = iota // no offset given
	startOffset
	startEarliest
	startLatest
)

// importArgs are the rarer parameters of an import, which would make every request's args larger.
type importArgs struct {
	columns, charset string
	skipLines        *int
}

// args are a request's decoded path and query. Slices alias the request or the loop's scratch.
type args struct {
	set paramSet // the query parameters that were given

	// Of the path.
	topic, group, namespace, kvKey []byte
	partition                      uint32

	// Of writes.
	key, idem, textColumns         []byte
	imported                       *importArgs
	sender                         *senderArgs
	timeoutMs, lingerMs, increment int64
	timeMs, expected, cas, ttlMs   uint64
	concern                        broker.Concern
	session                        broker.Session
	timing, envelope, dedupe       bool
	format                         fileformat.Format
	binary                         bool // format=batch
	dates                          fileformat.DateOrder
	durable, null                  bool
	move                           *broker.Move // it owns its bytes

	// Of reads.
	start                       startPosition
	codec                       coding.Codec
	b64, raw, watch, hasTicket  bool
	synced                      bool // an event stream says when it has caught up
	offset, sinceMs, generation uint64
	history                     broker.History // of offset
	limit, maxBytes             int
	streamLimit                 int // limit as it was given: only pages have a maximum
	waitMs, readTimeoutMs       int64
	maxAgeMs                    int64
	streamMs                    int64 // of a feed, it may be streamEndless
	prefix, after, member       []byte
	pattern                     []byte
	anyKey                      [][]byte

	// Of durable streams.
	stream []byte
	read   durable.Query

	// Of queue groups.
	delayMs, deliverAtMs, leaseMs uint64
	receipt                       broker.Receipt
	reason                        []byte

	// Of feeds.
	token, cursor, headers []byte
	cursors                map[uint32][]byte // cursorN, by N
	types                  []byte
	pageSize               int
	count                  uint32

	path, query map[string]string // all of them as text, for the plain lane
}

func (a *args) has(p param) bool { return a.set.has(p) }

func (a *args) hasAny(params ...param) bool { return slices.ContainsFunc(params, a.has) }

// mayRepeat is true for a list, and for a position that a ticket's holder puts behind the signed one.
func (a *args) mayRepeat(p param) bool {
	return p == pAnyKey || (a.hasTicket && slices.Contains(positionParams, p))
}

// cursorOf is the partition that a parameter cursor0, cursor1 and so on refers to.
func cursorOf(name []byte) (partition uint32, ok bool) {
	number, ok := bytes.CutPrefix(name, []byte("cursor"))
	if !ok {
		return 0, false
	}
	n, ok := parseUint(number, 1<<32-1)
	return uint32(n), ok
}

// parseQuery decodes the query into a; only parameters in allowed may occur, and most only once.
func (s *scratch) parseQuery(a *args, query []byte, allowed paramSet) error {
	it := httpparse.Query(query)
	for k, v, ok := it.Next(); ok; k, v, ok = it.Next() {
		name, p := k, paramOf(k)
		var err error
		if p == pUnknown { // it may be escaped, which is too rare to look for first
			if name, err = s.unescapeQuery(k); err != nil {
				return err
			}
			p = paramOf(name)
		}
		if !allowed.has(p) {
			if p = allowed.named(name); p == pUnknown {
				return wire.ErrUnknownParam.With("unknown query parameter %q", name)
			}
		}
		repeated := a.has(p) && !a.mayRepeat(p)
		a.set.add(p)
		if p == pCursorOf {
			a.partition, _ = cursorOf(name)
			_, repeated = a.cursors[a.partition]
		}
		if repeated {
			return wire.ErrRepeatedParam.With("query parameter %q occurs twice", name)
		}
		if v, err = s.unescapeQuery(v); err != nil {
			return err
		}
		form := &paramTable[p].form
		if !form.read(a, v) {
			return wire.ErrBadParameter.With("query parameter %s has an invalid value %q: want %s", name, v, form.want)
		}
		if a.query != nil {
			a.query[string(name)] = form.plainText(v)
		}
	}
	return a.checkSender(allowed)
}

// parseAnyQuery takes every parameter, for the plain lane. Confluent's clients send many that make no difference here.
func (s *scratch) parseAnyQuery(a *args, query []byte) error {
	it := httpparse.Query(query)
	for k, v, ok := it.Next(); ok; k, v, ok = it.Next() {
		v, err := s.unescapeQuery(v)
		if err != nil {
			return err
		}
		a.query[string(k)] = string(v)
	}
	return nil
}

// unescapeQuery decodes v, into the loop's scratch if it has anything to decode.
func (s *scratch) unescapeQuery(v []byte) ([]byte, error) {
	if bytes.IndexByte(v, '%') < 0 && bytes.IndexByte(v, '+') < 0 {
		return v, nil
	}
	n := len(s.unescaped)
	out, err := httpparse.UnescapeQuery(s.unescaped, v)
	if err != nil {
		return nil, wire.ErrBadParameter.With("a query parameter has an invalid percent escape")
	}
	s.unescaped = out
	return out[n:], nil
}

// unescapePath is the same for a path segment.
func (s *scratch) unescapePath(v []byte) ([]byte, error) {
	if bytes.IndexByte(v, '%') < 0 {
		return v, nil
	}
	n := len(s.unescaped)
	out, err := httpparse.UnescapePath(s.unescaped, v)
	if err != nil {
		return nil, wire.ErrBadPath
	}
	s.unescaped = out
	return out[n:], nil
}
