package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ayder/bench/result"
)

const (
	// stealPercentMax is the share of the cores' time that the host may take from an undisturbed measurement.
	stealPercentMax = 2
	// ownDiskStealPercentMax is higher, because the host's work for a server's own fsyncs counts as steal time too.
	ownDiskStealPercentMax = 8
	repeatsMax             = 2
)

func isDisturbed(part string, stolenPercent float64) bool {
	if part == loadPart || part == threeZones.part {
		return stolenPercent > stealPercentMax
	}
	return stolenPercent > ownDiskStealPercentMax
}

// undisturbed repeats a measurement that the host has disturbed, while there is time for that, and keeps the attempt
// with the least steal time. It must not look at any other figure, or it would select good results.
func (l *lab) undisturbed(part string, measure func() (*result.Result, error)) (*result.Result, error) {
	kept, err := measure()
	// Some other parts measure beside background loads, which a repeat would outlast.
	if err != nil || !slices.Contains(namesOf(pagePlan), part) {
		return kept, err
	}
	for repeats := 1; repeats <= repeatsMax && isDisturbed(part, kept.StolenPercent); repeats++ {
		if l.repeated >= l.repeatFor {
			break
		}
		fmt.Fprintf(l.log, "repeating, because the host took %.1f %% of the time\n", kept.StolenPercent)
		begin := time.Now()
		r, err := measure()
		if err != nil {
			return nil, err
		}
		l.repeated += time.Since(begin)
		if r.StolenPercent < kept.StolenPercent {
			r, kept = kept, r
		}
		if kept.Errors == nil {
			kept.Errors = map[string]int64{}
		}
		for cause, n := range r.Errors { // A repeat must not hide failed requests.
			kept.Errors[cause] += n
		}
		kept.Repeats = repeats
	}
	return kept, nil
}

// dagger marks a figure if at least half of its rounds stayed disturbed, which a median cannot make up for.
func dagger(part string, rounds []*result.Result) string {
	disturbed := count(rounds, func(r *result.Result) bool { return isDisturbed(part, r.StolenPercent) })
	if disturbed > 0 && 2*disturbed >= len(rounds) {
		return " †"
	}
	return ""
}

func count[T any](list []T, is func(T) bool) int {
	return len(list) - len(slices.DeleteFunc(slices.Clone(list), is))
}

// writeRepeats says what was measured more than once.
func (r *record) writeRepeats(b *strings.Builder) {
	var rows [][]string
	for _, name := range namesOf(pagePlan) {
		if runs := r.Parts[name].Runs; len(runs) > 0 {
			rows = append(rows, words("`"+name+"`", r.Parts[name].Rounds, len(runs),
				count(runs, func(s sample) bool { return s.Result.Repeats > 0 }),
				count(runs, func(s sample) bool { return isDisturbed(name, s.Result.StolenPercent) })))
		}
	}
	table(b, []string{"part", "rounds", "measurements", "repeated", "still disturbed"}, rows)
	var again []string
	for _, name := range namesOf(releasePlan) {
		if n := r.Parts[name].Replaced; n > 0 {
			again = append(again, fmt.Sprintf("`%s` (%d times)", name, n+1))
		}
	}
	if len(again) > 0 {
		fmt.Fprintf(b, "Parts run more than once, of which the last run counts: %s.\n\n", strings.Join(again, ", "))
	}
}
