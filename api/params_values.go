package api

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"ayder/api/plain"
	"ayder/api/proxy"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/engine"
	"ayder/httpparse"
	"ayder/internal/fileformat"
	"ayder/internal/units"
)

// paramForm is the values that a parameter may have. The functions that make one take a store function, which puts an
// accepted value into the args. For texts and booleans it may be nil, if the handler reads args.set or args.query.
type paramForm struct {
	want   string                        // describes the values, in an error message
	read   func(a *args, v []byte) bool  // checks and stores one; on the produce path it must not allocate
	number func(v []byte) (uint64, bool) // of a numeric form: the value without its unit
}

const (
	seeReference = "what /docs/reference lists for it"
	anyLength    = math.MaxInt
)

// describedAs returns f with another text for want.
func (f paramForm) describedAs(want string) paramForm {
	f.want = want
	return f
}

// plainText returns an accepted value as the plain lane reads it: a number has lost its unit, and a limit may have been
// lowered.
func (f *paramForm) plainText(v []byte) string {
	if f.number == nil {
		return string(v)
	}
	n, _ := f.number(v)
	return strconv.FormatUint(n, 10)
}

// as is a form with a reader of its own.
func as(want string, read func(*args, []byte) bool) paramForm {
	return paramForm{want: want, read: read}
}

func textForm(want string, valid func([]byte) bool, store func(*args, []byte)) paramForm {
	return as(want, func(a *args, v []byte) bool {
		ok := valid(v)
		if ok && store != nil {
			store(a, v)
		}
		return ok
	})
}

func asText(least, most int, store func(*args, []byte)) paramForm {
	return as(wantText(least, most), func(a *args, v []byte) bool {
		ok := len(v) >= least && len(v) <= most
		if ok && store != nil {
			store(a, v)
		}
		return ok
	})
}

func wantText(least, most int) string { return fmt.Sprintf("a text of %d to %d bytes", least, most) }

// asBytes is asText for a value of which the length is not all that there is to say.
func asBytes(least, most int, store func(*args, []byte)) paramForm {
	return asText(least, most, store).describedAs(seeReference)
}

func asWord(word string, store func(*args, []byte)) paramForm {
	return textForm(word, func(v []byte) bool { return string(v) == word }, store)
}

func asName(store func(*args, []byte)) paramForm {
	return textForm("1 to 249 characters of A-Z a-z 0-9 . _ -", engine.ValidName[[]byte], store)
}

// asPosition is a writer's position.
func asPosition(least int, store func(*args, []byte)) paramForm {
	valid := func(v []byte) bool { return len(v) >= least && len(v) <= broker.PositionBytesMax && utf8.Valid(v) }
	return textForm(wantText(least, broker.PositionBytesMax), valid, store)
}

func asBool(store func(*args, bool)) paramForm {
	return as("1, true, 0 or false", func(a *args, v []byte) bool {
		on, ok := parseBool(v)
		if ok && store != nil {
			store(a, on)
		}
		return ok
	})
}

func numberForm(want string, parse func([]byte) (uint64, bool), store func(*args, uint64)) paramForm {
	return paramForm{want: want, number: parse, read: func(a *args, v []byte) bool {
		n, ok := parse(v)
		if ok {
			store(a, n)
		}
		return ok
	}}
}

func asNumber(most uint64, store func(*args, uint64)) paramForm {
	return as("a whole number, 0 or more", func(a *args, v []byte) bool {
		n, ok := parseUint(v, most)
		if ok {
			store(a, n)
		}
		return ok
	})
}

// asDuration stores milliseconds.
func asDuration(least, most uint64, store func(*args, uint64)) paramForm {
	return numberForm(wantDuration(least, most), func(v []byte) (uint64, bool) {
		ms, ok := parseMs(v, most)
		return ms, ok && ms >= least
	}, store)
}

func wantDuration(least, most uint64) string {
	return fmt.Sprintf("%d to %d milliseconds, as a number or with %s", least, most, units.DurationUnits)
}

func asUnixMs(most uint64, store func(*args, uint64)) paramForm {
	parse := func(v []byte) (uint64, bool) { return parseWith(units.ParseRounded, v, most) }
	return numberForm("a Unix time in milliseconds, like 1798221600000", parse, store)
}

func asSize(most int64, store func(*args, uint64)) paramForm {
	want := "a size from 1 to " + units.FormatSize(most) + ", in bytes or with " + units.SizeUnits
	return numberForm(want, func(v []byte) (uint64, bool) {
		n, ok := parseWith(units.ParseSize, v, uint64(most))
		return n, ok && n > 0
	}, store)
}

