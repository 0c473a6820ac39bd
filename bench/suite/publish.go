package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Where published files lie in the repository.
const (
	publishedPage     = "BENCHMARKS.md"
	resultsDir        = "bench/results"
	picturesDir       = "bench/pictures"
	publishedFeatures = "bench/features.md"
	readmeFile        = "README.md"
)

// publish puts a run into the repository at root, in place of all that the last one left. Nothing is written if the run
// is refused.
func publish(file, root string, quick bool, log io.Writer) error {
	r, err := readRecord(file)
	if err != nil {
		return err
	}
	// The published run was complete by the plan of its day, and its pages can always be made again.
	if contents(file) != contents(filepath.Join(root, resultsDir, recordFile)) {
		err := r.checkComplete(quick)
		if !quick { // A trial may be of uncommitted changes.
			err = errors.Join(r.checkServer(), err)
		}
		if err != nil {
			return err
		}
	}
	files, err := r.publishedFiles()
	if err != nil {
		return err
	}
	if files[readmeFile], err = r.renewHeadline(filepath.Join(root, readmeFile)); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(root, picturesDir)); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, files[name], 0o644); err != nil {
			return err
		}
		fmt.Fprintln(log, "wrote", name)
	}
	for _, problem := range r.problems() {
		fmt.Fprintln(log, "the page says:", problem)
	}
	for _, name := range namesOf(featurePlan) {
		if p := r.Parts[name]; p.Error != "" || !p.hasFigures() {
			fmt.Fprintf(log, "%s says that part %s failed or measured nothing\n", publishedFeatures, name)
		}
	}
	return nil
}

func (r *record) checkServer() error {
	server := r.Host["ayder"]
	if r.commit() == "" || strings.Contains(server, "dirty") {
		return errors.New("the server was not built from a commit: commit, run make build, and measure again")
	}
	if flags := strings.TrimPrefix(r.Host["node flags"], usualNodeFlags); flags != "" {
		return fmt.Errorf("the page says that Ayder has its defaults, but it ran with%s", flags)
	}
	if last := r.Host[r.figures().current()]; !strings.HasSuffix(last, server) {
		return fmt.Errorf("the run mixes two builds: %s, and %s", server, last)
	}
	return nil
}

// checkComplete refuses a run that lacks a part, because nothing is ever filled up from another run.
// What a quick run has measured does not count.
func (r *record) checkComplete(quick bool) error {
	lacking := slices.DeleteFunc(namesOf(releasePlan), func(name string) bool {
		return r.Parts[name].Rounds > 0 && r.Parts[name].Quick == quick
	})
	if len(lacking) > 0 {
		return fmt.Errorf("the run lacks parts: measure PARTS=%q into the same OUT", strings.Join(lacking, " "))
	}
	l := r.figures()
	if l.find(httpPart, threePlain, flatOut).rounds == 0 || peakRate(l, ayderNative) == 0 {
		return fmt.Errorf("the run lacks the figures that the README quotes: %s says why", reportFile)
	}
	return nil
}

// headlinePattern matches the README's table of figures.
var headlinePattern = regexp.MustCompile(`(?m)^\| Benchmark \|.*\n(\|.*\n)*\n`)

// renewHeadline returns the README with this run's table.
func (r *record) renewHeadline(readme string) ([]byte, error) {
	text := contents(readme)
	if !headlinePattern.MatchString(text) {
		return nil, fmt.Errorf("%s has no table that matches %s", readme, headlinePattern)
	}
	l := r.figures()
	fixed, held := offered(headlineRate)+" offered", offered(heldRate(l))
	rows := [][]string{
		l.find(httpPart, threePlain, flatOut).latencyRow("Single HTTP writes, three nodes, flat out"),
		l.find(httpPart, threePlain, held).latencyRow("The same, " + held + " offered"),
	}
	for _, system := range trafficSystems {
		rows = append(rows, loadPoint(l, system, headlineRate).latencyRow("End to end, "+fixed+": "+system))
	}
	var b strings.Builder
	table(&b, []string{"Benchmark", "Messages/s", "p50 ms", "p99 ms"}, rows)
	text = headlinePattern.ReplaceAllLiteralString(text, strings.ReplaceAll(b.String(), "†", "(noisy host)"))
	return []byte(text), nil
}

// publishedFiles are the record's files, by their paths in the repository.
func (r *record) publishedFiles() (map[string][]byte, error) {
	files, err := r.files()
	published := map[string][]byte{}
	for name, text := range files {
		switch {
		case name == pageFile:
			published[publishedPage] = text
		case name == featuresFile:
			published[publishedFeatures] = text
		case filepath.Ext(name) == ".svg":
			published[picturesDir+"/"+name] = text
		default:
			published[resultsDir+"/"+name] = text
		}
	}
	return published, err
}
