package docs

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A figure that is copied goes stale. Measurements stand on two generated pages, with their method and date:
// BENCHMARKS.md and bench/features.md, which are of the same run. Other pages link to them, and only the README's
// table repeats some, which bench/publish.sh writes too.

// measurement matches what only a benchmark can tell: rates, fine-grained times and sizes, and ratios of speed.
var measurement = regexp.MustCompile(`\d ?(µs|ns)\b|\d ?[kM]/s|\d k\b|\bp(50|99)[^ ]* \d|` +
	`\d(,000| million)( [a-z]+){0,2}( per second| a second|/s)|\d\.\d+ (ms|s|[KMG]i?B|×)(\W|$)|` +
	`\d( times|×) (faster|slower|as (fast|long))`)

// figure matches a number and its unit. A count has none, but has a comma.
var figure = regexp.MustCompile(`\b(\d[\d,]*(?:\.\d+)?) (k|M|µs|ms|s|[KMG]i?B)\b|\b(\d{1,3}(?:,\d{3})+)\b`)

func TestMeasurementsStayInBenchmarks(t *testing.T) {
	benchmarks := withUnits(textOf(t, "BENCHMARKS.md") + textOf(t, "bench/features.md"))
	for _, file := range append(markdownFiles(t), "docs/openapi.yaml") {
		text := withoutCode(textOf(t, file))
		if file == "BENCHMARKS.md" {
			continue
		}
		for _, found := range strayFigures(text, benchmarks) {
			t.Errorf("%s has the measurement %q; link to BENCHMARKS.md or bench/features.md instead", file, found)
		}
	}
}

func TestFiguresOfFeaturesSayWhereTheyAreFrom(t *testing.T) {
	sections := strings.Split(textOf(t, "bench/features.md"), "\n## ")
	origin := regexp.MustCompile(`(?m)^(Ayder \d\S+ \(\w+\), \d{4}-\d\d-\d\d), .+ cores\.$`)
	if found := origin.FindStringSubmatch(sections[0]); found == nil {
		t.Errorf("no version, commit, date and machine in\n%s", sections[0])
	} else if !strings.Contains(textOf(t, "BENCHMARKS.md"), found[1]) {
		t.Errorf("the features are of %s, and BENCHMARKS.md is not", found[1])
	}
	command := regexp.MustCompile("^.+\n\n`PARTS=\\w+ bench/run.sh`\n")
	for _, section := range sections[1:] {
		if !command.MatchString(section) {
			t.Errorf("no command in\n%s", section)
		}
	}
}

// The pages of SQL are generated on their own, so their summary is copied by hand.
func TestTheSummaryOfSQLIsCurrent(t *testing.T) {
	var means []string
	for _, page := range []string{"bench/queries/README.md", "bench/nexmark/README.md"} {
		for line := range strings.Lines(textOf(t, page)) {
			if strings.HasPrefix(line, "| **Geometric mean**") {
				means = append(means, strings.TrimSpace(strings.Split(line, "|")[5]))
			}
		}
	}
	if len(means) != 3 {
		t.Fatalf("the means are %q, want those of tuned and untuned statements, and NEXMark's", means)
	}
	for _, mean := range means {
		if !strings.Contains(textOf(t, "BENCHMARKS.md"), ") | "+mean+" |") {
			t.Errorf("BENCHMARKS.md lacks the mean %s", mean)
		}
	}
	for _, want := range []string{means[1] + " of DuckDB's", means[2] + " times Flink's"} {
		if !strings.Contains(textOf(t, "README.md"), want) {
			t.Errorf("README.md lacks %q", want)
		}
	}
}

// bareNumber matches a cell with a number, and perhaps its spread.
var bareNumber = regexp.MustCompile(`^ ([\d,.]+) (\(.+\) )?$`)

// withUnits gives the bare numbers of a table the unit of its first heading, if that ends in ", ms".
func withUnits(page string) string {
	var b strings.Builder
	inMs := false
	for line := range strings.Lines(page) {
		cells := strings.Split(line, "|")
		inMs = len(cells) > 1 && (inMs || strings.HasSuffix(cells[1], ", ms "))
		for i, cell := range cells {
			if inMs {
				cells[i] = bareNumber.ReplaceAllString(cell, " $1 ms ")
			}
		}
		b.WriteString(strings.Join(cells, "|"))
	}
	return b.String()
}

// strayFigures finds what looks like a measurement in text, and what was copied from benchmarks.
func strayFigures(text, benchmarks string) []string {
	text = strings.Join(strings.Fields(text), " ")
	found := measurement.FindAllString(text, -1)
	measured := figure.FindAllString(benchmarks, -1)
	for _, m := range figure.FindAllStringSubmatch(text, -1) {
		n, err := strconv.Atoi(m[1])
		isLimit := n < 10 || n%5 == 0 || n&(n-1) == 0 // limits and settings are round, and may stand anywhere
		if err == nil && !isLimit && slices.Contains(measured, m[0]) {
			found = append(found, m[0])
		}
	}
	return found
}

func TestPlantedFiguresAreFound(t *testing.T) {
	const benchmarks = "| ayder | 77.2 k | 1479 µs | 313 ms | 19 MiB | with 64 MiB segments, for 30 s |"
	for text, stray := range map[string]bool{
		"takes 175 µs": true, "208 k/s": true, "50,000 synced\nwrites per second": true, "about 1.3 ms": true,
		"13 times as long": true, "a new leader in 313 ms": true, "it needs 19 MiB": true,
		"segments of 64 MiB": false, "waits 30 s": false, "up to 88 MiB": false, "10,000 groups": false,
	} {
		if found := strayFigures(text, benchmarks); (found != nil) != stray {
			t.Errorf("%q: found %q", text, found)
		}
	}
}
