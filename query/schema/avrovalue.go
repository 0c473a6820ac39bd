package schema

import (
	"encoding/hex"
	"math"
	"math/big"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/avro"

	"ayder/query"
)

const (
	nanosecondsPerDay = 24 * int64(time.Hour)
	secondsPerDay     = 24 * 60 * 60
)

// logicalValue interprets a number of logical type t.
//
// Timestamps are times. Dates, times of day, durations and UUIDs become text that sorts the same way, or that has a
// standard form. Decimals are exact numbers. A time of day longer than a day stays a number.
func (w *avroWalk) logicalValue(t *avroType, i int64) query.Value {
	switch t.logical {
	case timestamp:
		return query.TimeAt(t.seconds(i))
	case localTimestamp:
		return query.LocalTimeAt(t.seconds(i))
	case date:
		return w.textOf(time.Unix(i*secondsPerDay, 0).UTC().AppendFormat(w.text, "2006-01-02"))
	case timeOfDay:
		if i < 0 || i >= nanosecondsPerDay/t.unit {
			break
		}
		format := "15:04:05.000"
		if t.unit < 1e6 {
			format = "15:04:05.000000"
		}
		return w.textOf(time.Unix(0, i*t.unit).UTC().AppendFormat(w.text, format))
	}
	return query.IntValue(i)
}

// seconds splits a timestamp of type t.
func (t *avroType) seconds(i int64) (seconds, nanos int64) {
	perSecond := 1e9 / t.unit
	return i / perSecond, i % perSecond * t.unit
}

// logicalBytes is what bytes of type t mean.
func (w *avroWalk) logicalBytes(t *avroType, b []byte) query.Value {
	switch {
	case t.logical == decimal:
		return w.decimal(b, t.scale)
	case t.logical == uuid && len(b) == 16:
		text := w.text
		for i, end := range [...]int{4, 6, 8, 10, 16} {
			if i > 0 {
				text = append(text, '-')
			}
			text = hex.AppendEncode(text, b[[...]int{0, 4, 6, 8, 10}[i]:end])
		}
		return w.textOf(text)
	case t.logical == duration && len(b) == 12:
		return w.textOf(append(w.text, avro.DurationFromBytes(b).String()...))
	}
	return query.BytesValue(b)
}

// textOf makes a string of what text has more than w.text, which it replaces.
func (w *avroWalk) textOf(text []byte) query.Value {
	start := len(w.text)
	w.text = text
	return query.StringValue(text[start:])
}

var zeros = slices.Repeat([]byte{'0'}, decimalScaleMax)

// decimal is the number of which b has the digits, big-endian in two's complement.
func (w *avroWalk) decimal(b []byte, scale int) query.Value {
	for len(b) > 8 && ((b[0] == 0 && b[1] < 0x80) || (b[0] == 0xff && b[1] >= 0x80)) {
		b = b[1:] // it only says the sign
	}
	if len(b) > decimalBytesMax {
		return query.NullValue()
	}
	start := len(w.text)
	if len(b) <= 8 {
		w.text = strconv.AppendInt(w.text, int64Of(b), 10)
	} else {
		unscaled := new(big.Int).SetBytes(b)
		if b[0] >= 0x80 {
			unscaled.Sub(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
		}
		w.text = unscaled.Append(w.text, 10)
	}
	if scale > 0 {
		first := start
		if w.text[first] == '-' {
			first++
		}
		w.text = slices.Insert(w.text, first, zeros[:max(0, scale+1-len(w.text[first:]))]...)
		w.text = slices.Insert(w.text, len(w.text)-scale, '.')
	}
	return query.NumberValue(w.text[start:])
}

// int64Of reads up to eight bytes, big-endian in two's complement.
func int64Of(b []byte) int64 {
	var u uint64
	if len(b) > 0 && b[0] >= 0x80 {
		u = math.MaxUint64
	}
	for _, c := range b {
		u = u<<8 | uint64(c)
	}
	return int64(u)
}
