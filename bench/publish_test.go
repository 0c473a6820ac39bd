package bench_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	report = "- ayder: ayder v1 (0123456789012345678901234567890123456789)\n"
	page   = "# New\n\n![latency](bench/pictures/new.svg)\n"
	// It is called as: go run SUITE -from FILE -out DIR
	fakeGo = "#!/bin/sh\n" + `cp "${4%/*}"/r* "$6" && cp "$4" "$6/page.md" && touch "$6/new.svg"`
)

// publish runs the script once for each directory, in a small tree whose go command only copies run.json. It returns
// the page, and the names of pictures and results.
func publish(t *testing.T, report, page string, dirs ...string) (published, files string, err error) {
	t.Helper()
	read := func(name string) []byte {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	root := t.TempDir()
	if err := os.CopyFS(root, fstest.MapFS{
		"BENCHMARKS.md": {Data: []byte("old")}, "bench/publish.sh": {Data: read("publish.sh")},
		"bin/go":                 {Data: []byte(fakeGo), Mode: 0o755},
		"bench/pictures/old.svg": {}, "bench/results/old.json": {},
		"run/report.md": {Data: []byte(report)}, "run/run.json": {Data: []byte(page)},
		"run/other.svg": {},
	}); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", filepath.Join(root, "bin")+":"+os.Getenv("PATH"))
	for _, dir := range dirs {
		err = exec.Command("sh", filepath.Join(root, "bench/publish.sh"), filepath.Join(root, dir)).Run()
	}
	names, _ := filepath.Glob(filepath.Join(root, "bench/*/*"))
	for i, name := range names {
		names[i] = filepath.Base(name)
	}
	return string(read(filepath.Join(root, "BENCHMARKS.md"))), strings.Join(names, " "), err
}

func TestPublishReplacesTheRun(t *testing.T) {
	for _, dirs := range [][]string{{"run"}, {"run", "bench/results"}} {
		got, files, err := publish(t, report, page, dirs...)
		if err != nil || got != page || files != "new.svg report.md run.json" {
			t.Errorf("%q: error %v, files %s, page\n%s", dirs, err, files, got)
		}
	}
}

func TestPublishRefusesBeforeItDeletes(t *testing.T) {
	for good, bad := range map[string]string{"v1": "v1-dirty", "0123456789": ""} {
		got, files, err := publish(t, strings.Replace(report, good, bad, 1), page, "run")
		if err == nil || got != "old" || files != "old.svg old.json" {
			t.Errorf("%q for %q: error %v, files %s, page\n%s", bad, good, err, files, got)
		}
	}
}
