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
	text := func(report func(*lab, *strings.Builder)) string {
		var b strings.Builder
		report(l, &b)
		return strings.TrimSpace(b.String())
	}
	durations := map[string]float64{
		httpPart: httpDurations, tailPart: tailDurations, loadPart: loadDurations, shapesPart: shapesDurations,
		"cluster": 1,
	}
	pause := func(fault, client string) string {
		name := pauseFact(fault, client)
		return withUnit(number(l.median(name)), " ("+number(l.most(name))+")")
	}
	t, err := template.New("page").Funcs(template.FuncMap{
		"origin":       r.origin,
		"version":      func(of string) string { return cmp.Or(versionPattern.FindString(r.Host[of]), missing) },
		"minutes":      r.minutes,
		"seconds":      func(of string) string { return fmt.Sprintf("%.4g", durations[of]*r.Parts[of].DurationS) },
		"problems":     r.problems,
		"report":       func(name string) string { p, _ := findPart(name); return text(p.report) },
		"peers":        func() string { return text(reportPeers) },
		"losses":       func() string { return text(reportLosses) },
		"amendments":   r.amendments,
		"emulation":    func() any { return emulation },
		"quietP99":     func() string { return millis(quietP99Micros) },
		"stealMax":     func() int { return stealPercentMax },
		"ownStealMax":  func() int { return ownDiskStealPercentMax },
		"compilingMax": func() int { return compilingPercentMax },
		"clients":      func() []string { return ownPausesClients },
		"pause":        pause,
		"fsync":        func() string { return millis(l.find("produce", disk, diskLoad).latency.P50) },
		"most":         l.most,
		"times":        func(name string) int { return len(l.facts[name]) },
		"n":            number,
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

func millis(micros float64) string { return number(micros / 1000) }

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

// amendments names the parts that are of a later run.
func (r record) amendments() (list []string) {
	parts := map[string][]string{}
	for _, name := range namesOf(pagePlan) {
		p, _ := findPart(name)
		if origin := r.Parts[name].Origin; origin != "" {
			parts[origin] = append(parts[origin], "`"+p.name+"` ("+p.title+")")
		}
	}
	for _, origin := range slices.Sorted(maps.Keys(parts)) {
		list = append(list, fmt.Sprintf("Measured later, with %s: %s.", origin, strings.Join(parts[origin], ", ")))
	}
	return list
}

// problems lists what a reader has to know before trusting the figures.
func (r record) problems() (list []string) {
	for _, name := range append(namesOf(pagePlan), librariesPart) { // Its figures are among the losses.
		p := r.Parts[name]
		if p.Error != "" {
			list = append(list, fmt.Sprintf("Part `%s` **failed**; its figures may be incomplete.", name))
		}
		if len(p.Runs) == 0 && isDisturbed(name, p.Stolen) { // It has no rounds to repeat, or to mark.
			list = append(list, fmt.Sprintf("The host **disturbed** part `%s`: %.0f%% steal time.", name, p.Stolen))
		}
		failed := map[string]int64{}
		for _, run := range p.Runs {
			if run.Result.LeaderMoved {
				list = append(list, fmt.Sprintf("Part `%s`: the **leader changed** (load: %s).", name, run.Load))
			}
			for cause, n := range run.Result.Errors {
				if n > 0 { // wrk lists every cause
					failed[failure(run, cause)] += n
				}
			}
		}
		for _, how := range slices.Sorted(maps.Keys(failed)) {
			list = append(list, fmt.Sprintf("Part `%s`: "+how, name, whole(float64(failed[how]))))
		}
	}
	return list
}

// failure is a sentence with a place for the number of requests.
func failure(run sample, cause string) string {
	if run.Part == httpPart && cause == "unanswered" {
		return "at " + run.Load + "/s, the cluster left %s requests **unanswered**."
	}
	how := fmt.Sprintf("to %s **failed** (%s; load: %s).", run.Server, cause, run.Load)
	return "%s requests " + strings.ReplaceAll(how, "%", "%%")
}
