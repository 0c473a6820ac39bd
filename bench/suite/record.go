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

	"ayder/bench/procfs"
	"ayder/bench/result"
)

const (
	recordFile   = "run.json"
	reportFile   = "report.md"
	pageFile     = "page.md"
	featuresFile = "features.md"
)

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
	Ended     string       `json:"ended,omitempty"` // in UTC, as RFC 3339
	Stolen    float64      `json:"stolen_percent,omitempty"`
	Quick     bool         `json:"quick,omitempty"`
	Replaced  int          `json:"replaced,omitempty"` // earlier runs of the part
	Origin    string       `json:"origin,omitempty"`   // if it has amended a published run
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
	l.repeated = 0
	begin, stolen := time.Now(), procfs.WatchSteal()
	err := l.runPart(p)
	r := partRecord{
		Rounds: l.rounds, DurationS: l.duration.Seconds(), ElapsedS: time.Since(begin).Round(time.Second).Seconds(),
		Ended: time.Now().UTC().Format(time.RFC3339), Printed: l.printed[p.name], Facts: l.facts, Runs: l.runs,
		Stolen: stolen(), Quick: l.quick,
	}
	if err != nil {
		r.Error = strings.ReplaceAll(err.Error(), l.out, "OUT")
	}
	fmt.Fprintf(l.log, "== %s took %.0f s, steal %.1f %%\n", p.name, r.ElapsedS, r.Stolen)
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
			l.parts = append(l.parts, name)
			l.runs = append(l.runs, p.Runs...)
			l.printed[name] = p.Printed
			maps.Copy(l.facts, p.Facts)
		}
	}
	return l
}

// lineStart matches where run.json starts a new line: at each part, and at each of its rounds. It cannot match inside a
// string, whose quotes are escaped.
var lineStart = regexp.MustCompile(`"\w+":\{"rounds":|\{"part":`)

// marshal is JSON in lines that a diff can show.
func marshal(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	return append(lineStart.ReplaceAll(text, []byte("\n$0")), '\n'), err
}

// files are the record itself, and the report, the pages and the chart that are made of it.
func (r *record) files() (map[string][]byte, error) {
	var report, page bytes.Buffer
	text, err := marshal(r)
	err = errors.Join(err, r.writeReport(&report), r.render(&page))
	files := map[string][]byte{loadChartFile: loadChart(r.figures())}
	files[recordFile] = text
	files[reportFile] = append(bytes.TrimSpace(report.Bytes()), '\n')
	files[pageFile] = page.Bytes()
	files[featuresFile] = r.featuresPage()
	return files, err
}

// save writes the record's files to dir. It keeps the figures even if no page can be made of them.
func (r *record) save(dir string) error {
	files, err := r.files()
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), text, 0o644))
	}
	return err
}

// writeReport writes every table of every part, except those of the features.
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
		if p.Error != "" {
			fmt.Fprintf(&b, "**Failed:** part %s: %s\n\n", name, p.Error)
		}
	}
	table(&b, []string{"part", "rounds", "seconds a measurement", "seconds in all"}, rows)
	for _, origin := range r.amendments() {
		b.WriteString(origin + "\n\n")
	}
	r.writeRepeats(&b)
	l.parts = slices.DeleteFunc(l.parts, isFeature)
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
