package config

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"ayder/internal/units"
)

var rewrite = flag.Bool("rewrite", false, "write the tables of the configuration reference")

const referenceFile = "../../docs/reference/configuration.md"

// The page's introduction is written by hand, and everything from its first section on is generated.
func TestReferenceIsCurrent(t *testing.T) {
	page, err := os.ReadFile(referenceFile)
	if err != nil {
		t.Fatal(err)
	}
	introduction, _, _ := strings.Cut(string(page), "\n## ")
	want := introduction + referenceTables()
	if *rewrite {
		if err := os.WriteFile(referenceFile, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Error("the configuration reference is stale: run go test ./server/config -run Reference -rewrite")
	}
}

var (
	// literal matches the flags, variables, URLs and formats in a setting's help.
	literal = regexp.MustCompile(`--[a-z-]+|\b[A-Z]+_[A-Z_]+|\w+://\S+|\S+\[\S+…|\*`)
	// beforeRelease matches what the manual says only in Upgrading.
	beforeRelease = regexp.MustCompile(`before \d+\.\d+\.\d+`)
)

func referenceTables() string {
	var b strings.Builder
	for _, g := range table(new(Config)) {
		fmt.Fprintf(&b, "\n## %s\n\n| Flag and variable | Values | Default | Meaning |\n|---|---|---|---|\n", g.title)
		for _, s := range g.settings {
			names, initial := "`"+s.env+"`", s.initial
			if s.flag != "" {
				names = "`--" + s.flag + "` " + names
			}
			if initial != "" {
				initial = "`" + initial + "`"
			}
			help := literal.ReplaceAllString(s.help, "`$0`")
			help = beforeRelease.ReplaceAllString(help, "[an old release](../guide/upgrading.md)")
			fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", names, allowedValues(s.to), initial, help)
		}
	}
	return b.String()
}

func allowedValues(to value) string {
	switch v := to.(type) {
	case numberValue:
		return fmt.Sprint(v.least, " to ", v.most)
	case sizeValue[int]:
		return units.FormatSize(v.least) + " to " + units.FormatSize(v.most)
	case sizeValue[int64]:
		return units.FormatSize(v.least) + " to " + units.FormatSize(v.most)
	case durationValue:
		return shortDuration(v.least) + " to " + shortDuration(v.most)
	case pathValue:
		return "path"
	}
	return strings.ReplaceAll(to.kind(), "|", ", ")
}

func shortDuration(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}
