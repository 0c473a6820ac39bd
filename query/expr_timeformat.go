package query

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/internal/zones"
)

// formatItem is a piece of a format of strftime and strptime: a specifier such as %Y, or else a byte as it is.
type formatItem struct {
	letter   byte
	literal  bool
	unpadded bool // as in %-d
}

// timeNumbers are the specifiers that stand for numbers.
var timeNumbers = [256]struct {
	width, lowest, highest int
	of                     func(time.Time) int
}{
	'Y': {4, 0, 9999, time.Time.Year},
	'y': {2, 0, 99, func(t time.Time) int { return max(t.Year(), -t.Year()) % 100 }},
	'm': {2, 1, 12, dateParts["month"]},
	'd': {2, 1, 31, time.Time.Day},
	'j': {3, 1, 366, time.Time.YearDay},
	'H': {2, 0, 23, time.Time.Hour},
	'I': {2, 1, 12, func(t time.Time) int { return (t.Hour()+11)%12 + 1 }},
	'M': {2, 0, 59, time.Time.Minute},
	'S': {2, 0, 59, time.Time.Second},
	'g': {3, 0, 1e3, func(t time.Time) int { return t.Nanosecond() / 1e6 }},
	'f': {6, 0, 1e6, func(t time.Time) int { return t.Nanosecond() / 1e3 }},
	'n': {9, 0, 1e9, time.Time.Nanosecond},
	'w': {1, 0, 6, dateParts["dayofweek"]},
	'u': {1, 1, 7, isoWeekday},
	'V': {2, 1, 53, isoWeek},
	'G': {4, 0, 9999, func(t time.Time) int { return t.AddDate(0, 0, 4-isoWeekday(t)).Year() }},
}

// timeWords are the specifiers of names, with their layouts for package time.
var timeWords = map[byte]string{'a': "Mon", 'A': "Monday", 'b': "Jan", 'B': "January", 'p': "PM"}

func (item formatItem) isZone() bool {
	return !item.literal && (item.letter == 'z' || item.letter == 'Z')
}

var formatShorthands = strings.NewReplacer("%%", "%%", "%T", "%H:%M:%S", "%X", "%H:%M:%S", "%F", "%Y-%m-%d",
	"%x", "%Y-%m-%d", "%c", "%Y-%m-%d %H:%M:%S")

const timeFormatBytesMax = 200

// prepareFormat reads the second argument of e, which must not have the specifiers in refused.
func prepareFormat(e *Expr, refused string) ([]formatItem, error) {
	format, err := constantText(e, 1, "format")
	if len(format) > timeFormatBytesMax {
		return nil, exprError(e.Args[1], "the format of %s has more than %d bytes", e.Op, timeFormatBytesMax)
	}
	var items []formatItem
	for rest := formatShorthands.Replace(format); rest != ""; rest = rest[1:] {
		item := formatItem{letter: rest[0], literal: true}
		specifier := rest
		if rest[0] == '%' {
			if rest, item.unpadded = strings.CutPrefix(rest[1:], "-"); rest != "" {
				item.letter, item.literal = rest[0], rest[0] == '%'
			}
			known := item.literal || item.isZone() || timeNumbers[item.letter].width > 0 || timeWords[item.letter] != ""
			if rest == "" || !known || strings.IndexByte(refused, item.letter) >= 0 {
				return nil, exprError(e.Args[1], "%s does not support the specifier %.*s", e.Op,
					len(specifier)-len(rest)+1, specifier)
			}
		}
		items = append(items, item)
	}
	return items, err
}

func prepareStrftime(e *Expr) (evalFunc, error) {
	items, err := prepareFormat(e, "")
	if err != nil {
		return nil, err
	}
	showsZone := slices.ContainsFunc(items, formatItem.isZone)
	return withZone(e, func(c *calculator, args []Value, zone *zones.Zone) Value {
		if showsZone && args[0].variant == wallTime {
			c.uses.useOf(e, 0).refuseFor(e, &args[0], "has no zone after AT TIME ZONE: write strftime(t, format, zone)")
			return unfit
		}
		zone = cmp.Or(zone, zones.UTC)
		offset := time.Duration(zone.At(args[0].Int()*1000).OffsetMs) * time.Millisecond
		b, t := c.texts, args[0].utc().Add(offset)
		for _, item := range items {
			b = item.appendTo(b, t, zone, offset)
		}
		return c.text(b)
	})
}

