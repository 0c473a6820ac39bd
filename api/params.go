package api

import (
	"fmt"
	"strings"

	"ayder/api/plain"
	"ayder/api/wire"
	"ayder/engine"
	"ayder/internal/fileformat"
)

// param is a query parameter: the number of its row in paramTable, and of its bit in a paramSet.
//
// Each route lists the parameters that it accepts. An unknown or repeated one is refused by name, because ignoring a
// misspelt idempotency_key would silently drop the guarantee that it asks for.
type param uint8

const (
	pUnknown param = iota

	pPartition
	pKey
	pIdem
	pTimeout
	pTiming
	pTime
	pConcern
	pDurable
	pExpected
	pKeepHeaders
	pNull
	pDelay
	pDeliverAt
	pDedupe
	pLinger

	pKeyFrom
	pIdemFrom
	pEcho
	pEchoIf
	pIgnoreParams

	pEnvelope
	pRoute
	pFormat
	pTextColumns
	pDates
	pColumns
	pSkipLines
	pCharset
	pWriter
	pName
	pFrom
	pTo

	pOffset
	pHistory
	pLimit
	pMaxBytes
	pEncoding
	pConsistency
	pMaxAge
	pWait
	pStreamMs
	pSince
	pReadTimeout
	pMember
	pGeneration
	pHeader
	pKeyPrefix
	pAnyKey
	pPattern
	pUntil
	pSynced
	pCompress

	pCAS
	pTTL
	pIncrement
	pRaw
	pWatch
	pPrefix
	pAfter

	pToken
	pCursor
	pCursorOf
	pPageSize
	pStream
	pCount
	pHeaders
	pTypes
	pSkipTypes

	pLease
	pReceipt
	pAck
	pReason

	pState
	pSort
	pSearch
	pTopic
	pWholeTopics
	pTotals
	pReset
	pCheck
	pLocal
	pIgnoreFullDisk
	pClusters
	pSeconds
	pDebug
	pGC
	pAge
	pStep
	pRowFormat
	pPartial

	paramCount
)

