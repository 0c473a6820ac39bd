package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// readable rewrites a number for people, by the unit in its column's name. Any other cell stays as it is.
func readable(column, cell string) string {
	n, err := strconv.ParseInt(cell, 10, 64)
	switch {
	case err != nil:
	case n == 0 && (column == "TTL_MS" || column == "MAX_BYTES"):
		return "unset" // not unlimited: the policy for all topics, or a partition's own, may apply
	case isMoment(column):
		return time.UnixMilli(n).Format(time.DateTime)
	case strings.HasSuffix(column, "_MS"):
		return readableMs(n)
	case strings.HasSuffix(column, "BYTES"):
		return readableSize(float64(n))
	}
	return cell
}

func isMoment(column string) bool {
	return column == "UNTIL_MS" || column == "EXPIRES_MS" || column == "WATERMARK_MS" ||
		strings.HasPrefix(column, "LAST_")
}

// timestamp rewrites a moment in milliseconds as one word that flags take. Any other cell stays as it is.
func timestamp(cell string) string {
	ms, err := strconv.ParseInt(cell, 10, 64)
	if err != nil {
		return cell
	}
	return time.UnixMilli(ms).UTC().Format(time.RFC3339)
}

// readableMs is a duration in its largest unit, as a flag takes it.
func readableMs(ms int64) string {
	for i, size := range []float64{864e5, 36e5, 6e4, 1e3} {
		if float64(ms) >= size {
			return oneDecimal(float64(ms)/size) + "dhms"[i:i+1]
		}
	}
	return fmt.Sprint(ms, "ms")
}

func readableSize(n float64) string {
	names := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	for ; n >= 1024 && len(names) > 1; n /= 1024 {
		names = names[1:]
	}
	return oneDecimal(n) + names[0]
}

func oneDecimal(n float64) string { return strings.TrimSuffix(fmt.Sprintf("%.1f", n), ".0") }

// printable quotes a cell that would break its table, or that a terminal would obey instead of showing it.
func printable(cell string) string {
	control := func(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Bidi_Control) }
	if !utf8.ValidString(cell) || strings.ContainsFunc(cell, control) {
		return strconv.Quote(cell)
	}
	return cell
}
