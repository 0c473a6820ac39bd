package main

import (
	"fmt"
	"slices"
	"strings"
)

const featuresHead = "# Figures of single features\n\n%s.\n\n" +
	"The client and all servers share the machine, and writes are synced unless a row says otherwise. " +
	"[Benchmarks](../BENCHMARKS.md) has latency and throughput, and [another page](README.md) has " +
	"the method. `bench/publish.sh` writes this page.\n\n"

func isFeature(part string) bool { return slices.Contains(namesOf(featurePlan), part) }

// featuresPage has a section even for a feature without figures, so that links to it hold.
func (r *record) featuresPage() []byte {
	var b strings.Builder
	fmt.Fprintf(&b, featuresHead, r.origin())
	for _, name := range namesOf(featurePlan) {
		r.writeFeature(&b, name)
	}
	return []byte(strings.TrimSpace(b.String()) + "\n")
}

func (r *record) writeFeature(b *strings.Builder, name string) {
	p, _ := findPart(name)
	measured := r.Parts[name]
	fmt.Fprintf(b, "## %s\n\n`PARTS=%s bench/run.sh`\n\n", p.title, name)
	if measured.Error != "" {
		b.WriteString("This part **failed**; its figures may be incomplete.\n\n")
	}
	if !measured.hasFigures() {
		b.WriteString("This was **not measured**.\n\n")
		return
	}
	if isDisturbed(name, measured.Stolen) {
		fmt.Fprintf(b, "The host **disturbed** this part: it took %.0f%% of the cores' time.\n\n", measured.Stolen)
	}
	b.WriteString(p.about + "\n\n")
	p.report(r.figures(), b)
}

func (p partRecord) hasFigures() bool { return len(p.Runs)+len(p.Facts)+len(p.Printed) > 0 }

// origin says what was measured, when and where.
func (r *record) origin() string {
	version := versionOf(r.Host["ayder"])
	if r.commit() != "" {
		version += " (" + r.commit() + ")"
	}
	return fmt.Sprintf("Ayder %s, %s, %s", version, r.Date, r.Host["processor"])
}
