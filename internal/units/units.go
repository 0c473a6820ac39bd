// Package units reads numbers, sizes and durations as people and programs write them: 1500.0, 512Mi, 2d. Settings, the
// client's flags and requests all use it, so that what one accepts the others do too.
package units

import (
	"math"
	"math/big"
	"regexp"
	"strconv"
	"time"
)

// What ParseSize and ParseDuration accept, for help and errors.
const (
	SizeUnits     = "KB to TB (powers of 1000) or KiB to TiB (powers of 1024), where the B is optional"
	DurationUnits = "ms, s, m, h, d or w"
)

// textBytesMax, and an exponent of two digits, bound the work that a number can cause.
const textBytesMax = 64

var (
	quantity    = regexp.MustCompile(`^([+-]?\d*\.?\d+(?:[eE][+-]?\d\d?)?)(?:\s*([A-Za-z]+))?$`)
	daysOrWeeks = regexp.MustCompile(`\d*\.?\d+[dw]`)

	noUnits    = map[string]int64{"": 1}
	countUnits = map[string]int64{"": 1, "K": 1e3, "M": 1e6}
	// A small m or g is left out: Docker reads 512m as mebibytes, and Kubernetes as half a byte.
	sizeUnits = map[string]int64{
		"": 1, "B": 1,
		"K": 1e3, "KB": 1e3, "kB": 1e3, "Ki": 1 << 10, "KiB": 1 << 10,
		"M": 1e6, "MB": 1e6, "Mi": 1 << 20, "MiB": 1 << 20,
		"G": 1e9, "GB": 1e9, "Gi": 1 << 30, "GiB": 1 << 30,
		"T": 1e12, "TB": 1e12, "Ti": 1 << 40, "TiB": 1 << 40,
	}
)

// parse reads a decimal number with one of the units, exactly. It returns nil for anything else.
func parse(text string, units map[string]int64) (n *big.Rat, factor int64) {
	if len(text) > textBytesMax {
		return nil, 0
	}
	m := quantity.FindStringSubmatch(text)
	if m == nil || units[m[2]] == 0 {
		return nil, 0
	}
	n, _ = new(big.Rat).SetString(m[1])
	return n.Mul(n, big.NewRat(units[m[2]], 1)), units[m[2]]
}

// round returns the nearest whole number. Only zero becomes 0, which often means "no limit".
func round(exact *big.Rat) (n int64, ok bool) {
	if exact == nil {
		return 0, false
	}
	n, err := strconv.ParseInt(exact.FloatString(0), 10, 64)
	if n == 0 {
		n = int64(exact.Sign())
	}
	return n, err == nil
}

// ParseRounded reads a number that may have a fraction or an exponent, as a computed time has.
func ParseRounded(text string) (n int64, ok bool) {
	exact, _ := parse(text, noUnits)
	return round(exact)
}

// ParseCount reads a whole number that is not negative, with K or M for thousands and millions.
func ParseCount(text string) (n int64, ok bool) {
	exact, _ := parse(text, countUnits)
	n, ok = round(exact)
	return n, ok && n >= 0 && exact.IsInt()
}

// ParseSize reads a number of bytes, or of one of SizeUnits. A fraction needs a unit, which was probably forgotten.
func ParseSize(text string) (n int64, ok bool) {
	exact, factor := parse(text, sizeUnits)
	n, ok = round(exact)
	return n, ok && n >= 0 && (factor > 1 || exact.IsInt())
}

// FormatSize writes a size in the largest binary unit that divides it.
func FormatSize(n int64) string {
	for _, unit := range []string{"GiB", "MiB", "KiB"} {
		if factor := sizeUnits[unit]; n >= factor && n%factor == 0 {
			return strconv.FormatInt(n/factor, 10) + unit
		}
	}
	return strconv.FormatInt(n, 10)
}

// ParseDuration is time.ParseDuration with days and weeks. Only 0 needs no unit.
func ParseDuration(text string) (d time.Duration, ok bool) {
	if len(text) > textBytesMax {
		return 0, false
	}
	d, err := time.ParseDuration(daysOrWeeks.ReplaceAllStringFunc(text, func(part string) string {
		days, _ := strconv.ParseFloat(part[:len(part)-1], 64)
		if part[len(part)-1] == 'w' {
			days *= 7
		}
		return strconv.FormatFloat(24*days, 'f', 9, 64) + "h"
	}))
	return d, err == nil
}

// ParseDurationOrMs is ParseDuration where a number without a unit is known to be milliseconds.
func ParseDurationOrMs(text string) (d time.Duration, ok bool) {
	const most = math.MaxInt64 / int64(time.Millisecond)
	if ms, ok := ParseRounded(text); ok {
		return time.Duration(ms) * time.Millisecond, -most <= ms && ms <= most
	}
	return ParseDuration(text)
}

// SuggestsSeconds reports whether a number of milliseconds is an odd time to keep something, but a usual one in seconds
// or days: 7, 300, 3600, 2592000.
func SuggestsSeconds(ms int64) bool {
	return ms > 0 && (ms < 1000 || (ms%3600 == 0 && ms%1000 != 0) || (ms%86_400 == 0 && ms%60_000 != 0))
}

// SuggestsLargerUnit reports whether a number of bytes is too small for a limit that somebody would set.
func SuggestsLargerUnit(bytes int64) bool { return bytes > 0 && bytes < 1000 }
