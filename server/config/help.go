package config

import (
	"bytes"
	"fmt"
	"io"
	"slices"

	"ayder/internal/manual"
	"ayder/internal/units"
)

// common names the settings that most people need, by their variables, in the order in which --help opens with them.
var common = []string{
	"AYDER_LISTEN", "AYDER_DATA_DIR", "AYDER_BEARER_TOKENS", "AYDER_BEARER_TOKENS_FILE", "AYDER_TLS_CERT",
	"AYDER_TLS_KEY", "AYDER_BACKUP_TO", "AYDER_KAFKA_LISTEN", "AYDER_MEMORY_LIMIT", "AYDER_LOG_LEVEL",
}

// commonFirst moves the common settings out of their groups, into a new first one.
func commonFirst(groups []group) []group {
	all := []group{{"Common settings", make([]setting, len(common))}}
	for _, g := range groups {
		rest := group{title: g.title}
		for _, s := range g.settings {
			if i := slices.Index(common, s.env); i >= 0 {
				all[0].settings[i] = s
			} else {
				rest.settings = append(rest.settings, s)
			}
		}
		all = append(all, rest)
	}
	return all
}

// Help writes every setting with its flag, type, default and variable: the common ones first, then the rest in groups.
func Help(w io.Writer) error {
	var c Config
	var out bytes.Buffer
	for _, g := range commonFirst(table(&c)) {
		fmt.Fprintf(&out, "%s:\n", g.title)
		for _, s := range g.settings {
			s.describe(&out)
		}
		out.WriteByte('\n')
	}
	out.WriteString(
		"Sizes take " + units.SizeUnits + ".\nTimes are milliseconds or take " + units.DurationUnits + ". " +
			"A flag overrides its variable;\nevery variable is also accepted with the prefix RF_ instead of AYDER_.\n")
	_, err := w.Write(out.Bytes())
	return err
}

// describe writes one setting: what is typed on one line, what it does on the next.
func (s *setting) describe(out *bytes.Buffer) {
	name := "--" + s.flag + " "
	if s.flag == "" {
		name = s.env + "="
	}
	fmt.Fprintf(out, "  %s%s", name, s.to.kind())
	if s.flag != "" {
		fmt.Fprintf(out, "  [%s]", s.env)
	}
	if s.initial != "" {
		fmt.Fprintf(out, "  (default %s)", s.initial)
	}
	fmt.Fprintf(out, "\n        %s\n", s.help)
}

// Describe lists the settings for the manual page and for shells. There, each stays in its own group.
func Describe() (all []manual.Group) {
	var c Config
	for _, g := range table(&c) {
		d := manual.Group{Title: g.title}
		for _, s := range g.settings {
			d.Flags = append(d.Flags,
				manual.Flag{Name: s.flag, Env: s.env, Kind: s.to.kind(), Default: s.initial, Help: s.help})
		}
		all = append(all, d)
	}
	return all
}
