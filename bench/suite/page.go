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
		"ayder":     func() string { return versionOf(r.Host["ayder"]) },
		"commit":    r.commit,
		"version":   func(program string) string { return versionPattern.FindString(r.Host[program]) },
		"programs":  r.programs,
		"minutes":   r.minutes,
		"current":   l.current,
		"list":      func(items ...string) []string { return items },
		"problems":  r.problems,
		"tables":    func() []deliveryTable { return deliveryTables(l) },
		"emulation": func() any { return emulation },
		"rates":     func() string { return ratesTable(l) },
		"peers":     func(nodes string) []peer { return measuredPeers(l, nodes) },
		"percent":   func(p peer, load string) string { return p.percentText(l, load) },
		"faster":    func(nodes string) string { return fasterPeers(l, nodes) },
		"libraries": func(load string) string { return fasterLibraries(l, load) },
		"slower":    slower,
		"fact":      l.median,
		"most":      l.most,
		"times":     func(name string) int { return len(l.facts[name]) },
		"rate":      func(part, server, load string) float64 { return l.find(part, server, load).messagesPerS },
		"mb":        func(part, server, load string) float64 { return l.find(part, server, load).mbPerS },
		"p50":       func(part, server, load string) float64 { return l.find(part, server, load).latency.P50 },
		"n":         number,
		"ms":        func(micros float64) string { return number(micros / 1000) },
		"k":         func(v float64) string { return withUnit(number(v/1000), " k") },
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

// withUnit leaves a dash alone.
func withUnit(figure, unit string) string {
	if figure == missing {
		return missing
	}
	return figure + unit
}

var commitPattern = regexp.MustCompile(`[0-9a-f]{40}`)

// commit is the beginning of the server's, "" if it does not say.
func (r record) commit() string {
	hash := commitPattern.FindString(r.Host["ayder"])
	return hash[:min(len(hash), 8)]
}

// minutes is how long the parts of both pages took.
func (r record) minutes() (all float64) {
	for _, name := range namesOf(releasePlan) {
		all += r.Parts[name].ElapsedS / 60
	}
	return all
}

// programs names the other servers that were measured, with their versions.
func (r record) programs() string {
	l := r.figures()
	var list []string
	for _, p := range [][2]string{
		{"Redis", r.Host["redis"]},
		{"NATS", r.Host["nats"]},
		{"Kafka", r.Host["kafka"]},
		{"Iggy", l.printed["iggy"]},
	} {
		isOfIt := func(s sample) bool { return strings.HasPrefix(s.Server, strings.ToLower(p[0])) }
		if slices.ContainsFunc(l.runs, isOfIt) {
			list = append(list, strings.TrimSpace(p[0]+" "+versionPattern.FindString(p[1])))
		}
	}
	return strings.Join(list, ", ")
}

const coldJVM = "Kafka's JVM was **not fully warm**, so it can do better."

// problems lists what a reader has to know before trusting the figures.
func (r record) problems() (list []string) {
	l := r.figures()
	var cold []string
	for _, name := range namesOf(pagePlan) {
		p := r.Parts[name]
		if !l.warm(name) {
			cold = append(cold, "`"+name+"`")
		}
		if p.Error != "" {
			list = append(list, fmt.Sprintf("Part `%s` **failed**; its figures may be incomplete.", name))
		}
		failed := map[string]int64{}
		for _, run := range p.Runs {
			if n := run.Result.ErrorCount(); n > 0 {
				failed[strings.Replace(run.Server, l.current(), "Ayder", 1)] += n
			}
		}
		for _, server := range slices.Sorted(maps.Keys(failed)) {
			list = append(list, fmt.Sprintf("Part `%s`: %d requests to %s **failed**.", name, failed[server], server))
		}
	}
	if len(cold) > 0 {
		list = append(list, "In the rounds of "+inWords(cold)+", "+coldJVM)
	}
	return list
}

// slower compares two rates. It takes for a tie what the tables round to a ratio of 1.00.
func slower(ours, theirs float64) bool { return ratio(theirs, ours) >= 1.005 }
