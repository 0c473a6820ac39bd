package config

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/internal/units"
)

// value is the typed destination of a setting.
//
// Bounds are checked while reading, so that an error can name the flag or variable.
type value interface {
	// set parses text and stores it. Its error says what is allowed; it does not name the setting or repeat a secret.
	set(text string) error
	// kind describes the type and its unit in a word for --help.
	kind() string
}

// textValue takes any text.
type textValue struct{ to *string }

func text(to *string) value { return textValue{to} }

func (v textValue) kind() string { return "text" }

func (v textValue) set(text string) error {
	*v.to = text
	return nil
}

// pathValue is a text that names a file or directory.
type pathValue struct{ textValue }

func path(to *string) value { return pathValue{textValue{to}} }

func (v pathValue) set(text string) error {
	if err := checkPath(text); err != nil {
		return err
	}
	return v.textValue.set(text)
}

// shellSyntax is what a shell would have replaced or dropped: a home directory, a variable, a comment.
var shellSyntax = regexp.MustCompile(`^~|\$[{(]?[A-Za-z_]\w*[})]?|\s#`)

// checkPath refuses a path that was written for a shell and read by something else, such as systemd or Docker. The
// server would start an empty log in a directory of that very name. A path that exists is meant as it is.
func checkPath(text string) error {
	found := strings.TrimSpace(shellSyntax.FindString(text))
	if found == "" {
		return nil
	}
	if _, err := os.Lstat(text); err == nil {
		return nil
	}
	return fmt.Errorf("there is no such path, and only a shell understands the %s in it: write the full path", found)
}

// secretValue takes any text and never shows it.
type secretValue struct{ to *Secret }

func secret(to *Secret) value { return secretValue{to} }

func (v secretValue) kind() string { return "secret" }

func (v secretValue) set(text string) error {
	*v.to = Secret(text)
	return nil
}

// boolValue takes true/false, yes/no, on/off and 1/0.
type boolValue struct{ to *bool }

func boolean(to *bool) value { return boolValue{to} }

func (v boolValue) kind() string { return "bool" }

func (v boolValue) set(text string) error {
	switch strings.ToLower(text) {
	case "true", "yes", "on", "1":
		*v.to = true
	case "false", "no", "off", "0":
		*v.to = false
	default:
		return errors.New("want true or false")
	}
	return nil
}

// choiceValue takes one of a few words.
type choiceValue struct {
	to    *string
	words []string
}

func choice(to *string, words ...string) value { return choiceValue{to, words} }

func (v choiceValue) kind() string { return strings.Join(v.words, "|") }

func (v choiceValue) set(text string) error {
	text = strings.ToLower(text)
	if !slices.Contains(v.words, text) {
		return fmt.Errorf("want one of %s", strings.Join(v.words, ", "))
	}
	*v.to = text
	return nil
}

// numberValue takes a decimal count.
type numberValue struct {
	to          *int
	least, most int
}

func number(to *int, least, most int) value { return numberValue{to, least, most} }

func (v numberValue) kind() string { return "count" }

func (v numberValue) set(text string) error {
	n, err := strconv.Atoi(text)
	if err != nil || n < v.least || n > v.most {
		return fmt.Errorf("want a number from %d to %d", v.least, v.most)
	}
	*v.to = n
	return nil
}

// sizeValue takes bytes, plain or with a unit.
type sizeValue[T int | int64] struct {
	to          *T
	least, most int64
}

func size[T int | int64](to *T, least, most int64) value { return sizeValue[T]{to, least, most} }

func (v sizeValue[T]) kind() string { return "size" }

func (v sizeValue[T]) set(text string) error {
	n, ok := units.ParseSize(text)
	if !ok || n < v.least || n > v.most {
		return fmt.Errorf("want a size from %s to %s, in bytes or with %s",
			units.FormatSize(v.least), units.FormatSize(v.most), units.SizeUnits)
	}
	*v.to = T(n)
	return nil
}

const (
	millisecond = time.Millisecond
	second      = time.Second
	hour        = time.Hour
)

// durationValue takes milliseconds, or a duration with units.
type durationValue struct {
	to          *time.Duration
	least, most time.Duration
}

func duration(to *time.Duration, least, most time.Duration) value {
	return durationValue{to, least, most}
}

func (v durationValue) kind() string { return "ms" }

func (v durationValue) set(text string) error {
	d, ok := units.ParseDurationOrMs(text)
	if !ok || d < v.least || d > v.most {
		return fmt.Errorf("want a time from %v to %v, in milliseconds or with %s", v.least, v.most, units.DurationUnits)
	}
	*v.to = d
	return nil
}

// formatDuration writes a time in hours if they divide it, else in milliseconds.
func formatDuration(d time.Duration) string {
	if d%hour == 0 {
		return fmt.Sprintf("%dh", d/hour)
	}
	return strconv.FormatInt(d.Milliseconds(), 10)
}
