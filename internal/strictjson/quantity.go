package strictjson

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"time"
	"unicode"

	"ayder/internal/units"
)

// instants are the endings of names that stand for a point in time, which takes no unit.
var instants = []string{"ts_ms", "at_ms", "from_ms", "to_ms"}

// wholeQuantity turns a member in milliseconds or bytes into an integer: programs write 60000.0 or 6e4, and people "2d"
// or "512Mi". Other values are returned as they are: an offset that has been a float may have lost digits.
func wholeQuantity(name, value []byte) ([]byte, error) {
	ends := func(suffix string) bool { return bytes.HasSuffix(name, []byte(suffix)) }
	if !ends("_ms") && !ends("_bytes") {
		return value, nil
	}
	n := int64(0)
	ok := false
	known := ""
	switch hasUnit := value[0] == '"' && unicode.IsLetter(rune(value[len(value)-2])); {
	case hasUnit && ends("_bytes"):
		known = units.SizeUnits
		n, ok = units.ParseSize(string(unquote(value)))
	case hasUnit && !slices.ContainsFunc(instants, ends):
		known = units.DurationUnits
		d, valid := units.ParseDuration(string(unquote(value)))
		n, ok = d.Milliseconds(), valid && (d == 0 || d.Abs() >= time.Millisecond) // 0 often means no limit
	case bytes.ContainsAny(value, ".eE"):
		n, ok = units.ParseRounded(string(value))
	}
	if !ok && known != "" {
		return nil, errors.New("must be an integer, or a number in quotes with a unit: " + known)
	} else if !ok {
		return value, nil
	}
	return strconv.AppendInt(nil, n, 10), nil
}
