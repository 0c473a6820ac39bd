package main

import (
	"cmp"
	_ "embed"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"
)

//go:embed page.tmpl
var pageTemplate string

var versionPattern = regexp.MustCompile(`\d+\.\d+\.\d+`)

// versionOf returns the version in what "ayder version" prints. The builds of the first two versions print a commit.
func versionOf(description string) string {
	switch {
	case strings.Contains(description, "2e756b0"):
		return "0.1.0"
	case strings.Contains(description, "d820f47"), strings.Contains(description, "eede8f5"):
		return "0.2.0"
	}
	_, version, _ := strings.Cut(description, "ayder ")
	version, _, _ = strings.Cut(version, " ")
	return cmp.Or(strings.TrimPrefix(version, "v"), missing)
}

// render writes the page. A figure that was not measured is 0 on its way through the template, and a dash in the end.
func (r record) render(w io.Writer) error {
	l := r.figures()
	t, err := template.New("page").Funcs(template.FuncMap{
		"ayder":    func() string { return versionOf(r.Host["ayder"]) },
		"version":  func(program string) string { return cmp.Or(versionPattern.FindString(r.Host[program]), missing) },
		"iggy":     func() string { return versionPattern.FindString(l.printed["iggy"]) },
		"current":  l.current,
		"list":     func(items ...string) []string { return items },
		"problems": r.problems,
		"peers":    func() []peer { return measuredPeers(l) },
		"percent":  func(p peer, load string) string { return whole(p.percent(l, load)) },
		"faster":   func(p peer) string { return p.fasterLoads(l) },
		"share":    func(a, b float64) string { return whole(100 * ratio(a, b)) },
		"ratio":    func(a, b string) string { return ratioText(l.median(a), l.median(b)) },
		"slower":   func(ours, theirs float64) bool { return 0 < ours && ours < theirs },
		"fact":     l.median,
		"most":     l.most,
		"times":    func(name string) int { return len(l.facts[name]) },
		"count":    func(name string) string { return whole(l.median(name)) },
		"rate":     func(part, server, load string) float64 { return l.find(part, server, load).messagesPerS },
		"slowest":  func(part, server, load string) float64 { return l.find(part, server, load).slowestPerS },
		"fastest":  func(part, server, load string) float64 { return l.find(part, server, load).fastestPerS },
		"mb":       func(part, server, load string) float64 { return l.find(part, server, load).mbPerS },
		"cpu":      func(part, server, load string) float64 { return l.find(part, server, load).totalCPU() },
		"p50":      func(part, server, load string) float64 { return l.find(part, server, load).latency.P50 },
		"p99":      func(part, server, load string) float64 { return l.find(part, server, load).latency.P99 },
		"n":        number,
		"k":        func(v float64) string { return number(v / 1000) },
	}).Parse(pageTemplate)
	if err != nil {
		return err
	}
	return t.Execute(w, r)
}

// number shows at least two significant digits.
func number(v float64) string {
	switch {
	case v == 0:
		return missing
	case v < 0.995:
		return fmt.Sprintf("%.2f", v)
	case v < 9.95:
		return fmt.Sprintf("%.1f", v)
	}
	return whole(v)
}

// whole shows no fraction.
func whole(v float64) string {
	if v == 0 {
		return missing
	}
	text := strconv.FormatFloat(v, 'f', 0, 64)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// problems lists what a reader has to know before trusting the figures.
func (r record) problems() (list []string) {
	l := r.figures()
	builds := strings.NewReplacer(l.current(), versionOf(r.Host["ayder"]), buildName(0), "the reference")
	apart := map[string][]string{}
	for _, name := range namesOf(slices.Concat(pagePlan, alsoShown)) {
		p := r.Parts[name]
		if p.Apart != "" {
			apart[p.Apart] = append(apart[p.Apart], "`"+name+"`")
		}
		if !l.warm(name) {
			list = append(list, "In part `"+name+"` the JVM was **not fully warm**, so Kafka can do better.")
		}
		if p.Error != "" {
			list = append(list, fmt.Sprintf("Part `%s` **failed**; its figures may be incomplete.", name))
		}
		failed := map[string]int64{}
		for _, run := range p.Runs {
			if n := run.Result.ErrorCount(); n > 0 {
				failed[run.Server] += n
			}
		}
		for _, server := range slices.Sorted(maps.Keys(failed)) {
			list = append(list, fmt.Sprintf("Part `%s`: %d requests to %s **failed**.",
				name, failed[server], builds.Replace(server)))
		}
	}
	for _, run := range slices.Sorted(maps.Keys(apart)) {
		list = append(list, fmt.Sprintf("From another run (%s): %s.", run, inWords(apart[run])))
	}
	return list
}
