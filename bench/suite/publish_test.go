package main

import (
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"ayder/test/testkit"
)

const oldReadme = "Before.\n\n| Benchmark |\n| old |\n\nAfter."

// newRepository has only a README.
func newRepository(t *testing.T) string {
	root := t.TempDir()
	testkit.Must(t, os.WriteFile(filepath.Join(root, readmeFile), []byte(oldReadme), 0o644))
	return root
}

func publishRun(t *testing.T, r *record, root string, more ...string) error {
	t.Helper()
	out := t.TempDir()
	testkit.Must(t, r.save(out))
	return run(t.Context(), append(more, "-publish", filepath.Join(out, recordFile), "-out", root), io.Discard)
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
	r, err := readRecord("../results/" + recordFile)
	testkit.Must(t, err)
	files, err := r.publishedFiles()
	testkit.Must(t, err)
	files[readmeFile], err = r.renewHeadline("../../" + readmeFile)
	testkit.Must(t, err)
	for name, made := range files {
		if string(made) != contents("../../"+name) {
			t.Errorf("%s is not what the suite makes of its run; use bench/publish.sh bench/results", name)
		}
	}
}

func TestPublishReplacesTheWholePage(t *testing.T) {
	testkit.Slow(t)
	root, r := newRepository(t), madeUpRun()
	testkit.Must(t, publishRun(t, r, root))
	files := publishedIn(t, root)
	checkText(t, files[picturesDir+"/"+loadChartFile], true, "<svg")
	readme := files[readmeFile]
	checkText(t, readme, true, "Before.\n\n| Benchmark |", "flat out: Ayder | 60,000 |  |  |",
		"10,000 offered: Ayder | 10,000 | 6.0 | 9.0 |", "`--kafka-compressed-fetch`, franz-go |",
		"| 4.0 | 9.0 |\n\nAfter.")
	testkit.Must(t, os.WriteFile(filepath.Join(root, picturesDir, "old.svg"), []byte("<svg"), 0o644))
	r.Parts["produce"] = partRecord{Rounds: 1}
	testkit.Must(t, publishRun(t, r, root))
	files = publishedIn(t, root)
	checkText(t, files[publishedPage], false, "1.2 k")
	if files[readmeFile] != readme {
		t.Errorf("the same waits have made\n%s\nof\n%s", files[readmeFile], readme)
	}
	if files[picturesDir+"/old.svg"] != "" {
		t.Error("the pictures are not those of the last run")
	}
}

func TestAnAmendmentReplacesItsPartsAndSaysSo(t *testing.T) {
	testkit.Slow(t)
	root, later := newRepository(t), madeUpRun()
	testkit.Must(t, publishRun(t, madeUpRun(), root))
	later.Date, later.Host["processor"] = "2002-01-01", "Z8000, 2 cores"
	later.figures().results(loadPart, ayderNative, offered(headlineRate))[0].Latency.P50 = 1500
	if publishRun(t, later, root, "-amend") == nil {
		t.Error("a feature has amended a page that names one origin")
	}
	later.Parts = map[string]partRecord{loadPart: later.Parts[loadPart]}
	testkit.Must(t, publishRun(t, later, root, "-amend"))
	files := publishedIn(t, root)
	checkText(t, files[publishedPage], true, "2001-02-03, Z80,", "2002-01-01, Z8000, 2 cores: `load` (Latency")
	checkText(t, files[readmeFile], true, "flat out: Ayder | 60,000 |", "Go library | 50,000 | 1.5 |")
}

func TestPublishRefusesBeforeItWrites(t *testing.T) {
	testkit.Slow(t)
	for name, spoil := range map[string]func(*record){
		"local changes":            func(r *record) { r.Host["ayder"] += "-dirty" },
		"not the defaults":         func(r *record) { r.Host["node flags"] = "--backend uring --loops 1" },
		"no commit":                func(r *record) { r.Host["ayder"] = "ayder devel" },
		"two builds":               func(r *record) { r.Host["ayder A"] = "`old`, ayder 0.2.0" },
		"a part of the page lacks": func(r *record) { delete(r.Parts, "cluster") },
		"no headline":              func(r *record) { r.Parts[loadPart] = partRecord{Rounds: 1} },
		"a quick run":              func(r *record) { r.Parts["push"] = partRecord{Rounds: 1, Quick: true} },
		"a feature lacks":          func(r *record) { delete(r.Parts, "push") },
	} {
		root, r := newRepository(t), madeUpRun()
		spoil(r)
		err := publishRun(t, r, root)
		if files := publishedIn(t, root); err == nil || len(files) > 1 || files[readmeFile] != oldReadme {
			t.Errorf("%s: error %v, %d files", name, err, len(files))
		}
	}
}

func TestABuildOfChangedFilesSaysSo(t *testing.T) {
	testkit.Slow(t)
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip(err)
	}
	makefile, err := filepath.Abs("../../Makefile")
	testkit.Must(t, err)
	cmd := exec.Command("sh", "-c", `git init -q && git add . && git -c user.name=a -c user.email=a@b commit -qm a &&
		echo >>README.md && make -n -f "$0" build`, makefile)
	cmd.Dir = newRepository(t)
	said, err := cmd.CombinedOutput()
	testkit.Must(t, err)
	checkText(t, string(said), true, "-dirty")
}

func TestFeaturesAreOfTheLastRunAlone(t *testing.T) {
	testkit.Slow(t)
	root, r := newRepository(t), madeUpRun()
	r.Parts["links"] = partRecord{Rounds: 1, Printed: "earlier figures"}
	testkit.Must(t, publishRun(t, r, root))
	r = madeUpRun()
	r.Date = "2002-01-01"
	r.Parts["queues"] = partRecord{Rounds: 1, Printed: "figures of queues"}
	r.Parts["push"] = partRecord{Rounds: 1, Printed: "half a table", Error: "it broke"}
	testkit.Must(t, publishRun(t, r, root))
	page := publishedIn(t, root)[publishedFeatures]
	checkText(t, page, true, "features\n\nAyder 0.4.0 (01234567), 2002-01-01, Z80, 2 cores.\n",
		"## Links\n\n`PARTS=links bench/run.sh`\n\nThis was **not measured**.",
		"## Push\n\n`PARTS=push bench/run.sh`\n\nThis part **failed**", "half a table",
		"## Work queues\n\n`PARTS=queues bench/run.sh`\n\nWorkers", "figures of queues")
	checkText(t, page, false, "earlier figures")
}
