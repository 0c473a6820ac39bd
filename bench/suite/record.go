package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"ayder/bench/result"
)

const recordFile = "run.json"

// record is everything that one run has measured.
type record struct {
	Date  string                `json:"date"`
	Host  map[string]string     `json:"host"`
	Parts map[string]partRecord `json:"parts"`
}

type partRecord struct {
	Rounds    int          `json:"rounds"`
	DurationS float64      `json:"duration_s"`      // of one measurement
	ElapsedS  float64      `json:"elapsed_s"`       // of the whole part
	Apart     string       `json:"apart,omitempty"` // what was measured where and when, if not in this run
	Error     string       `json:"error,omitempty"`
	Printed   string       `json:"printed,omitempty"` // by a tool
	Facts     result.Facts `json:"facts,omitempty"`
	Runs      []sample     `json:"runs,omitempty"`
}

func readRecord(file string) (*record, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	r := &record{}
	if err := json.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return r, nil
}

// add takes over the parts of another run, and notes where they come from. Comparisons cannot move, since the report
// names the programs of one run. Without replace, they and the parts that r has are passed over.
func (r *record) add(file string, replace bool) error {
	other, err := readRecord(file)
	if err != nil {
		return err
	}
	origin := fmt.Sprintf("Ayder %s, %s, %s", versionOf(other.Host["ayder"]), other.Date, other.Host["processor"])
	for name, p := range other.Parts {
		if _, has := r.Parts[name]; !replace && (has || isComparison(name)) {
			continue
		}
		if isComparison(name) {
			return fmt.Errorf("part %s cannot be added: the report names the programs of one run", name)
		}
		p.Apart = cmp.Or(p.Apart, origin)
		r.Parts[name] = p
	}
	return nil
}

// openRecord continues the run in the output directory if it measured the same programs on the same machine.
func (l *lab) openRecord() (*record, error) {
	file := filepath.Join(l.out, recordFile)
	fresh := &record{time.Now().UTC().Format(time.DateOnly), l.host(), map[string]partRecord{}}
	old, err := readRecord(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fresh, nil
	case err != nil:
		return nil, err
	case maps.Equal(old.Host, fresh.Host):
		return old, nil
	}
	fmt.Fprintf(l.log, "%s is of other programs or another machine, and becomes %s.old\n", file, recordFile)
	return fresh, os.Rename(file, file+".old")
}

// recordPart runs a part by its plan, and returns its figures alone.
func (l *lab) recordPart(p part) partRecord {
	chosen := l.settings
	defer func() { l.settings = chosen }()
	l.rounds = cmp.Or(l.rounds, planned(p.name).rounds)
	l.runs, l.facts = nil, result.Facts{}
	begin := time.Now()
	err := l.runPart(p)
	r := partRecord{
		Rounds: l.rounds, DurationS: l.duration.Seconds(), ElapsedS: time.Since(begin).Round(time.Second).Seconds(),
		Printed: l.printed[p.name], Facts: l.facts, Runs: l.runs,
	}
	if err != nil {
		r.Error = strings.ReplaceAll(err.Error(), l.out, "OUT")
	}
	fmt.Fprintf(l.log, "== %s took %.0f s\n", p.name, r.ElapsedS)
	return r
}

// figures is a lab that holds the figures of all recorded parts. It cannot measure: its programs are only described.
func (r *record) figures() *lab {
	l := &lab{settings: settings{wrk: r.Host["wrk"]}, facts: result.Facts{}, printed: map[string]string{}}
	for i := 0; r.Host[buildName(i)] != ""; i++ {
		l.builds = append(l.builds, r.Host[buildName(i)])
	}
	for _, name := range partNames() {
		if p, ok := r.Parts[name]; ok {
			l.parts, l.runs, l.printed[name] = append(l.parts, name), append(l.runs, p.Runs...), p.Printed
			maps.Copy(l.facts, p.Facts)
		}
	}
	return l
}

// lineStart matches where run.json starts a new line: at each part, and at each of its rounds. It cannot match inside a
// string, whose quotes are escaped.
var lineStart = regexp.MustCompile(`"\w+":\{"rounds":|\{"part":`)

// save writes the record to dir, and then the report, the page and the chart that are made of it.
func (r *record) save(dir string) error {
	write := func(name string, text []byte) error { return os.WriteFile(filepath.Join(dir, name), text, 0o644) }
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := write(recordFile, append(lineStart.ReplaceAll(text, []byte("\n$0")), '\n')); err != nil {
		return err
	}
	var report, page bytes.Buffer
	return errors.Join(r.writeReport(&report), write("report.md", append(bytes.TrimSpace(report.Bytes()), '\n')),
		r.render(&page), write("page.md", page.Bytes()), write(chartFile, []byte(chart(r.figures()))))
}

// writeReport writes the scorecard and every table of every part.
func (r *record) writeReport(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "# Measured %s\n\n", r.Date)
	for _, name := range slices.Sorted(maps.Keys(r.Host)) {
		fmt.Fprintf(&b, "- %s: %s\n", name, r.Host[name])
	}
	b.WriteString("\n")
	l := r.figures()
	var rows [][]string
	for _, name := range l.parts {
		p := r.Parts[name]
		rows = append(rows, []string{name, fmt.Sprint(p.Rounds), fmt.Sprint(p.DurationS), fmt.Sprint(p.ElapsedS)})
		if p.Apart != "" {
			fmt.Fprintf(&b, "Part %s is from another run: %s.\n\n", name, p.Apart)
		}
		if p.Error != "" {
			fmt.Fprintf(&b, "**Failed:** part %s: %s\n\n", name, p.Error)
		}
	}
	table(&b, []string{"part", "rounds", "seconds a measurement", "seconds in all"}, rows)
	b.WriteString("## Bytes, TLS, readers and many loops\n\n")
	goalsTable(l, &b)
	l.scorecard(&b)
	_, err := io.WriteString(w, b.String()+l.report())
	return err
}

// report has a chapter for each part.
func (l *lab) report() string {
	var b strings.Builder
	for _, name := range l.parts {
		p, _ := findPart(name)
		fmt.Fprintf(&b, "## %s\n\n%s\n\n", p.title, p.about)
		p.report(l, &b)
	}
	return b.String()
}
