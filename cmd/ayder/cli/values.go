package cli

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"ayder/internal/units"
)

// durationValue makes one of pflag's durations read what package units does. A number needs a unit, because nothing in
// a flag's name says which is meant.
type durationValue struct {
	pflag.Value
	parse func(string) (time.Duration, bool)
}

// useUnits makes a durationValue of a flag if it is a duration, and not one yet.
func useUnits(flag *pflag.Flag, parse func(string) (time.Duration, bool)) {
	if _, done := flag.Value.(durationValue); !done && flag.Value.Type() == "duration" {
		flag.Value = durationValue{flag.Value, parse}
		flag.DefValue = flag.Value.String()
	}
}

// String implements pflag.Value. Help leaves out a default of "0".
func (v durationValue) String() string {
	if text := v.Value.String(); text != "0s" {
		return text
	}
	return "0"
}

// Set implements pflag.Value.
func (v durationValue) Set(text string) error {
	d, ok := v.parse(text)
	if !ok {
		return errors.New("want a duration like 500ms, 90s, 12h, 7d or 2w")
	}
	return v.Value.Set(d.String())
}

// ageFlag is a flag like --ttl 7d.
func ageFlag(f *pflag.FlagSet, name, help string) *time.Duration {
	age := f.Duration(name, 0, help+", like 90s, 12h or 7d")
	useUnits(f.Lookup(name), parseAge)
	return age
}

// parseAge refuses a duration that is negative or would round to 0 ms, which means "for ever".
func parseAge(text string) (time.Duration, bool) {
	age, ok := units.ParseDuration(text)
	return age, ok && (age == 0 || age >= time.Millisecond)
}

// parseTime reads one of units.TimeForms as Unix milliseconds. The server's times are in UTC, so it says if it has
// assumed another zone.
func (s *session) parseTime(text string) (ms int64, ok bool) {
	at, assumed, ok := units.ParseTime(text, time.Now())
	if _, offset := at.Zone(); assumed && offset != 0 {
		fmt.Fprintln(s.Err, "ayder:", units.AssumedZone(text, at))
	}
	return max(0, at.UnixMilli()), ok
}

// parseSince reads one of units.TimeForms as the time since then.
func parseSince(text string) (time.Duration, bool) {
	if age, ok := units.ParseDuration(text); ok {
		return age, true
	}
	at, _, ok := units.ParseTime(text, time.Now())
	return time.Since(at), ok
}

// sizeValue is a flag like --max-bytes 1GB.
type sizeValue int64

func sizeFlag(f *pflag.FlagSet, name, help string) *int64 {
	v := new(limitValue)
	f.Var(v, name, help+", like 500MB or 1GiB")
	return (*int64)(&v.sizeValue)
}

// limitValue is a size that remembers whether it was written without a unit.
type limitValue struct {
	sizeValue
	bare bool
}

// Set implements pflag.Value.
func (v *limitValue) Set(text string) error {
	_, v.bare = units.ParseRounded(text)
	return v.sizeValue.Set(text)
}

// warnOfSize doubts a limit that seems to lack its unit.
func (s *session) warnOfSize(f *pflag.Flag) {
	if v, is := f.Value.(*limitValue); is && v.bare && units.SuggestsLargerUnit(int64(v.sizeValue)) {
		s.warn("--%s is only %d bytes; add the unit that is meant, as in %[2]dMB or %[2]dB", f.Name, v.sizeValue)
	}
}

// Type implements pflag.Value.
func (*sizeValue) Type() string { return "size" }

// String implements pflag.Value.
func (s *sizeValue) String() string { return units.FormatSize(int64(*s)) }

// Set implements pflag.Value.
func (s *sizeValue) Set(text string) error {
	n, ok := units.ParseSize(text)
	if !ok {
		return errors.New("want a size in bytes or with " + units.SizeUnits)
	}
	*s = sizeValue(n)
	return nil
}

// numberArg reads the argument that help calls name.
func numberArg(name, text string, bits int) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, bits)
	if err != nil {
		return 0, usagef("%s %q is not a whole number from 0 to %d", name, text, uint64(1)<<bits-1)
	}
	return n, nil
}

var escape = regexp.MustCompile(`\\(t|x[[:xdigit:]]{2})`)

// unescape reads \t and bytes like \x1f, which are hard to type. Everything else stands for itself.
func unescape(text string) string {
	return escape.ReplaceAllStringFunc(text, func(e string) string {
		plain, _ := strconv.Unquote(`"` + e + `"`)
		return plain
	})
}

// flagMistake says what is wrong with a flag. pflag would call an integer that is too large no integer.
func flagMistake(err error, help string) string {
	bad, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return err.Error()
	}
	why, flag := bad.Unwrap().Error(), bad.GetFlag()
	_, asByte := strconv.ParseUint(bad.GetValue(), 10, 8)
	if strings.Contains(flag.Value.Type(), "int") && errors.Is(asByte, strconv.ErrRange) {
		why = "the number is too large"
	}
	return "--" + flag.Name + " " + strconv.Quote(bad.GetValue()) + ": " + why + "; " + help
}
