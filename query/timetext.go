package query

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"regexp"
	"strings"
	"sync"
	"time"
)

const timeBytesMax = 80

// mayBeTime rules out most text at once.
func mayBeTime(text []byte) bool {
	return len(text) >= len(time.DateOnly) && text[4] == '-' && text[7] == '-' && len(text) <= timeBytesMax
}

// parseTime reads a time. Without a zone it is UTC, and zoneless.
//
// It accepts RFC 3339 and the forms that SQL, Java and Python write:
//
//	2024-03-10   2024-03-10 08:00   2024-03-10t08:00:00.5z   2024-03-10 08:00:00,123 +0100
//	2024-03-10 08:00:00+01   2024-03-10 08:00:00 UTC   2024-03-10T08:00+01:00[Europe/Paris]
//
// Package time would need a layout for each, and allocates an error for every string that is not a time.
func parseTime(text []byte) (Value, bool) {
	if !mayBeTime(text) {
		return Value{}, false
	}
	r := timeReader{left: text}
	seconds, ok := usualSeconds(text)
	if !ok {
		return r.afterYear(r.number("", 4, 9999))
	}
	r.left = text[len(time.DateTime):]
	if nanos, ok := usualEnd(r.left); ok {
		return Value{kind: Time, bits: uint64(seconds), nanos: nanos}, true
	}
	return r.afterClock(seconds, r.fraction())
}

// usualSeconds reads the beginning of most times, 2024-03-10T08:00:00, eight bytes at once. It leaves leap seconds, the
// 29th of February, and whatever is malformed to a timeReader.
func usualSeconds(text []byte) (seconds int64, ok bool) {
	if len(text) < len(time.DateTime) || (text[10] != 'T' && text[10] != ' ') {
		return 0, false
	}
	// Digits become 0 to 9, and separators 0. Adding the limits sets the high bit of a byte that is more.
	const dateForm, dateLimits = 0x2d30302d30303030, 0x7f76767f76767676   // 0000-00-
	const clockForm, clockLimits = 0x30303a30303a3030, 0x767a7f767a7f7676 // 00:00:00
	date := binary.LittleEndian.Uint64(text) ^ dateForm
	clock := binary.LittleEndian.Uint64(text[11:]) ^ clockForm
	tens, ones := text[8]-'0', text[9]-'0'
	if (date|(date+dateLimits)|clock|(clock+clockLimits))&0x8080808080808080 != 0 || tens > 9 || ones > 9 {
		return 0, false
	}
	date, clock = date*10+date>>8, clock*10+clock>>8 // each byte has the number of two digits that begins there
	year, month := uint32(byte(date))*100+uint32(byte(date>>16)), byte(date>>40)
	day, hour := uint32(tens*10+ones), uint32(byte(clock))
	if year == 0 || month-1 >= 12 || hour >= 24 || day-1 >= uint32(daysBefore[month]-daysBefore[month-1]) {
		return 0, false
	}
	leap := year // the last whose leap day may have passed
	if month <= 2 {
		leap--
	}
	const daysTo1970 = 719_528 // from January 1 of the year 0, without its leap day
	days := int64(365*year+leap/4-leap/100+leap/400+uint32(daysBefore[month-1])+day) - daysTo1970
	return days*secondsPerDay + int64(hour*3600+uint32(byte(clock>>24))*60+uint32(byte(clock>>48))), true
}

// daysBefore each month, in a year without a leap day.
var daysBefore = [...]uint16{0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365}

// usualEnd reads what follows the seconds, if that is Z or like .123Z.
func usualEnd(text []byte) (nanos int32, ok bool) {
	places := len(text) - len(".Z")
	if places < 1 || places > 9 || text[0] != '.' || text[len(text)-1] != 'Z' {
		return 0, string(text) == "Z"
	}
	for _, c := range text[1 : 1+places] {
		if c-'0' > 9 {
			return 0, false
		}
		nanos = nanos*10 + int32(c-'0')
	}
	return nanos * int32(powersOfTen[9-places]), true
}

func (r *timeReader) afterYear(year int64) (Value, bool) {
	month, day := r.number("-", 2, 12), r.number("-", 2, 31)
	date := time.Date(int(year), time.Month(month), int(day), 0, 0, 0, 0, time.UTC)
	if month == 0 || day == 0 || (day > 28 && date.Day() != int(day)) {
		return Value{}, false
	}
	if r.take("T") || r.take(" ") || r.take("t") {
		return r.afterClock(date.Unix(), r.clock())
	}
	return TimeAt(date.Unix(), 0).as(zoneless), r.done()
}

// afterClock reads the zone of a time, if it has one.
func (r *timeReader) afterClock(seconds, nanos int64) (Value, bool) {
	if len(r.left) == 0 {
		return TimeAt(seconds, nanos).as(zoneless), r.done()
	}
	return TimeAt(seconds-r.zone(), nanos), r.done()
}

