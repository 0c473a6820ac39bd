package config

import (
	"errors"
	"strings"
	"time"
)

// compressAfterAuto is the age that "auto" stands for.
const compressAfterAuto = hour

// compressValue takes an age, "off" or "auto". It refuses 0, which could mean either never or at once.
type compressValue struct{ to *time.Duration }

func (v compressValue) kind() string { return "ms|off|auto" }

func (v compressValue) set(text string) error {
	switch {
	case strings.EqualFold(text, "auto"):
		*v.to = compressAfterAuto
	case strings.EqualFold(text, "off"):
		*v.to = 0
	case duration(v.to, millisecond, 3650*24*hour).set(text) != nil:
		return errors.New("want auto, off, or an age above 0 such as 1h")
	}
	return nil
}
