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
// is refused. With amend, its parts replace only those of the published run.
func publish(file, root string, quick, amend bool, log io.Writer) error {
	r, err := readRecord(file)
	if err != nil {
		return err
	}
	// The published run was complete by the plan of its day, and its pages can always be made again.
	if published := filepath.Join(root, resultsDir, recordFile); contents(file) != contents(published) {
		if err := r.checkServer(); err != nil && !quick { // A trial may be of uncommitted changes.
			return err
		}
		if amend {
			if r, err = r.amending(published); err != nil {
				return err
			}
		}
		if err := r.checkComplete(quick); err != nil {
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

// amending returns the run in a file with the parts of r in place of its own. They say where they are from. Each part
// has all the systems that it compares, so no comparison spans two runs.
func (r *record) amending(file string) (*record, error) {
	older, err := readRecord(file)
	if err != nil {
		return nil, err
	}
	for name, p := range r.Parts {
		if !slices.Contains(namesOf(pagePlan), name) {
			return nil, fmt.Errorf("part %s cannot be published alone: only those of %s can", name, publishedPage)
		}
		p.Origin = r.origin()
		older.Parts[name] = p
	}
	return older, nil
}

// checkComplete refuses a run that lacks a part. What a quick run has measured does not count.
func (r *record) checkComplete(quick bool) error {
	lacking := slices.DeleteFunc(namesOf(releasePlan), func(name string) bool {
		return r.Parts[name].Rounds > 0 && r.Parts[name].Quick == quick
	})
	if len(lacking) > 0 {
		return fmt.Errorf("the run lacks parts: measure PARTS=%q into the same OUT", strings.Join(lacking, " "))
	}
	l := r.figures()
	held := l.find(httpPart, threePlain, offered(heldRate(l)))
	if flatOutWrites(l, threePlain).rounds == 0 || held.rounds == 0 || peakRate(l, ayderNative) == 0 {
		return fmt.Errorf("the run lacks the figures that the README quotes: %s says why", reportFile)
	}
	return nil
}

// headlinePattern matches the README's table of figures.
var headlinePattern = regexp.MustCompile(`(?m)^\| Benchmark \|.*\n(\|.*\n)*\n`)

func flatOutWrites(l *lab, server string) summary {
	return l.find("cluster", server, closedLoad(benchClient, 400))
}

// renewHeadline returns the README with this run's table.
func (r *record) renewHeadline(readme string) ([]byte, error) {
	text := contents(readme)
	if !headlinePattern.MatchString(text) {
		return nil, fmt.Errorf("%s has no table that matches %s", readme, headlinePattern)
	}
	l := r.figures()
	var rows [][]string
	for _, of := range []system{{"Ayder", threePlain}, {"minimal C server", floorThree}, {natsSynced, natsR3}} {
		s := flatOutWrites(l, of.server) // Its latency is only the queue of a full machine.
		rows = append(rows, []string{"Single writes, flat out: " + of.name + s.dagger, whole(s.messagesPerS), "", ""})
	}
	fixed, held := offered(headlineRate)+" offered", offered(heldRate(l))
	rows = append(rows, l.find(httpPart, threePlain, held).latencyRow("Single writes, "+held+" offered: Ayder"))
	for _, system := range trafficSystems {
		name := "End to end, " + fixed + ": " + system
		if system == ayderFranz {
			name = strings.Replace(name, "Ayder", "Ayder with `--kafka-compressed-fetch`", 1)
		}
		rows = append(rows, loadPoint(l, system, headlineRate).latencyRow(name))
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
