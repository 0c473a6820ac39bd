package api

import (
	"bytes"

	"ayder/api/durable"
	"ayder/api/proxy"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/engine"
	"ayder/httpparse"
	"ayder/internal/fileformat"
)

// param is a set of query parameters. Each has a bit here, a name in paramOf, and a case in args.put and in valid.
//
// Each route lists the parameters that it accepts. An unknown or repeated one is refused by name, because ignoring a
// misspelt idempotency_key would silently drop the guarantee that it asks for.
type param uint64

const (
	pPartition param = 1 << iota
	pKey
	pIdem
	pTimeout
	pReadTimeout // linearizable_timeout_ms
	pDurable
	pTiming
	pTime
	pConcern
	pExpected
	pKeepHeaders
	pEnvelope
	pFormat
	pTextColumns
	pRoute
	pOffset
	pLimit
	pMaxBytes
	pEncoding
	pReset
	pConsistency
	pWait
	pSince
	pCAS
	pTTL
	pRaw
	pPrefix
	pAfter
	pSort
	pSearch
	pTopic
	pWholeTopics
	pTotals
	pWatch
	pMember
	pGeneration
	pToken
	pCursor
	pCursorOf // cursor0, cursor1 and so on: the number is the partition's
	pPageSize
	pStream
	pCount
	pHeaders
	pTypes
	pSkipTypes
	pDedupe
	pDelay
	pDeliverAt
	pLease
	pReceipt
	pReason
	pAck
	pState
	pNull
	pKeyPrefix
	pHeader
	pWriter
	pFrom
	pTo
	pName
	pClusters
	pCheck

	takeParams    = pLimit | pMaxBytes | pEncoding | pWait | pLease | pAck
	listParams    = pLimit | pAfter | pOffset | pSort | pSearch | pConsistency
	kvWriteParams = pCAS | pTimeout | pTiming | pConcern
	pollParams    = pMember | pGeneration | pLimit | pMaxBytes | pEncoding | pWait
	produceParams = pPartition | pKey | pIdem | pTimeout | pTiming | pTime | pConcern | pExpected | pDurable |
		pKeepHeaders | pDelay | pDeliverAt
	moveParams = pWriter | pFrom | pTo
	lineParams = produceParams | moveParams | pEnvelope | pRoute | pFormat | pTextColumns
	feedParams = pToken | pPartition | pCursor | pCursorOf | pPageSize | pStream | pCount | pHeaders | pWait |
		pConsistency | pTypes | pSkipTypes
	cloudParams   = pPartition | pKey | pIdem | pTimeout | pTiming | pConcern | pDedupe
	cloudReading  = pPartition | pOffset | pLimit | pMaxBytes | pConsistency | pWait | pSince
	filterParams  = pKey | pKeyPrefix | pHeader
	consumeParams = pOffset | pLimit | pMaxBytes | pEncoding | pConsistency | pWait | pSince | pTimeout | pReadTimeout |
		filterParams
)

// start says where a consumer begins.
type start uint8

const (
	startCommitted start = iota // no offset given
	startOffset
	startEarliest
	startLatest
)

// args are a request's decoded path and query. Slices alias the request or the loop's scratch.
type args struct {
	set param

	// Of the path.
	topic, group, namespace, kvKey []byte
	partition                      uint32

	// Of writes.
	key, idem, textColumns       []byte
	timeoutMs                    int64
	timeMs, expected, cas, ttlMs uint64
	concern                      broker.Concern
	timing, envelope, dedupe     bool
	format                       fileformat.Format
	durable, null                bool
	move                         *broker.Move // it owns its bytes

	// Of reads.
	start                       start
	b64, raw, watch             bool
	offset, sinceMs, generation uint64
	limit, maxBytes             int
	streamLimit                 int // limit as it was given: only pages have a maximum
	waitMs, readTimeoutMs       int64
	prefix, after, member       []byte

	// Of durable streams.
	stream []byte
	read   durable.Query

	// Of queue groups.
	delayMs, deliverAtMs, leaseMs uint64
	receipt                       engine.Receipt
	reason                        []byte

	// Of feeds.
	token, cursor, headers []byte
	cursors                map[uint32][]byte // cursorN, by N
	types                  []byte
	pageSize               int
	streamMs               int64 // or streamEndless
	count                  uint32

	path, query map[string]string // all of them as text, for the plain lane
}

// parseConcern is the concern of that name.
func parseConcern(name []byte) (c broker.Concern, ok bool) {
	switch string(name) {
	case "sync-majority":
		return broker.ConcernMajority, true
	case "async":
		return broker.ConcernAsync, true
	case "sync-all":
		return broker.ConcernAll, true
	}
	return 0, false
}

func (a *args) has(p param) bool { return a.set&p != 0 }