// appendTo takes a time on the clocks of a zone, which have that offset.
func (item formatItem) appendTo(b []byte, t time.Time, zone *zones.Zone, offset time.Duration) []byte {
	switch {
	case item.literal:
		return append(b, item.letter)
	case item.letter == 'z':
		return appendOffset(b, offset)
	case item.letter == 'Z':
		return append(b, zone.Name()...)
	}
	number := &timeNumbers[item.letter]
	if number.width == 0 {
		return t.AppendFormat(b, timeWords[item.letter])
	}
	n := int64(number.of(t))
	for width := number.width; !item.unpadded && width > 1 && n >= 0 && n < powersOfTen[width-1]; width-- {
		b = append(b, '0')
	}
	return strconv.AppendInt(b, n, 10)
}

// appendOffset appends "+02" or "-03:30".
func appendOffset(b []byte, offset time.Duration) []byte {
	sign, layout := byte('+'), "15:04"
	if offset < 0 {
		sign = '-'
	}
	if offset%time.Hour == 0 {
		layout = "15"
	}
	return time.Time{}.Add(offset.Abs()).AppendFormat(append(b, sign), layout)
}

func prepareStrptime(e *Expr) (evalFunc, error) {
	items, err := prepareFormat(e, "GVZ")
	variant := uint8(zoneless)
	if slices.ContainsFunc(items, formatItem.isZone) {
		variant = 0
	}
	return func(_ *calculator, args []Value) Value {
		r := formatReader{timeReader: timeReader{left: bytes.TrimSpace(args[0].text)}, year: 1900, month: 1, day: 1}
		for _, item := range items {
			r.read(item)
		}
		return r.result().as(variant)
	}, err
}

// formatReader collects the parts of a time.
type formatReader struct {
	timeReader
	year, month, day, yearDay int
	hour                      int
	nanos                     int64 // the rest, less the zone's offset
}

func (r *formatReader) read(item formatItem) {
	switch letter := item.letter; {
	case item.literal && letter == ' ':
		r.left = bytes.TrimLeft(r.left, " \t")
	case item.literal:
		r.failed = r.failed || !r.take(string([]byte{letter}))
	case letter == 'a' || letter == 'A':
		r.name(7, letter == 'a', func(i int) string { return time.Weekday(i).String() })
	case letter == 'b' || letter == 'B':
		r.month = 1 + r.name(12, letter == 'b', func(i int) string { return time.Month(i + 1).String() })
	case letter == 'p':
		r.hour = r.hour%12 + 12*r.name(2, false, func(i int) string { return [...]string{"AM", "PM"}[i] })
	case letter == 'z':
		before := len(r.left)
		r.nanos -= r.zone() * 1e9
		r.failed = r.failed || len(r.left) == before
	default:
		r.readNumber(letter)
	}
}

// name reads one of count names, in any case, and returns which.
func (r *formatReader) name(count int, short bool, nameOf func(int) string) int {
	for i := range count {
		name := nameOf(i)
		if short {
			name = name[:3]
		}
		if len(r.left) >= len(name) && strings.EqualFold(string(r.left[:len(name)]), name) {
			r.left = r.left[len(name):]
			return i
		}
	}
	r.failed = true
	return 0
}

func (r *formatReader) readNumber(letter byte) {
	number := timeNumbers[letter]
	width := min(r.digits(), number.width)
	n := int(r.number("", width, int64(number.highest)))
	r.failed = r.failed || n < number.lowest
	switch letter {
	case 'Y':
		r.year = n
	case 'y':
		r.year = 1969 + (n+31)%100
	case 'm':
		r.month = n
	case 'd':
		r.day = n
	case 'j':
		r.yearDay = n
	case 'H':
		r.hour = n
	case 'I':
		r.hour = r.hour/12*12 + n%12 // %p may have come first
	case 'M':
		r.nanos += int64(n) * 60e9
	case 'S':
		r.nanos += int64(n) * 1e9
	case 'g', 'f', 'n':
		r.nanos += int64(n) * powersOfTen[9-width]
	}
}

func (r *formatReader) result() Value {
	t := time.Date(r.year, time.Month(r.month), r.day, 0, 0, 0, 0, time.UTC)
	valid := t.Day() == r.day
	if r.yearDay > 0 {
		t = time.Date(r.year, 1, r.yearDay, 0, 0, 0, 0, time.UTC)
		valid = t.Year() == r.year
	}
	if !valid || !r.done() {
		return unfit
	}
	return TimeAt(t.Unix()+int64(r.hour)*3600, r.nanos)
}
