package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

// printer prints a message with one write. Only one goroutine may call it at a time.
type printer func(m *message) error

func formatFlag(f *pflag.FlagSet) *string {
	return f.String("format", "", "value (one per line), raw (no separator), table, "+
		"json (-o json, and in a pipe base64 as well), or a string like "+`'%k\t%s\n' with `+verbsHelp)
}

// warnOfFormats says which flag counts, if several ask for different output.
func (s *session) warnOfFormats(f *pflag.FlagSet, format string) {
	answers := f.Changed("json-answer")
	switch {
	case format != "" && (answers || (s.output != "" && s.output != format)):
		s.warn("--format counts, and not -o or --json-answer; give only one of them")
	case answers && s.output == "json":
		s.warn("-o json prints each message, and --json-answer the server's pages; -o json counts")
	}
}

// printer returns the printer for --format, or else for --output. Without a topic, each message has its own.
func (s *session) printer(w io.Writer, format, topic string) (printer, error) {
	switch cmp.Or(format, s.output, "value") {
	case "json": // scripts that give --format json may read base64 only
		return func(m *message) error {
			return m.writeJSON(w, cmp.Or(topic, m.Topic), !s.OutTerminal && s.output != "json")
		}, nil
	case "table":
		return tablePrinter(w, topic == ""), nil
	case "value":
		format = `%s\n`
	case "raw":
		format = "%s"
	}
	pieces, err := parseFormat(format, topic)
	var line []byte
	return func(m *message) error {
		line = line[:0]
		for _, piece := range pieces {
			line = piece(line, m)
		}
		_, err := w.Write(line)
		return err
	}, err
}

// tablePrinter has columns of fixed widths, because it cannot wait for the last row.
func tablePrinter(w io.Writer, withTopics bool) printer {
	const row = "%s%-9v  %-10v  %-23s  %-16s  %s\n"
	first := func(topic string) string {
		if !withTopics {
			return ""
		}
		return fmt.Sprintf("%-24s  ", topic)
	}
	head := fmt.Sprintf(row, first("TOPIC"), "PARTITION", "OFFSET", "TIME", "KEY", "VALUE")
	return func(m *message) error {
		_, err := fmt.Fprintf(w, row, head+first(m.Topic), m.Partition, m.Offset,
			m.time().Format(time.DateTime+".000"),
			cmp.Or(printable(string(m.Key)), "-"), cmp.Or(printable(string(m.Value)), "-"))
		head = ""
		return err
	}
}

func (m *message) time() time.Time { return time.UnixMilli(int64(m.TimeMs)) }

// formatPiece appends its part of a message's line.
type formatPiece func(b []byte, m *message) []byte

const verbsHelp = "%s value, %k key, %S and %K their sizes, %h headers, %t topic, %p partition, %o offset, " +
	"%T time in ms, %d date and time, %%"

// verbs are those of kcat, and %d.
var verbs = map[string]formatPiece{
	"%s": func(b []byte, m *message) []byte { return append(b, m.Value...) },
	"%k": func(b []byte, m *message) []byte { return append(b, m.Key...) },
	"%S": func(b []byte, m *message) []byte { return appendSize(b, m.Value) },
	"%K": func(b []byte, m *message) []byte { return appendSize(b, m.Key) },
	"%p": func(b []byte, m *message) []byte { return fmt.Append(b, m.Partition) },
	"%o": func(b []byte, m *message) []byte { return fmt.Append(b, m.Offset) },
	"%T": func(b []byte, m *message) []byte { return fmt.Append(b, m.TimeMs) },
	"%d": func(b []byte, m *message) []byte { return m.time().AppendFormat(b, "2006-01-02T15:04:05.000Z07:00") },
	"%h": appendHeaders,
}

func appendHeaders(b []byte, m *message) []byte {
	d := json.NewDecoder(bytes.NewReader(m.Headers))
	_, _ = d.Token() // The opening brace. The text has been decoded before, so it is valid.
	for separator := ""; d.More(); separator = "," {
		name, _ := d.Token()
		value, _ := d.Token()
		b = fmt.Appendf(b, "%s%v=%v", separator, name, value)
	}
	return b
}

func appendSize(b, of []byte) []byte {
	if of == nil {
		return append(b, "-1"...)
	}
	return fmt.Append(b, len(of))
}

var formatToken = regexp.MustCompile(`%.?|\\(x..|.?)|[^%\\]+`)

func parseFormat(format, topic string) (pieces []formatPiece, err error) {
	if !strings.Contains(format, "%") {
		return nil, usagef("--format must be value, raw, json, table, or a string with %s", verbsHelp)
	}
	for _, token := range formatToken.FindAllString(format, -1) {
		text := token
		switch {
		case verbs[token] != nil:
			pieces = append(pieces, verbs[token])
			continue
		case token == "%t":
			pieces = append(pieces, func(b []byte, m *message) []byte { return append(b, cmp.Or(topic, m.Topic)...) })
			continue
		case token == "%%":
			text = "%"
		case token[0] == '%':
			return nil, usagef("--format has no %s; it has %s", token, verbsHelp)
		case token[0] == '\\':
			if text, err = strconv.Unquote(`"` + token + `"`); err != nil {
				return nil, usagef(`--format has no %s; it has \n, \r, \t, \\ and bytes like \x00`, token)
			}
		}
		pieces = append(pieces, func(b []byte, _ *message) []byte { return append(b, text...) })
	}
	return pieces, nil
}
