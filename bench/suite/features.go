package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
)

const featuresHead = "# Figures of single features\n\n" +
	"Each section is one run, and says when, where and of which version. Do not compare figures across sections. " +
	"The client and all servers share the machine, and writes are synced unless a row says otherwise. " +
	"[Benchmarks](../BENCHMARKS.md) has latency and throughput, and [the guide](../docs/guide/benchmarks.md) has " +
	"the method. `bench/publish.sh` writes this page.\n\n"

// features has the newest run of each part of featurePlan. Each record holds only that part.
type features map[string]*record

func readFeatures(file string) (features, error) {
	f := features{}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &f)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return f, nil
}

// update takes the parts of a run that have measured something, have not failed, and are not older than what is there.
func (f features) update(r *record) {
	for _, name := range namesOf(featurePlan) {
		p := r.Parts[name]
		if p.Error != "" || len(p.Runs)+len(p.Facts)+len(p.Printed) == 0 {
			continue
		}
		if old := f[name]; old == nil || old.Parts[name].Ended <= p.Ended {
			f[name] = &record{r.Date, r.Host, map[string]partRecord{name: p}}
		}
	}
}

// page has a section even for a feature without figures, so that links to it hold.
func (f features) page() []byte {
	var b strings.Builder
	b.WriteString(featuresHead)
	for _, name := range namesOf(featurePlan) {
		p, _ := findPart(name)
		command := "`PARTS=" + name + " bench/run.sh`"
		r := f[name]
		if r == nil {
			fmt.Fprintf(&b, "## %s\n\nNo figures are published. %s measures them.\n\n", p.title, command)
			continue
		}
		fmt.Fprintf(&b, "## %s\n\n%s. %s\n\n%s\n\n", p.title, r.origin(), command, p.about)
		l := r.figures()
		b.WriteString(buildsNote(l))
		p.report(l, &b)
		targetsTable(&b, l.toolTargets())
		goalsTable(l, &b)
	}
	return []byte(strings.TrimSpace(b.String()) + "\n")
}

// origin says what was measured, when and where.
func (r *record) origin() string {
	version := versionOf(r.Host["ayder"])
	if r.commit() != "" {
		version += " (" + r.commit() + ")"
	}
	return fmt.Sprintf("Ayder %s, %s, %s", version, r.Date, r.Host["processor"])
}

// buildsNote explains the letters of builds, if rows have them.
func buildsNote(l *lab) string {
	versions := map[string]bool{}
	for _, s := range l.runs {
		name := strings.TrimSuffix(s.Server, timesThree)
		if build := l.build(name); build != "" {
			versions["`"+name+"` is "+versionOf(build)] = true
		}
	}
	if len(versions) == 0 {
		return ""
	}
	return inWords(slices.Sorted(maps.Keys(versions))) + ".\n\n"
}
