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

// keptRate is the share of a fixed rate below which a server has fallen behind, and its latency is only its backlog.
const keptRate = 0.95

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

// render executes a template of page.tmpl: "page" or "scorecard". A figure that was not measured is 0 on its way
// through the template, and a dash in the end.
func (r record) render(w io.Writer, name string) error {
	l := r.figures()
	t, err := template.New("page").Funcs(template.FuncMap{
		"ayder":    func() string { return versionOf(r.Host["ayder"]) },
		"version":  func(program string) string { return cmp.Or(versionPattern.FindString(r.Host[program]), missing) },
		"iggy":     func() string { return versionPattern.FindString(l.printed["iggy"]) },
		"baseline": func() string { return baseline },
		"list":     func(items ...string) []string { return items },
		"problems": r.problems,
		"slower":   func(ours, theirs float64) bool { return 0 < ours && ours < theirs },
		"fact":     l.median,
		"most":     l.most,
		"times":    func(name string) int { return len(l.facts[name]) },
		"count":    l.count,
		"figure":   l.figure,
		"warm":     l.warm,
		"rate":     func(part, server, load string) float64 { return l.find(part, server, load).messagesPerS },
		"cpu":      func(part, server, load string) float64 { return l.find(part, server, load).totalCPU() },
		"p50":      func(part, server, load string) float64 { return l.find(part, server, load).latency.P50 },
		"p99":      func(part, server, load string) float64 { return l.find(part, server, load).latency.P99 },
		"tail":     l.tail,
		"n":        number,
		"k":        func(v float64) string { return number(v / 1000) },
	}).Parse(pageTemplate)
	if err != nil {
		return err
	}
	return t.ExecuteTemplate(w, name, r)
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
	return withCommas(v)
}

func withCommas(v float64) string {
	text := strconv.FormatFloat(v, 'f', 0, 64)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// count shows a fact that is a whole number, and may be zero.
func (l *lab) count(name string) string {
	if len(l.facts[name]) == 0 {
		return missing
	}
	return withCommas(l.median(name))
}

// figure shows a fact that may be zero.
func (l *lab) figure(name string) string {
	if v := l.median(name); v != 0 || len(l.facts[name]) == 0 {
		return number(v)
	}
	return "0"
}

// tail is p50, p99 and p99.9 in milliseconds at a fixed rate.
func (l *lab) tail(part, server string, rate int) string {
	s := l.find(part, server, rateLoad(rate))
	switch {
	case s.rounds == 0:
		return missing
	case s.requestsPerS < keptRate*float64(rate):
		return "behind"
	}
	return number(s.latency.P50/1000) + "/" + number(s.latency.P99/1000) + "/" + number(s.latency.P999/1000)
}

// problems lists what a reader has to know before trusting the figures.
func (r record) problems() (list []string) {
	builds := strings.NewReplacer(buildName(0), baseline, buildName(1), versionOf(r.Host["ayder"]))
	for _, name := range pageParts() {
		p := r.Parts[name]
		if p.Apart != "" {
			list = append(list, fmt.Sprintf("Part `%s` is from another run: %s.", name, p.Apart))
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
	return list
}
