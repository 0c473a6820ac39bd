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
	oldPage = "# Old\n\n## Measured long ago\n\n## Measured separately\n\n### Loops\n\nold\n\n### Disks\n\nkept\n"
	report  = "# Measured today\n\n- commit: abc\n\n## Loops\n\n![latency](new.svg)\n"
)

// publish runs the script in a small tree of its own, and returns the page and the names of pictures and results.
func publish(t *testing.T, page, report string) (newPage, files string, err error) {
	t.Helper()
	read := func(name string) []byte {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"BENCHMARKS.md": {Data: []byte(page)}, "run/report.md": {Data: []byte(report)},
		"bench/publish.sh": {Data: read("publish.sh")}, "bench/preface.md": {Data: []byte("# Preface\n")},
		"bench/pictures/old.svg": {}, "bench/results/old.json": {}, "bench/results/separate/kept.json": {},
		"run/raw.json": {}, "run/facts.json": {}, "run/new.svg": {}, "run/stale.svg": {},
	}); err != nil {
		t.Fatal(err)
	}
	err = exec.Command("sh", filepath.Join(dir, "bench/publish.sh"), filepath.Join(dir, "run")).Run()
	names, _ := filepath.Glob(filepath.Join(dir, "bench/*/*"))
	for i, name := range names {
		names[i] = filepath.Base(name)
	}
	return string(read(filepath.Join(dir, "BENCHMARKS.md"))), strings.Join(names, " "), err
}

func TestPublishReplacesTheRun(t *testing.T) {
	const want = "# Preface\n\n## Measured today\n\n- commit: abc\n\n## Loops\n\n" +
		"![latency](bench/pictures/new.svg)\n\n## Measured separately\n\n### Disks\n\nkept\n"
	for _, before := range []string{oldPage, want} {
		page, files, err := publish(t, before, report)
		if err != nil || page != want || files != "new.svg facts.json raw.json separate" {
			t.Errorf("error %v, files %s, page\n%s", err, files, page)
		}
	}
}

func TestPublishRefusesBeforeItDeletes(t *testing.T) {
	for good, bad := range map[string]string{"abc": "abc-dirty", "- commit": "", "new.svg": "gone.svg", "![": ""} {
		page, files, err := publish(t, oldPage, strings.Replace(report, good, bad, 1))
		if err == nil || page != oldPage || files != "old.svg old.json separate" {
			t.Errorf("%q for %q: error %v, files %s, page\n%s", bad, good, err, files, page)
		}
	}
}
