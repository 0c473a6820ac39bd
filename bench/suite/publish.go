package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Where published files lie in the repository.
const (
	publishedPage  = "BENCHMARKS.md"
	resultsDir     = "bench/results"
	picturesDir    = "bench/pictures"
	featuresRecord = "bench/features.json"
	featuresPage   = "bench/features.md"
)

// publish puts a run into the repository at root. The page is replaced as a whole, by a run that has its latency. Each
// feature that the run has replaces that feature's section. Nothing is written if the run is refused.
func publish(file, root string, log io.Writer) error {
	r, err := readRecord(file)
	if err != nil {
		return err
	}
	if err := r.checkOneCommit(); err != nil {
		return err
	}
	f, err := readFeatures(filepath.Join(root, featuresRecord))
	if err != nil {
		return err
	}
	f.update(r)
	files := map[string][]byte{featuresPage: f.page()}
	if files[featuresRecord], err = marshal(f); err != nil {
		return err
	}
	if r.hasPageParts() {
		page, err := r.publishedFiles()
		if err != nil {
			return err
		}
		maps.Copy(files, page)
		if err := os.RemoveAll(filepath.Join(root, picturesDir)); err != nil {
			return err
		}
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
	return nil
}

func (r *record) checkOneCommit() error {
	server := r.Host["ayder"]
	if r.commit() == "" || strings.Contains(server, "dirty") {
		return errors.New("the server was not built from a commit: commit, run make build, and measure again")
	}
	if last := r.Host[r.figures().current()]; !strings.HasSuffix(last, server) {
		return fmt.Errorf("the run mixes two builds: %s, and %s", server, last)
	}
	return nil
}

func (r *record) hasPageParts() bool {
	return slices.ContainsFunc(pagePlan, func(s step) bool { return r.Parts[s.part].Rounds > 0 })
}

// publishedFiles are the record's files, by their paths in the repository.
func (r *record) publishedFiles() (map[string][]byte, error) {
	if len(measuredSetups(r.figures())) == 0 {
		return nil, errors.New("the run has only some parts of BENCHMARKS.md, which is never filled up from another " +
			"run: measure the rest into the same OUT")
	}
	files, err := r.files()
	published := map[string][]byte{}
	for name, text := range files {
		switch {
		case name == pageFile:
			published[publishedPage] = text
		case filepath.Ext(name) == ".svg":
			published[picturesDir+"/"+name] = text
		default:
			published[resultsDir+"/"+name] = text
		}
	}
	return published, err
}