// paramTable defines every query parameter.
var paramTable = [paramCount]struct {
	names string // its name, and after a space any other spelling
	form  paramForm
}{
	// Of produces.
	pPartition: {"partition", asNumber(1<<32-1, func(a *args, n uint64) { a.partition = uint32(n) })},
	pKey:       {"key", asText(0, wire.KeyBytesMax, func(a *args, v []byte) { a.key = v })},
	pIdem:      {"idempotency_key", asText(1, wire.IdemBytesMax, func(a *args, v []byte) { a.idem = v })},
	pTimeout:   {"timeout_ms", asDuration(0, wire.TimeoutMsMax, func(a *args, ms uint64) { a.timeoutMs = int64(ms) })},
	pTiming:    {"timing", asBool(func(a *args, on bool) { a.timing = on })},
	pTime:      {"ts_ms", asUnixMs(1<<63-1, func(a *args, ms uint64) { a.timeMs = ms })},
	pConcern:   {"concern", as("sync-majority, sync-all or async", (*args).putConcern)},
	pDurable:   {"durable", asBool(func(a *args, on bool) { a.durable = on })},
	pExpected:  {"expected_offset", asNumber(1<<63-1, func(a *args, n uint64) { a.expected = n })},
	pKeepHeaders: {
		"keep_headers",
		as("a list of header names, without Authorization and hop-by-hop headers", (*args).putKeepHeaders),
	},
	pNull:      {"null", asBool(func(a *args, on bool) { a.null = on })},
	pDelay:     {"delay_ms", as(wantDuration(0, wire.DelayMsMax), (*args).putDelay)},
	pDeliverAt: {"deliver_at_ms", asUnixMs(wire.DeliverAtMsMax, func(a *args, ms uint64) { a.deliverAtMs = ms })},
	pDedupe:    {"dedupe", asBool(func(a *args, on bool) { a.dedupe = on })},
	pLinger:    {"linger_ms", asDuration(0, lingerMsMax, func(a *args, ms uint64) { a.lingerMs = int64(ms) })},

	// Of produces whose sender cannot be changed.
	pKeyFrom:      {"key_from", as(wantKeyField, (*args).putKeyFrom)},
	pIdemFrom:     {"idempotency_key_from", as(wantKeyField, (*args).putIdemFrom)},
	pEcho:         {"echo", as(wantEcho, (*args).putEcho)},
	pEchoIf:       {"echo_if", as(wantEchoIf, (*args).putEchoIf)},
	pIgnoreParams: {"ignore_params", as(wantIgnored, (*args).putIgnored)},

	// Of batches of lines, and their writers.
	pEnvelope: {"envelope", asBool(func(a *args, on bool) { a.envelope = on })},
	pRoute:    {"route", asWord("key", nil)},
	pFormat:   {"format", as(fileformat.Names+", or batch", (*args).putFormat)},
	pTextColumns: {
		"text_columns",
		asText(1, anyLength, func(a *args, v []byte) { a.textColumns = v }).describedAs("a list of column names, or *"),
	},
	pColumns: {
		"columns",
		asText(1, anyLength, func(a *args, v []byte) { a.ensureImport().columns = string(v) }).
			describedAs("a list of column names"),
	},
	pSkipLines: {"skip_lines", asNumber(1<<31-1, func(a *args, n uint64) { a.ensureImport().skipLines = new(int(n)) })},
	pCharset:   {"charset", as(fileformat.Encodings, (*args).putCharset)},
	pDates:     {"dates", as(fileformat.DateOrders, (*args).putDates)},
	pWriter:    {"writer", asName(func(a *args, v []byte) { a.ensureMove().Writer = string(v) })},
	pName:      {"name", asName(func(a *args, v []byte) { a.ensureMove().Writer = string(v) })},
	pFrom:      {"from", asPosition(0, func(a *args, v []byte) { a.ensureMove().From = string(v) })},
	pTo:        {"to", asPosition(1, func(a *args, v []byte) { a.ensureMove().To = string(v) })},

	// Of reads.
	pOffset:      {"offset", as("a whole number, earliest or latest", (*args).putOffset)},
	pHistory:     {"history", as("the history of an earlier response", (*args).putHistory)},
	pLimit:       {"limit", asLimit()},
	pMaxBytes:    {"max_bytes", asSize(consumeBytesMax, func(a *args, n uint64) { a.maxBytes = int(n) })},
	pEncoding:    {"encoding", asWord("b64", func(a *args, _ []byte) { a.b64 = true })},
	pConsistency: {"consistency", asWord("leader", nil)},
	pMaxAge:      {"max_age_ms", asDuration(0, maxAgeMsMax, func(a *args, ms uint64) { a.maxAgeMs = int64(ms) })},
	pWait:        {"wait_ms", asDuration(0, waitMsMax, func(a *args, ms uint64) { a.waitMs = int64(ms) })},
	pStreamMs:    {"stream_ms", asDuration(0, waitMsMax, func(a *args, ms uint64) { a.streamMs = int64(ms) })},
	pSince:       {"from_ts_ms", asUnixMs(1<<63-1, func(a *args, ms uint64) { a.sinceMs = ms })},
	pReadTimeout: {
		"linearizable_timeout_ms",
		asDuration(0, wire.TimeoutMsMax, func(a *args, ms uint64) { a.readTimeoutMs = int64(ms) }),
	},
	pMember:     {"member", asName(func(a *args, v []byte) { a.member = v }).describedAs(seeReference)},
	pGeneration: {"generation", asNumber(1<<63-1, func(a *args, n uint64) { a.generation = n })},
	pHeader:     {"header", as("name:value", (*args).putHeader)},
	// An empty prefix is a variable left unset, and its ticket would show everybody's messages.
	pKeyPrefix: {"key_prefix", asText(1, wire.KeyBytesMax, func(a *args, v []byte) { a.prefix = v })},
	pAnyKey:    {"any_key", asAnyKey()},
	pPattern:   {"pattern", asText(1, engine.NameBytesMax, func(a *args, v []byte) { a.pattern = v })},
	pUntil:     {"until", asWord("end", nil)},
	pSynced:    {"synced", asBool(func(a *args, on bool) { a.synced = on })},
	pCompress:  {"compress", asCodec()},

	// Of keys and values.
	pCAS:       {"cas", asNumber(1<<63-1, func(a *args, n uint64) { a.cas = n })},
	pTTL:       {"ttl_ms", asDuration(0, wire.TTLMsMax, func(a *args, ms uint64) { a.ttlMs = ms })},
	pIncrement: {"increment", as("a whole number of 64 bits, which may be negative", (*args).putIncrement)},
	pRaw:       {"raw", asBool(func(a *args, on bool) { a.raw = on })},
	pWatch:     {"watch", asBool(func(a *args, on bool) { a.watch = on })},
	pPrefix:    {"prefix", asBytes(0, engine.KVKeyBytesMax, func(a *args, v []byte) { a.prefix = v })},
	pAfter:     {"after", asBytes(0, engine.KVKeyBytesMax, func(a *args, v []byte) { a.after = v })},

	// Of feeds.
	pToken: {"token", asBytes(1, cursorBytesMax, func(a *args, v []byte) { a.token = v })},
	// A whole topic's cursor grows with its partitions.
	pCursor: {"cursor", asBytes(1, anyLength, func(a *args, v []byte) { a.cursor = v })},
	// Also cursor1 and so on: the number is the partition's.
	pCursorOf:  {"cursor0", asBytes(1, cursorBytesMax, (*args).putCursorOf)},
	pPageSize:  {"pageSizeHint pagesizehint", asNumber(1<<31, func(a *args, n uint64) { a.pageSize = int(n) })},
	pStream:    {"stream", as(seeReference, (*args).putStream)},
	pCount:     {"n", asNumber(1<<32-1, func(a *args, n uint64) { a.count = uint32(n) })},
	pHeaders:   {"headers", asBytes(1, headerListMax, func(a *args, v []byte) { a.headers = v })},
	pTypes:     {"event-types", asBytes(0, typeListMax, func(a *args, v []byte) { a.types = v })},
	pSkipTypes: {"skip-event-types", asBytes(0, typeListMax, func(a *args, v []byte) { a.types = v })},

	// Of queue groups.
	pLease:   {"lease_ms", asDuration(1, engine.QueueLeaseMsMax, func(a *args, ms uint64) { a.leaseMs = ms })},
	pReceipt: {"receipt", asReceipt()},
	pAck:     {"ack", asReceipt()},
	pReason:  {"reason", asBytes(0, anyLength, func(a *args, v []byte) { a.reason = v })},

	// Of the plain lane alone, whose handlers read them from args.query.
	pState:       {"state", as("leased, delayed or dead", isJobState)},
	pSort:        {"sort", asBytes(1, engine.NameBytesMax, nil)},
	pSearch:      {"search", asBytes(1, engine.NameBytesMax, nil)},
	pTopic:       {"topic", asBytes(1, engine.NameBytesMax, nil)},
	pWholeTopics: {"whole_topics", asBool(nil)},
	pTotals:      {"totals", asBool(nil)},
	pReset:       {"reset", asBool(nil)},
	pCheck:       {"check", asBool(nil)},
	pLocal:       {"local", asBool(nil)},
	pClusters:    {"clusters", asWord("all", nil)},
	pSeconds:     {"seconds", as(fmt.Sprint("a number above 0, at most ", plain.ProfileSecondsMax), isSeconds)},
	pDebug:       {"debug", asNumber(2, func(*args, uint64) {}).describedAs("0, 1 or 2")},
	pGC:          {"gc", asBool(nil)},
	pAge:         {"since", asAge()},
	pStep:        {"step", asAge()},

	pIgnoreFullDisk: {"ignore_full_disk", asBool(nil)},

	// Of SQL.
	pRowFormat: {"format", as("json, ndjson, csv or spreadsheet", isRowFormat)},
	pPartial:   {"partial", asBool(nil)},
}

