package tidy

import (
	"bytes"
	"go/format"
	"path"
	"regexp"
	"slices"
	"strings"
)

// catchAlls are package names so vague that everything ends up in them.
var catchAlls = []string{"util", "utils", "common", "types", "helpers", "misc", "shared", "base", "lib"}

// banned are texts that no file may contain, with the patterns that must stand before and after them. The texts are put
// together from pieces, because this file is checked too.
var banned = []struct {
	texts              []string
	before, after, why string
}{
	{[]string{"TO" + "DO", "FIX" + "ME"}, `\b`, `\b`, "a note to do something later: do it, or open an issue"},
	{[]string{"/wo" + "rk/", "/fa" + "rm/"}, `(^|[^\w.~/-])`, ``, "a path of somebody's machine"},
}

// checkTexts finds banned texts in any text file. It searches for the bare texts first, which is many times faster.
func checkTexts(t *tree) []fault {
	var faults []fault
	for _, b := range banned {
		pattern := regexp.MustCompile(b.before + "(" + strings.Join(b.texts, "|") + ")" + b.after)
		for _, s := range t.sources {
			if !slices.ContainsFunc(b.texts, func(text string) bool { return bytes.Contains(s.text, []byte(text)) }) {
				continue
			}
			for i, line := range bytes.Split(s.text, []byte("\n")) {
				if pattern.Match(line) {
					faults = append(faults, fault{s.path, i + 1, b.why})
				}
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

// checkFormat finds Go files that gofmt would change.
func checkFormat(t *tree) []fault {
	var faults []fault
	t.parsed(func(s *source) {
		formatted, err := format.Source(s.text)
		if err != nil || !bytes.Equal(formatted, s.text) {
			faults = append(faults, fault{s.path, 1, "is not formatted: gofumpt -w " + s.path})
		}
	})
	return faults
}
