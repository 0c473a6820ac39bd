package tidy

import (
	"bytes"
	"path"
	"regexp"
	"slices"
	"strings"
)

// catchAlls are package names so vague that everything ends up in them.
var catchAlls = []string{"util", "utils", "common", "types", "helpers", "misc", "shared", "base", "lib"}

// laterNotes mark work that was put off. They are put together from pieces, because this file is checked too.
var laterNotes = []string{"TO" + "DO", "FIX" + "ME"}

// checkNotes finds such marks in any text file. It searches for the bare words first, which is many times faster.
func checkNotes(t *tree) []fault {
	var faults []fault
	pattern := regexp.MustCompile(`\b(` + strings.Join(laterNotes, "|") + `)\b`)
	for _, s := range t.sources {
		if !slices.ContainsFunc(laterNotes, func(word string) bool { return bytes.Contains(s.text, []byte(word)) }) {
			continue
		}
		for i, line := range bytes.Split(s.text, []byte("\n")) {
			if pattern.Match(line) {
				faults = append(faults, fault{s.path, i + 1, "a note to do something later: do it, or open an issue"})
			}
		}
	}
	return faults
}

// checkPackageNames finds packages that are called by a catch-all name, or live in a directory of
// such a name.
func checkPackageNames(t *tree) []fault {
	var faults []fault
	t.parsed(func(s *source) {
		for _, name := range []string{s.file.Name.Name, path.Base(s.dir())} {
			if slices.Contains(catchAlls, name) {
				faults = append(faults, fault{s.path, 1, "no package is called " + name})
				return
			}
		}
	})
	return faults
}
