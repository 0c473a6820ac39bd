package main

import (
	"cmp"
	_ "embed"
	"fmt"
	"math"
	"os"
	"runtime"
	"strconv"
	"strings"

	"ayder/bench/result"
)

//go:embed page.tmpl
var pageText string

// target is how many times Flink's events per CPU second each pipeline is meant to handle.
const target = 1.5

// rate is the median of the rounds' events per CPU second.
func (c *config) rate(rounds []cost) float64 {
	var rates []float64
	for _, r := range rounds {
		rates = append(rates, float64(c.events)/r.cpu.Seconds())
	}
	return result.Median(rates)
}

// memory is the most that any of the rounds had.
func memory(rounds []cost) (peakMiB int64, stateMiB float64) {
	for _, r := range rounds {
		peakMiB = max(peakMiB, r.peakBytes>>20)
		stateMiB = max(stateMiB, float64(r.stateBytes)/(1<<20))
	}
	return peakMiB, stateMiB
}

func (c *config) progress(o *outcome) string {
	line := fmt.Sprintf("%-3s %7d rows; k events per CPU second:", o.name, o.rows)
	for i, rounds := range [][]cost{o.ayder, o.flink, o.blackhole} {
		if rounds != nil {
			line += []string{" Ayder", ", Flink", ", without a sink"}[i]
		}
		for _, r := range rounds {
			line += fmt.Sprintf(" %.0f", c.rate([]cost{r})/1000)
		}
	}
	peakMiB, stateMiB := memory(o.ayder)
	return line + fmt.Sprintf("; Ayder has %d MiB, with %.1f of state", peakMiB, stateMiB)
}

func (c *config) table(all []*outcome) string {
	var b strings.Builder
	b.WriteString("| Query | Rows | Ayder | Flink | Ratio | Flink without a sink | Ratio |")
	b.WriteString(" Ayder's memory | Of that, state | Flink's memory |\n|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|\n")
	rates := func(ours, flink, blackhole float64) string {
		return fmt.Sprintf("%.0f k | %.0f k | %.1f | %.0f k | %.1f",
			ours/1000, flink/1000, ours/flink, blackhole/1000, ours/blackhole)
	}
	for _, o := range all {
		ourMiB, stateMiB := memory(o.ayder)
		theirMiB, _ := memory(o.flink)
		fmt.Fprintf(&b, "| %s, %s | %s | %s | %d MiB | %.1f MiB | %d MiB |\n", o.name, o.title,
			result.WithCommas(o.rows),
			rates(c.rate(o.ayder), c.rate(o.flink), c.rate(o.blackhole)), ourMiB, stateMiB, theirMiB)
	}
	mean := func(rounds func(*outcome) []cost) float64 {
		var logs float64
		for _, o := range all {
			logs += math.Log(c.rate(rounds(o)))
		}
		return math.Exp(logs / float64(len(all)))
	}
	fmt.Fprintf(&b, "| **Geometric mean** | | %s | | | |\n", rates(
		mean(func(o *outcome) []cost { return o.ayder }),
		mean(func(o *outcome) []cost { return o.flink }),
		mean(func(o *outcome) []cost { return o.blackhole })))
	return b.String()
}

// losses names the queries in which Ayder is behind Flink, or behind its target.
func (c *config) losses(all []*outcome) (text string) {
	list := func(what string, applies func(ours float64, o *outcome) bool) {
		var names []string
		for _, o := range all {
			if applies(c.rate(o.ayder), o) {
				names = append(names, o.name)
			}
		}
		text += "- " + what + ": " + cmp.Or(strings.Join(names, ", "), "none") + ".\n"
	}
	list("Queries in which Flink is faster", func(ours float64, o *outcome) bool { return ours < c.rate(o.flink) })
	list("Those in which it is faster without a sink",
		func(ours float64, o *outcome) bool { return ours < c.rate(o.blackhole) })
	list(fmt.Sprintf("Those in which Ayder is less than %v times as fast", target),
		func(ours float64, o *outcome) bool { return ours < target*c.rate(o.flink) })
	return text
}

func (b *bench) pageOf(all []*outcome) string {
	return strings.NewReplacer(
		"{origin}", result.Origin(b.ayder, b.flink.version)+busyNote(),
		"{table}", b.table(all), "{losses}", b.losses(all), "{heap}", b.heap,
		"{events}", result.WithCommas(b.events), "{rate}", result.WithCommas(b.perSecond),
		"{rounds}", strconv.Itoa(b.rounds),
	).Replace(pageText)
}

// busyNote warns of a run beside other work, which delays the JVM's compiler and empties the processor's caches.
func busyNote() string {
	text, _ := os.ReadFile("/proc/loadavg")
	var lastMinute, lastFive float64
	if _, err := fmt.Sscan(string(text), &lastMinute, &lastFive); err != nil || lastFive < float64(2*runtime.NumCPU()) {
		return ""
	}
	return fmt.Sprintf("\n\n**Do not rely on these figures: the load average was %.0f.**", lastFive)
}