// parseShownTime reads what appendTime wrote, whose year may be negative or have more than four digits.
func parseShownTime(text []byte) (Value, bool) {
	r := timeReader{left: text}
	year := r.sign() * r.number("", min(r.digits(), 12), 1e12)
	return r.afterYear(year)
}

// parseDuration reads seconds as Protobuf's JSON has them: "-1.5s".
func parseDuration(text []byte) (Value, bool) {
	r := timeReader{left: text}
	sign := r.sign()
	seconds := r.number("", min(r.digits(), 18), 1e18)
	nanos := r.fraction()
	return DurationValue(sign*seconds, sign*nanos), r.take("s") && r.done()
}

// timeReader consumes text from the front.
type timeReader struct {
	left   []byte
	failed bool
}

func (r *timeReader) done() bool { return !r.failed && len(r.left) == 0 }

// take skips s if that comes next.
func (r *timeReader) take(s string) bool {
	if len(r.left) < len(s) || string(r.left[:len(s)]) != s {
		return false
	}
	r.left = r.left[len(s):]
	return true
}

func (r *timeReader) sign() int64 {
	if r.take("-") {
		return -1
	}
	return 1
}

// digits counts those that come next.
func (r *timeReader) digits() int { return countDigits(r.left) }

// number reads a separator, which may be empty, and so many digits.
func (r *timeReader) number(separator string, width int, most int64) (n int64) {
	end := len(separator) + width
	if width == 0 || len(r.left) < end || (separator != "" && r.left[0] != separator[0]) {
		r.failed = true
		return 0
	}
	for _, c := range r.left[len(separator):end] {
		if n = n*10 + int64(c-'0'); c-'0' > 9 || n > most {
			r.failed = true
		}
	}
	r.left = r.left[end:]
	return n
}

// fraction reads the nanoseconds, if there are any. Further digits are dropped.
func (r *timeReader) fraction() int64 {
	if !r.take(".") && !r.take(",") {
		return 0
	}
	width := min(r.digits(), 9)
	nanos := r.number("", width, 1e9) * powersOfTen[9-width]
	r.left = r.left[r.digits():]
	return nanos
}

// clock reads a time of day, as nanoseconds. A leap second is the last instant of its minute, so it stays in its day.
func (r *timeReader) clock() int64 {
	nanos := (r.number("", min(r.digits(), 2), 23)*60 + r.number(":", 2, 59)) * 60e9
	if r.take(":") {
		nanos += min(r.number("", 2, 60)*1e9+r.fraction(), 60e9-1)
	}
	return nanos
}

// zone reads the offset from UTC, in seconds.
func (r *timeReader) zone() (seconds int64) {
	switch {
	case r.take("Z"), r.take("z"), r.take(" UTC"):
	case r.take("+"), r.take(" +"):
		seconds = r.offset()
	case r.take("-"), r.take(" -"):
		seconds = -r.offset()
	default:
		return 0
	}
	if bytes.HasSuffix(r.left, []byte("]")) && r.take("[") { // the zone's name adds nothing to its offset
		r.left = nil
	}
	return seconds
}

func (r *timeReader) offset() int64 {
	seconds := r.number("", 2, 24) * 3600
	if r.take(":") || r.digits() > 0 {
		seconds += r.number("", 2, 60) * 60
	}
	return seconds
}

// orderTexts orders strings by their bytes, except that a time stands where its spelling in UTC would. So times are in
// the order of time, and the order is still total where a field holds other text as well.
func orderTexts(a, b []byte) int {
	if !mayBeTime(a) && !mayBeTime(b) {
		return bytes.Compare(a, b)
	}
	s, aIsTime := parseTime(a)
	t, bIsTime := parseTime(b)
	var buf [timeBytesMax]byte
	order := 0
	switch {
	case aIsTime && bIsTime:
		order, _ = s.compare(t)
	case aIsTime:
		order = bytes.Compare(s.sortable(buf[:0]), b)
	case bIsTime:
		order = bytes.Compare(a, t.sortable(buf[:0]))
	}
	if order == 0 {
		return bytes.Compare(a, b)
	}
	return order
}

// sortable appends a Time as text of fixed width. An offset can carry a time past 9999, which has no such text.
func (v Value) sortable(b []byte) []byte {
	const first, last = -62167219200, 253402300799 // seconds of the years 0 to 9999
	at := time.Unix(v.Int(), int64(v.nanos))
	if v.Int() < first {
		at = time.Unix(first, 0)
	} else if v.Int() > last {
		at = time.Unix(last, 1e9-1)
	}
	return at.UTC().AppendFormat(b, "2006-01-02T15:04:05.000000000Z")
}

const clockBytesMax = len("15:04:05.999999999")