// paramOf maps a name to its bit; 0 is unknown.
func paramOf(name []byte) param {
	switch string(name) {
	case "partition":
		return pPartition
	case "key":
		return pKey
	case "key_prefix":
		return pKeyPrefix
	case "header":
		return pHeader
	case "idempotency_key":
		return pIdem
	case "timeout_ms":
		return pTimeout
	case "linearizable_timeout_ms":
		return pReadTimeout
	case "durable":
		return pDurable
	case "timing":
		return pTiming
	case "ts_ms":
		return pTime
	case "concern":
		return pConcern
	case "expected_offset":
		return pExpected
	case "keep_headers":
		return pKeepHeaders
	case "envelope":
		return pEnvelope
	case "format":
		return pFormat
	case "text_columns":
		return pTextColumns
	case "route":
		return pRoute
	case "offset":
		return pOffset
	case "limit":
		return pLimit
	case "max_bytes":
		return pMaxBytes
	case "encoding":
		return pEncoding
	case "reset":
		return pReset
	case "consistency":
		return pConsistency
	case "wait_ms":
		return pWait
	case "from_ts_ms":
		return pSince
	case "cas":
		return pCAS
	case "ttl_ms":
		return pTTL
	case "raw":
		return pRaw
	case "prefix":
		return pPrefix
	case "after":
		return pAfter
	case "sort":
		return pSort
	case "search":
		return pSearch
	case "topic":
		return pTopic
	case "whole_topics":
		return pWholeTopics
	case "totals":
		return pTotals
	case "watch":
		return pWatch
	case "member":
		return pMember
	case "generation":
		return pGeneration
	case "token":
		return pToken
	case "cursor":
		return pCursor
	case "pageSizeHint", "pagesizehint":
		return pPageSize
	case "stream":
		return pStream
	case "n":
		return pCount
	case "headers":
		return pHeaders
	case "event-types":
		return pTypes
	case "skip-event-types":
		return pSkipTypes
	case "dedupe":
		return pDedupe
	case "clusters":
		return pClusters
	case "check":
		return pCheck
	case "null":
		return pNull
	}
	if p := queueParamOf(name) | writerParamOf(name); p != 0 {
		return p
	}
	if _, ok := cursorOf(name); ok {
		return pCursorOf
	}
	return 0
}

