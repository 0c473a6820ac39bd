package main

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

//go:embed skips.txt
var skipsText string

// skip names a test of the latest release that must fail. Without a test, it names a Go file that must not compile.
type skip struct{ file, test string }

func parseSkips(text string) (skips []skip, err error) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		fields := strings.Split(line, " | ")
		if len(fields) != 2 {
			return nil, fmt.Errorf("skips.txt: want FILE TEST | REASON: %s", line)
		}
		file, test, _ := strings.Cut(fields[0], " ")
		switch reason := fields[1]; {
		case !strings.HasPrefix(reason, "internals: ") && !strings.HasPrefix(reason, "wrong result: "):
			return nil, fmt.Errorf(`skips.txt: a reason begins with "internals: " or "wrong result: ": %s`, line)
		case test == "" && !strings.HasSuffix(file, "_test.go"):
			return nil, fmt.Errorf("skips.txt: name a test of the file: %s", line)
		}
		skips = append(skips, skip{file, test})
	}
	return skips, nil
}

func (t *tree) checkSkipsExist() error {
	var stale []error
	for _, k := range t.skips {
		data, err := os.ReadFile(filepath.Join(t.release, k.file))
		text := string(data)
		declared := strings.Contains(text, " "+k.test+"(") || strings.Contains(text, `test("`+k.test+`"`)
		if err != nil || (k.test != "" && !declared) {
			stale = append(stale, fmt.Errorf("skips.txt is stale: the release has no %s %s", k.file, k.test))
		}
	}
	return errors.Join(stale...)
}