// parseClock reads a time of day such as 8:00 or 08:00:00.000, as nanoseconds.
func parseClock(text []byte) (nanos int64, ok bool) {
	if len(text) < len("8:00") || len(text) > clockBytesMax || (text[1] != ':' && text[2] != ':') {
		return 0, false
	}
	r := timeReader{left: text}
	nanos = r.clock()
	return nanos, r.done()
}

const (
	monthNames   = "jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec"
	weekdayNames = "mon|tue|wed|thu|fri|sat|sun"
)

var otherDate = sync.OnceValue(func() *regexp.Regexp {
	const day, year = `(?:[0-2]?\d|3[01])`, `(?:19\d\d|20\d\d|0001|9999)`
	return regexp.MustCompile(`(?i)^(?:` +
		day + `/` + day + `/(?:\d\d|` + year + `)|` + day + `(?:-` + day + `-|\.` + day + `\.)` + year + `|` +
		year + `[-/](?:\d[-/]` + day + `|[01]\d[-/]\d)|\d\d?:\d\d(?::\d\d)? ?[ap]m|` +
		`(?:(?:` + weekdayNames + `)[a-z]*,? )?` +
		`(?:\d\d?[-/ ](?:` + monthNames + `)[a-z]*[-/ ]\d\d(?:\d\d)?|` +
		`(?:` + monthNames + `)[a-z]*\.? +\d\d?,? [\d:]{4,8})` +
		`)(?:$|[ T,:])`)
})

// isOtherDate reports whether text is a date in a spelling whose bytes are not in the order of time, such as
// 15/03/2024 or Mar 15, 2024, or a time of day such as 9:55 AM.
func isOtherDate(text []byte) bool {
	if len(text) < len("1/1/24") || len(text) > timeBytesMax {
		return false
	}
	if text[0]-'0' <= 9 { // most text is ruled out without the regular expression
		n := (&timeReader{left: text}).digits()
		separators := "/-. "
		if text[len(text)-1]|0x20 == 'm' {
			separators = "/-. :"
		}
		return n <= 4 && strings.IndexByte(separators, text[n]) >= 0 && otherDate().Match(text)
	}
	return text[len(text)-1] < 'a' && beginsLikeMonthOrDay(text) && otherDate().Match(text)
}

// fullNames are those of the months and weekdays, by their first letter.
var fullNames = [...][]string{
	'a': {"april", "august"}, 'd': {"december"}, 'f': {"february", "friday"}, 'j': {"january", "june", "july"},
	'm': {"march", "may", "monday"}, 'n': {"november"}, 'o': {"october"}, 's': {"september", "saturday", "sunday"},
	't': {"tuesday", "thursday"}, 'w': {"wednesday"},
}

// beginsLikeMonthOrDay reports whether the first word is such a name, or at least three of its first letters.
func beginsLikeMonthOrDay(text []byte) bool {
	if len(text) == 0 || int(text[0]|0x20) >= len(fullNames) {
		return false
	}
	for _, name := range fullNames[text[0]|0x20] {
		n := 1
		for n < min(len(text), len(name)) && text[n]|0x20 == name[n] {
			n++
		}
		if n >= len("jan") && (n == len(text) || text[n]|0x20-'a' >= 26) {
			return true
		}
	}
	return false
}

// mayMeanTime tells text that may be a time in some spelling from a word such as "v2", which just differs from each.
func mayMeanTime(text []byte) bool {
	word, rest, _ := bytes.Cut(text[:min(len(text), timeBytesMax)], []byte(" "))
	if len(rest) > len("am") && rest[0] > '9' && numeral(word) { // "12 Main St"
		return beginsLikeMonthOrDay(rest)
	}
	return hasDigit(text) &&
		(len(bytes.Trim(word, "0123456789-/.:,+TZ")) == 0 || beginsLikeMonthOrDay(text) || isOtherDate(text))
}

// orderSpellings compares two texts that are not both times, for `<` and the like if ordered, and else for `=`. isTime
// says that one of them is. ok is false where their bytes would give a wrong answer.
func orderSpellings(a, b []byte, isTime, ordered bool) (order int, ok bool) {
	if isTime {
		return 1, !ordered && !(mayMeanTime(a) && mayMeanTime(b))
	}
	if s, ok := parseClock(a); ok {
		if t, ok := parseClock(b); ok {
			return cmp.Compare(s, t), true
		}
	}
	return orderWords(a, b), !ordered || !isOtherDate(b) || !isOtherDate(a)
}

// isPlainText reports whether text is compared by its bytes with all that is no time.
func isPlainText(text []byte) bool {
	n := (&timeReader{left: text}).digits()
	likeClock := n > 0 && n <= 2 && n < len(text) && text[n] == ':' // also a duration such as 25:00
	return !likeClock && !isOtherDate(text)
}
