// Package audit writes the line in the server's log that says who has made an administrative or destructive call.
//
// Each protocol decides by its table which calls those are, and fills in a [Line]. This package keeps what a client has
// sent short and printable, and a flood of refused calls out of the log. It stores nothing.
package audit

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	nameBytesMax     = 1024 // the longest name is a stream's path
	valueBytesMax    = 256  // of one setting
	settingsBytesMax = 2048
)

// Outcome says what has become of a call.
type Outcome string

// The outcomes.
const (
	Done    Outcome = "done"
	Refused Outcome = "refused" // it has changed nothing
	Unknown Outcome = "unknown" // it has failed, and may have taken effect in whole or in part
)

// Field is a name with its value.
type Field struct{ Name, Value string }

// Line is what is known of one call. None of it may be a secret.
type Line struct {
	Outcome     Outcome
	Token       string  // its name; empty if the client has none that is valid
	Client      string  // host:port, which is never taken from what a client says
	Call        string  // its name in the protocol's table
	Names       []Field // of what it concerns, under keys that are the server's own
	Settings    []Field // both sides may be the client's text
	ForwardedTo string  // the node or cluster that has served it, if that is another
	Error       string  // only the code, because a message may quote a secret
	Before      RestorePoint
}

// RestorePoint is the state just before a call's first write, as a restore takes it.
type RestorePoint struct {
	TimeMs uint64 // 0: the call has written nothing
	Index  uint64 // 0: not known
}

// Attrs returns the fields of a log line for what is known of p.
func (p RestorePoint) Attrs() (attrs []any) {
	if p.TimeMs > 0 {
		at := time.UnixMilli(int64(p.TimeMs)).UTC()
		attrs = append(attrs, "restore_time", at.Format("2006-01-02T15:04:05.000Z07:00"))
	}
	if p.Index > 0 {
		attrs = append(attrs, "restore_index", p.Index)
	}
	return attrs
}

// Log writes audit lines. Any goroutine may use it, and it blocks only if its logger does.
type Log struct {
	handler  slog.Handler
	refusals refusals
}

// NewLog returns a Log that writes to logger, whatever the level of that is.
func NewLog(logger *slog.Logger) *Log { return &Log{handler: logger.Handler()} }

// Write logs a call, unless it is one of too many that were refused.
func (l *Log) Write(line *Line) {
	if line.Outcome == Refused && !l.refusals.admit(line, l.Flush) {
		return
	}
	attrs := []any{"outcome", string(line.Outcome)}
	add := func(key, value string) {
		if value != "" {
			attrs = append(attrs, key, value)
		}
	}
	add("token", cmp.Or(printable(line.Token, nameBytesMax), "none"))
	add("client", cmp.Or(printable(line.Client, valueBytesMax), "unknown"))
	add("call", line.Call)
	for _, f := range line.Names {
		add(f.Name, printable(f.Value, nameBytesMax))
	}
	add("settings", joinSettings(line.Settings))
	add("forwarded_to", line.ForwardedTo)
	add("error", printable(line.Error, valueBytesMax))
	l.log(slog.LevelInfo, "audit", append(attrs, line.Before.Attrs()...)...)
}

// Flush says how many refused calls were left out, if any were. That happens by itself within a minute, so it is for a
// server that stops.
func (l *Log) Flush() {
	if n := l.refusals.takeLeftOut(); n > 0 {
		l.log(slog.LevelWarn, "audit lines of refused calls were left out", "lines", n)
	}
}

// log goes to the handler directly, because only a logger checks the level.
func (l *Log) log(level slog.Level, message string, attrs ...any) {
	r := slog.NewRecord(time.Now(), level, message, 0)
	r.Add(attrs...)
	_ = l.handler.Handle(context.Background(), r) // There is nobody else to tell.
}

// printable shortens text, and replaces what could move a terminal's cursor or turn its text around. The JSON format
// would let some of that through.
func printable(text string, bytesMax int) string {
	if len(text) > bytesMax {
		text = strings.ToValidUTF8(text[:bytesMax], "") + "…"
	}
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return utf8.RuneError
		}
		return r
	}, text)
}