func queueParamOf(name []byte) param {
	switch string(name) {
	case "delay_ms":
		return pDelay
	case "deliver_at_ms":
		return pDeliverAt
	case "lease_ms":
		return pLease
	case "receipt":
		return pReceipt
	case "reason":
		return pReason
	case "ack":
		return pAck
	case "state":
		return pState
	}
	return 0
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

// parseQuery decodes the query into a; only parameters in allowed may occur, each once.
func (s *scratch) parseQuery(a *args, query []byte, allowed param) error {
	it := httpparse.Query(query)
	for k, v, ok := it.Next(); ok; k, v, ok = it.Next() {
		name, err := s.unescapeQuery(k)
		if err != nil {
			return err
		}
		p := paramOf(name)
		if p&allowed == 0 {
			return wire.ErrUnknownParam.With("unknown query parameter %q", name)
		}
		repeated := a.has(p)
		a.set |= p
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
		if !a.put(p, v) {
			return wire.ErrBadParameter.With("query parameter %s has an invalid value %q: want %s", name, v, p.valid())
		}
		if a.query != nil {
			a.query[string(name)] = a.plainText(p, v)
		}
	}
	return nil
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

// put stores one value; false means that it is not acceptable.
func (a *args) put(p param, v []byte) (ok bool) {
	var n uint64
	switch p {
	case pPartition:
		n, ok = parseUint(v, 1<<32-1)
		a.partition = uint32(n)
	case pKey:
		a.key, ok = v, len(v) <= wire.KeyBytesMax
	case pKeyPrefix: // an empty one is a variable left unset, and its ticket would show everybody's messages
		a.prefix, ok = v, len(v) > 0 && len(v) <= wire.KeyBytesMax
	case pHeader:
		a.headers, ok = v, bytes.IndexByte(v, ':') > 0
	case pIdem:
		a.idem, ok = v, len(v) > 0 && len(v) <= wire.IdemBytesMax
	case pTimeout:
		n, ok = parseMs(v, wire.TimeoutMsMax)
		a.timeoutMs = int64(n)
	case pReadTimeout:
		n, ok = parseMs(v, wire.TimeoutMsMax)
		a.readTimeoutMs = int64(n)
	case pDurable:
		a.durable, ok = parseBool(v)
	case pNull:
		a.null, ok = parseBool(v)
	case pMember:
		a.member, ok = v, engine.ValidName(v)
	case pGeneration:
		a.generation, ok = parseUint(v, 1<<63-1)
	case pWait:
		n, ok = parseMs(v, waitMsMax)
		a.waitMs = int64(n)
	case pSince:
		a.sinceMs, ok = parseUnixMs(v, 1<<63-1)
	case pTiming:
		a.timing, ok = parseBool(v)
	case pTime:
		a.timeMs, ok = parseUnixMs(v, 1<<63-1)
	case pConcern:
		a.concern, ok = parseConcern(v)
	case pConsistency:
		ok = string(v) == "leader"
	case pExpected:
		a.expected, ok = parseUint(v, 1<<63-1)
	case pKeepHeaders:
		a.headers, ok = v, len(v) > 0 && len(v) <= headerListMax && mayKeepHeaders(v)
	case pEnvelope:
		a.envelope, ok = parseBool(v)
	case pFormat:
		a.format, ok = fileformat.Parse(string(v))
	case pTextColumns:
		a.textColumns, ok = v, len(v) > 0
	case pRoute:
		ok = string(v) == "key"
	case pOffset:
		ok = a.putOffset(v)
	case pLimit:
		n, ok = parseUint(v, 1<<63-1)
		a.limit, a.streamLimit, ok = int(min(n, consumeLimitMax)), int(n), ok && n > 0
	case pMaxBytes:
		n, ok = parseSize(v, consumeBytesMax)
		a.maxBytes, ok = int(n), ok && n > 0
	case pEncoding:
		a.b64, ok = true, string(v) == "b64"
	case pClusters:
		ok = string(v) == "all"
	case pReset, pWholeTopics, pTotals, pCheck:
		_, ok = parseBool(v)
	case pSort, pSearch, pTopic:
		ok = len(v) > 0 && len(v) <= engine.NameBytesMax
	case pWatch:
		a.watch, ok = parseBool(v)
	case pCAS:
		a.cas, ok = parseUint(v, 1<<63-1)
	case pTTL:
		a.ttlMs, ok = parseMs(v, wire.TTLMsMax)
	case pRaw:
		a.raw, ok = parseBool(v)
	case pPrefix:
		a.prefix, ok = v, len(v) <= engine.KVKeyBytesMax
	case pAfter:
		a.after, ok = v, len(v) <= engine.KVKeyBytesMax
	case pToken:
		a.token, ok = v, len(v) > 0 && len(v) <= cursorBytesMax
	case pCursor: // a whole topic's grows with its partitions
		a.cursor, ok = v, len(v) > 0
	case pCursorOf:
		ok = a.putCursorOf(v)
	case pTypes, pSkipTypes:
		a.types, ok = v, len(v) <= typeListMax
	case pPageSize:
		n, ok = parseUint(v, 1<<31)
		a.pageSize = int(n)
	case pStream:
		ok = a.putStream(v)
	case pCount:
		n, ok = parseUint(v, 1<<32-1)
		a.count = uint32(n)
	case pDedupe:
		a.dedupe, ok = parseBool(v)
	case pHeaders:
		a.headers, ok = v, len(v) > 0 && len(v) <= headerListMax
	case pWriter, pFrom, pTo, pName:
		ok = a.putWriterParam(p, v)
	default:
		ok = a.putQueueParam(p, v)
	}
	return ok
}

func (a *args) putQueueParam(p param, v []byte) (ok bool) {
	switch p {
	case pDelay:
		a.delayMs, ok = parseDelay(v)
	case pDeliverAt:
		a.deliverAtMs, ok = parseUnixMs(v, wire.DeliverAtMsMax)
	case pLease:
		a.leaseMs, ok = parseMs(v, engine.QueueLeaseMsMax)
		ok = ok && a.leaseMs > 0
	case pReceipt, pAck:
		a.receipt, ok = engine.ParseReceipt(v)
	case pReason:
		a.reason, ok = v, true
	case pState:
		ok = string(v) == engine.Leased || string(v) == engine.Delayed || string(v) == engine.Dead
	}
	return ok
}

// mayKeepHeaders rejects the token's header, which every reader of the topic would see, and headers that a follower
// does not forward.
func mayKeepHeaders(list []byte) bool {
	for name := range bytes.SplitSeq(list, []byte(",")) {
		if name = bytes.TrimSpace(name); httpparse.EqualFold(name, "authorization") || proxy.IsHopField(name) {
			return false
		}
	}
	return true
}

// putCursorOf takes the cursor of a.partition.
func (a *args) putCursorOf(v []byte) bool {
	if a.cursors == nil {
		a.cursors = map[uint32][]byte{}
	}
	a.cursor, a.cursors[a.partition] = v, v
	return len(v) > 0 && len(v) <= cursorBytesMax
}

// putStream takes a duration in milliseconds, or y for a stream without an end.
func (a *args) putStream(v []byte) bool {
	if string(v) == "y" {
		a.streamMs = streamEndless
		return true
	}
	n, ok := parseUint(v, streamMsMax)
	a.streamMs = int64(n)
	return ok
}

func (a *args) putOffset(v []byte) (ok bool) {
	switch string(v) {
	case "earliest", "-1":
		a.start, ok = startEarliest, true
	case "latest":
		a.start, ok = startLatest, true
	default:
		a.start = startOffset
		a.offset, ok = parseUint(v, 1<<63-1)
	}
	return ok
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

// parseUint reads plain decimal digits, at most max.
func parseUint(v []byte, max uint64) (uint64, bool) {
	if len(v) == 0 || len(v) > 19 {
		return 0, false
	}
	var n uint64
	for _, c := range v {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + uint64(c-'0')
	}
	return n, n <= max
}

func parseBool(v []byte) (value, ok bool) {
	switch string(v) {
	case "1", "true":
		return true, true
	case "0", "false":
		return false, true
	}
	return false, false
}
