// Package units reads and writes numbers with a suffix, such as 64MiB or 2K.
package units

import (
	"math"
	"strconv"
	"strings"
)

// Unit is a suffix and what it multiplies by.
type Unit struct {
	suffix string
	factor int64
}

// The decimal and the binary units.
var (
	K = Unit{"K", 1e3}
	M = Unit{"M", 1e6}
	G = Unit{"G", 1e9}

	KB = Unit{"KB", 1e3}
	MB = Unit{"MB", 1e6}
	GB = Unit{"GB", 1e9}
	TB = Unit{"TB", 1e12}

	KiB = Unit{"KiB", 1 << 10}
	MiB = Unit{"MiB", 1 << 20}
	GiB = Unit{"GiB", 1 << 30}
	TiB = Unit{"TiB", 1 << 40}
)

// Parse reads a whole number that is not negative, optionally followed by one of the allowed units.
func Parse(text string, allowed ...Unit) (n int64, ok bool) {
	factor := int64(1)
	for _, u := range allowed {
		if digits, found := strings.CutSuffix(text, u.suffix); found {
			text, factor = strings.TrimSpace(digits), u.factor
			break
		}
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 || n > math.MaxInt64/factor {
		return 0, false
	}
	return n * factor, true
}

// ParseSize reads a number of bytes, KiB, MiB or GiB.
func ParseSize(text string) (n int64, ok bool) { return Parse(text, KiB, MiB, GiB) }

// FormatSize writes a size in the largest binary unit that divides it.
func FormatSize(n int64) string {
	for _, u := range []Unit{GiB, MiB, KiB} {
		if n >= u.factor && n%u.factor == 0 {
			return strconv.FormatInt(n/u.factor, 10) + u.suffix
		}
	}
	return strconv.FormatInt(n, 10)
}
