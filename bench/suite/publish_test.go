package main

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"ayder/test/testkit"
)

func publishRun(t *testing.T, r *record, root string) error {
	t.Helper()
	out := t.TempDir()
	testkit.Must(t, r.save(out))
	return run(t.Context(), []string{"-publish", filepath.Join(out, recordFile), "-out", root}, io.Discard)
}

// publishedIn returns all files below root, by their paths there.
func publishedIn(t *testing.T, root string) map[string]string {
	t.Helper()
	files := map[string]string{}
	testkit.Must(t, fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[name] = contents(filepath.Join(root, name))
		}
		return err
	}))
	return files
}

func TestWhatIsPublishedIsGenerated(t *testing.T) {
	f, err := readFeatures("../../" + featuresRecord)
	testkit.Must(t, err)
	r, err := readRecord("../results/" + recordFile)
	testkit.Must(t, err)
	files, err := r.publishedFiles()
	if err != nil {
		t.Error(err)
		files = map[string][]byte{}
	}
	files[featuresPage] = f.page()
	for name, made := range files {
		if string(made) != contents("../../"+name) {
			t.Errorf("%s is not what the suite makes of its run; use bench/publish.sh bench/results", name)
		}
	}
}

func TestPublishReplacesTheWholePage(t *testing.T) {
	root, r := t.TempDir(), madeUpRun()
	testkit.Must(t, publishRun(t, r, root))
	delete(r.Parts, "latency3")
	delete(r.Parts, "batches")
	testkit.Must(t, publishRun(t, r, root))
	files := publishedIn(t, root)
	checkText(t, files[publishedPage], true, "bench/pictures/latency.svg")
	checkText(t, files[publishedPage], false, "latency3.svg", "fetch")
	if files[picturesDir+"/latency.svg"] == "" || files[picturesDir+"/latency3.svg"] != "" {
		t.Error("the pictures are not those of the last run")
	}
}

func TestPublishRefusesBeforeItWrites(t *testing.T) {
	for name, spoil := range map[string]func(*record){
		"local changes": func(r *record) { r.Host["ayder"] += "-dirty" },
		"no commit":     func(r *record) { r.Host["ayder"] = "ayder devel" },
		"two builds":    func(r *record) { r.Host["ayder A"] = "`old`, ayder 0.2.0" },
		"a few parts":   func(r *record) { r.Parts = map[string]partRecord{"pauses": r.Parts["pauses"]} },
	} {
		root, r := t.TempDir(), madeUpRun()
		spoil(r)
		if err := publishRun(t, r, root); err == nil || len(publishedIn(t, root)) > 0 {
			t.Errorf("%s: error %v, %d files", name, err, len(publishedIn(t, root)))
		}
	}
}

func TestEachFeatureKeepsItsNewestRun(t *testing.T) {
	root := t.TempDir()
	for _, step := range []struct{ part, date, fault string }{
		{"queues", "2001-01-01", ""},
		{"push", "2002-01-01", ""},
		{"push", "2003-01-01", ""},
		{"push", "1999-01-01", ""},
		{"queues", "2004-01-01", "it failed"},
	} {
		r := madeUpRun()
		r.Date = step.date
		r.Parts = map[string]partRecord{step.part: {Rounds: 1, Ended: step.date, Error: step.fault, Printed: "figures"}}
		testkit.Must(t, publishRun(t, r, root))
	}
	files := publishedIn(t, root)
	checkText(t, files[featuresPage], true, "## Links\n\nNo figures",
		"## Work queues\n\nAyder 0.4.0 (01234567), 2001-01-01, Z80, 2 cores. `PARTS=queues bench/run.sh`",
		"## Push\n\nAyder 0.4.0 (01234567), 2003-01-01")
	if files[publishedPage] != "" {
		t.Error("a run of features has replaced the page")
	}
}