// asLimit lowers a limit that is too high for a page, instead of refusing it.
func asLimit() paramForm {
	f := as("a whole number, 1 or more", func(a *args, v []byte) bool {
		n, ok := parseUint(v, 1<<63-1)
		a.limit, a.streamLimit = int(min(n, consumeLimitMax)), int(n)
		return ok && n > 0
	})
	f.number = func(v []byte) (uint64, bool) {
		n, ok := parseUint(v, 1<<63-1)
		return min(n, consumeLimitMax), ok
	}
	return f
}

func asReceipt() paramForm {
	return as("the receipt of a message that a take has returned", func(a *args, v []byte) (ok bool) {
		a.receipt, ok = broker.ParseReceipt(v)
		return ok
	})
}

func isJobState(_ *args, v []byte) bool {
	return string(v) == engine.Leased || string(v) == engine.Delayed || string(v) == engine.Dead
}

func isRowFormat(_ *args, v []byte) bool { return plain.IsRowFormat(string(v)) }

// asAge has no upper limit, because the response says which time it covers.
func asAge() paramForm {
	return as("a time above 0, in milliseconds or with "+units.DurationUnits, func(_ *args, v []byte) bool {
		d, ok := units.ParseDurationOrMs(string(v))
		return ok && d > 0
	})
}

func isSeconds(_ *args, v []byte) bool {
	n, err := strconv.ParseFloat(string(v), 64)
	return err == nil && n > 0 && n <= plain.ProfileSecondsMax
}

func (a *args) putConcern(v []byte) bool {
	switch string(v) {
	case "sync-majority":
		a.concern = broker.ConcernMajority
	case "async":
		a.concern = broker.ConcernAsync
	case "sync-all":
		a.concern = broker.ConcernAll
	default:
		return false
	}
	return true
}

// putKeepHeaders rejects the token's header, which every reader of the topic would see, and headers that a follower
// does not forward.
func (a *args) putKeepHeaders(list []byte) bool {
	if len(list) == 0 || len(list) > headerListMax {
		return false
	}
	for name := range bytes.SplitSeq(list, []byte(",")) {
		if name = bytes.TrimSpace(name); httpparse.EqualFold(name, "authorization") || proxy.IsHopField(name) {
			return false
		}
	}
	if bytes.IndexByte(list, '*') >= 0 {
		a.ensureSender().warning = "keep_headers has no wildcard, so list each header by its name"
	}
	a.headers = list
	return true
}

func (a *args) putHeader(v []byte) bool {
	a.headers = v
	return bytes.IndexByte(v, ':') > 0
}

func (a *args) putFormat(v []byte) (ok bool) {
	if a.binary = string(v) == "batch"; a.binary {
		return true
	}
	a.format, ok = fileformat.Parse(string(v))
	return ok
}

func (a *args) putDates(v []byte) (ok bool) {
	a.dates, ok = fileformat.ParseDateOrder(string(v))
	return ok
}

// putDelay takes a negative delay for none: a program that subtracts the present from a due time may be late.
func (a *args) putDelay(v []byte) (ok bool) {
	if len(v) > 0 && v[0] == '-' {
		_, ok = units.ParseDurationOrMs(string(v))
		return ok
	}
	a.delayMs, ok = parseMs(v, wire.DelayMsMax)
	return ok
}

// ensureMove returns a.move, which the first of a writer's parameters allocates.
func (a *args) ensureMove() *broker.Move {
	if a.move == nil {
		a.move = new(broker.Move)
	}
	return a.move
}

// ensureImport returns a.imported, which the first of its parameters allocates.
func (a *args) ensureImport() *importArgs {
	if a.imported == nil {
		a.imported = new(importArgs)
	}
	return a.imported
}

func (a *args) putCharset(v []byte) bool {
	a.ensureImport().charset = string(v)
	return fileformat.IsEncoding(a.imported.charset)
}

// putCursorOf takes the cursor of a.partition.
func (a *args) putCursorOf(v []byte) {
	if a.cursors == nil {
		a.cursors = map[uint32][]byte{}
	}
	a.cursor, a.cursors[a.partition] = v, v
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

func (a *args) putHistory(v []byte) (ok bool) {
	a.history, ok = broker.ParseHistory(v)
	return ok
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

// parseMs reads a duration of at most max milliseconds. Like parseWith, it reads plain digits without allocating.
func parseMs(v []byte, max uint64) (uint64, bool) {
	if ms, ok := parseUint(v, max); ok {
		return ms, true
	}
	d, ok := units.ParseDurationOrMs(string(v))
	ms := uint64(d.Milliseconds())
	return ms, ok && ms <= max && (d == 0 || d >= time.Millisecond)
}

// parseWith reads a number of at most max, with parse unless it is plain digits.
func parseWith(parse func(string) (int64, bool), v []byte, max uint64) (uint64, bool) {
	if n, ok := parseUint(v, max); ok {
		return n, true
	}
	n, ok := parse(string(v))
	return uint64(n), ok && n >= 0 && uint64(n) <= max
}
