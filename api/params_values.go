package api

import (
	"fmt"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/fileformat"
	"ayder/internal/units"
)

// parseMs reads a duration of at most max milliseconds. Like the next two, it reads plain digits without allocating.
func parseMs(v []byte, max uint64) (uint64, bool) {
	if ms, ok := parseUint(v, max); ok {
		return ms, true
	}
	d, ok := units.ParseDurationOrMs(string(v))
	ms := uint64(d.Milliseconds())
	return ms, ok && ms <= max && (d == 0 || d >= time.Millisecond)
}

// parseUnixMs reads a point in time.
func parseUnixMs(v []byte, max uint64) (uint64, bool) { return parseWith(units.ParseRounded, v, max) }

// parseSize reads a number of bytes.
func parseSize(v []byte, max uint64) (uint64, bool) { return parseWith(units.ParseSize, v, max) }

func parseWith(parse func(string) (int64, bool), v []byte, max uint64) (uint64, bool) {
	if n, ok := parseUint(v, max); ok {
		return n, true
	}
	n, ok := parse(string(v))
	return uint64(n), ok && n >= 0 && uint64(n) <= max
}

// parseDelay takes a negative delay for none: a program that subtracts the present from a due time may be late.
func parseDelay(v []byte) (uint64, bool) {
	if len(v) > 0 && v[0] == '-' {
		_, ok := units.ParseDurationOrMs(string(v))
		return 0, ok
	}
	return parseMs(v, wire.DelayMsMax)
}

// plainText is a parameter that was put, as the plain lane reads it: a number has lost its unit, and a limit may have
// been lowered.
func (a *args) plainText(p param, v []byte) string {
	switch p {
	case pLimit:
		return fmt.Sprint(a.limit)
	case pMaxBytes:
		return fmt.Sprint(a.maxBytes)
	case pTimeout:
		return fmt.Sprint(a.timeoutMs)
	case pWait:
		return fmt.Sprint(a.waitMs)
	case pSince:
		return fmt.Sprint(a.sinceMs)
	}
	return string(v)
}

// valid describes the values that args.put accepts.
func (p param) valid() string {
	duration := func(least, most uint64) string {
		return fmt.Sprintf("%d to %d milliseconds, as a number or with %s", least, most, units.DurationUnits)
	}
	text := func(least, most int) string { return fmt.Sprintf("a text of %d to %d bytes", least, most) }
	switch p {
	case pTimeout, pReadTimeout:
		return duration(0, wire.TimeoutMsMax)
	case pWait:
		return duration(0, waitMsMax)
	case pTTL:
		return duration(0, wire.TTLMsMax)
	case pDelay:
		return duration(0, wire.DelayMsMax)
	case pLease:
		return duration(1, engine.QueueLeaseMsMax)
	case pTime, pSince, pDeliverAt:
		return "a Unix time in milliseconds, like 1798221600000"
	case pMaxBytes:
		return "a size from 1 to " + units.FormatSize(consumeBytesMax) + ", in bytes or with " + units.SizeUnits
	case pPartition, pCount, pPageSize, pGeneration, pExpected, pCAS:
		return "a whole number, 0 or more"
	case pLimit:
		return "a whole number, 1 or more"
	case pOffset:
		return "a whole number, earliest or latest"
	case pDurable, pNull, pTiming, pEnvelope, pReset, pWholeTopics, pTotals, pCheck, pWatch, pRaw, pDedupe:
		return "1, true, 0 or false"
	case pKey:
		return text(0, wire.KeyBytesMax)
	case pKeyPrefix:
		return text(1, wire.KeyBytesMax)
	case pHeader:
		return "name:value"
	case pIdem:
		return text(1, wire.IdemBytesMax)
	case pWriter, pName:
		return "1 to 249 characters of A-Z a-z 0-9 . _ -"
	case pFrom:
		return text(0, broker.PositionBytesMax)
	case pTo:
		return text(1, broker.PositionBytesMax)
	case pConcern:
		return "sync-majority, sync-all or async"
	case pConsistency:
		return "leader"
	case pClusters:
		return "all"
	case pEncoding:
		return "b64"
	case pState:
		return "leased, delayed or dead"
	case pFormat:
		return fileformat.Names
	case pTextColumns:
		return "a list of column names, or *"
	case pRoute:
		return "key"
	case pReceipt, pAck:
		return "the receipt of a message that a take has returned"
	case pKeepHeaders:
		return "a list of header names, without Authorization and hop-by-hop headers"
	}
	return "what /docs/reference lists for it"
}