// paramName is one spelling of a parameter.
type paramName struct {
	name  string
	param param
}

// paramsByInitial indexes paramTable by the first byte of the names. Few share that and their length, so a lookup
// compares about one string, in less time than a map takes to hash it.
var paramsByInitial = func() (index [256][]paramName) {
	for p, row := range paramTable {
		for name := range strings.FieldsSeq(row.names) {
			index[name[0]] = append(index[name[0]], paramName{name, param(p)})
		}
	}
	return index
}()

// paramOf returns the parameter of that name, or pUnknown.
func paramOf(name []byte) param {
	if len(name) == 0 {
		return pUnknown
	}
	for _, known := range paramsByInitial[name[0]] {
		if known.name == string(name) {
			return known.param
		}
	}
	if _, ok := cursorOf(name); ok {
		return pCursorOf
	}
	return pUnknown
}

// named is paramOf for a route that takes the parameters of s. A name may mean different things on different routes.
func (s *paramSet) named(name []byte) param {
	for i := 0; len(name) > 0 && i < len(paramsByInitial[name[0]]); i++ {
		if known := &paramsByInitial[name[0]][i]; known.name == string(name) && s.has(known.param) {
			return known.param
		}
	}
	return pUnknown
}

// paramSet is a set of parameters. It has as many words as the table needs.
type paramSet [(paramCount + 63) / 64]uint64

func (s *paramSet) has(p param) bool { return s[p/64]&(1<<(p%64)) != 0 }
func (s *paramSet) add(p param)      { s[p/64] |= 1 << (p % 64) }
func (s *paramSet) remove(p param)   { s[p/64] &^= 1 << (p % 64) }

// with returns a copy of s that has these too.
func (s paramSet) with(more ...param) paramSet {
	for _, p := range more {
		s.add(p)
	}
	return s
}
