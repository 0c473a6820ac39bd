package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"ayder/internal/hgrm"
	"ayder/internal/permission"
)

const benchRateShare = 0.99 // of the rate, which counts as reaching it

// benchPercentiles are each shown only if ten samples lie beyond it. With fewer, it is little more than the maximum.
var benchPercentiles = []struct {
	percent float64
	samples int64
}{{50, 20}, {90, 100}, {99, 1_000}, {99.9, 10_000}, {99.99, 100_000}, {99.999, 1_000_000}}

// rateReport is the result of bench --rate.
type rateReport struct {
	Rate         int   `json:"rate"`
	MessagesPerS int64 `json:"messages_per_s"`
	RateReached  bool  `json:"rate_reached"`
	loadCounts
	Latency map[string]int64 `json:"latency"`
	Notes   []string         `json:"notes"`
	Nodes   []*benchNode     `json:"nodes"`

	percentiles []string // Latency as rows of a table
}

func (b *benchmark) runAtRate(rate, writers int, fileName string) (err error) {
	ctx, stop := context.WithCancel(b.s.ctx)
	defer stop()
	wanted := max(1, math.Round(float64(rate)*b.duration.Seconds()))
	l := &openLoopLoad{rate: rate, writers: writers, total: int64(min(wanted, float64(b.most)))}
	if l.sleep, err = exactSleep(ctx); err != nil {
		return err
	}
	if err := b.connect(l); err != nil {
		return err
	}
	var file *os.File
	if fileName != "" { // A wrong name should not cost a long run.
		if file, err = os.Create(fileName); err != nil {
			denied := fileName
			if _, err := os.Stat(fileName); err != nil {
				denied = filepath.Dir(fileName)
			}
			return usagef("--hgrm: %v", permission.Explain(err, denied))
		}
	}
	b.s.notice("%d messages of %s a second for %v, in the topic %s",
		rate, readableSize(float64(len(b.value))), l.dueAt(l.total).Round(time.Millisecond), b.topic)
	nodes := b.watchNodes()
	l.run(ctx)
	nodes.finish(context.WithoutCancel(ctx))

	r := newRateReport(l)
	r.Nodes = nodes
	if l.counts.Due < l.total {
		r.note("The run was interrupted after %v.", l.dueAt(l.counts.Due).Round(time.Millisecond))
	} else if float64(l.total) < wanted {
		r.note("The run ended after %v because of --max-bytes.", l.dueAt(l.total).Round(time.Millisecond))
	}
	if file != nil {
		err = errors.Join(hgrm.Write(file, l.latency, 1e3), file.Close())
	}
	return cmp.Or(errors.Join(err, r.show(b.s)), b.s.ctx.Err(), l.outcome())
}

// connect gives l a client that counts its retries instead of printing each. One write from every writer opens the
// connections and finds the leader, which is not what is to be measured.
func (b *benchmark) connect(l *openLoopLoad) error {
	c := &client{servers: b.s.client.servers, options: b.s.client.options, retry: b.s.client.retry}
	c.options.OnRetry = l.retrying
	api, err := c.library()
	if err != nil {
		return err
	}
	lasting, q := context.WithoutCancel(b.s.ctx), b.produce()
	l.send = func() error {
		_, err := api.Do(lasting, q)
		return err
	}
	failures := make([]error, l.writers)
	var writers sync.WaitGroup
	for i := range failures {
		writers.Go(func() { failures[i] = l.send() })
	}
	writers.Wait()
	l.counts, l.retry = loadCounts{}, nil
	return cmp.Or(b.s.ctx.Err(), cmp.Or(failures...))
}

// outcome is an error unless every request was answered.
func (l *openLoopLoad) outcome() error {
	switch c := l.counts; {
	case c.Failed > 0:
		return fmt.Errorf("%d of %d requests failed: %w", c.Failed, c.Due, l.failure)
	case c.Unsent > 0:
		return fmt.Errorf("%d of %d requests were never sent", c.Unsent, c.Due)
	}
	return nil
}

func newRateReport(l *openLoopLoad) *rateReport {
	r := &rateReport{
		Rate: l.rate, MessagesPerS: int64(math.Round(l.reached())), loadCounts: l.counts,
		RateReached: l.reached() >= benchRateShare*float64(l.rate), Latency: map[string]int64{}, Notes: []string{},
	}
	r.explain(l)
	samples, longest := l.latency.TotalCount(), l.longest.Microseconds()
	for _, p := range benchPercentiles {
		if samples < p.samples {
			r.note("p%v needs %d samples, and this run has %d.", p.percent, p.samples, samples)
			break
		}
		r.add(fmt.Sprint("p", p.percent), min(l.latency.ValueAtPercentile(p.percent), longest))
	}
	if samples > 0 {
		r.add("max", longest)
	}
	return r
}

func (r *rateReport) add(percentile string, us int64) {
	r.Latency[strings.ReplaceAll(percentile, ".", "_")+"_us"] = us
	r.percentiles = append(r.percentiles, percentile+"\t"+benchMillis(us))
}

func (r *rateReport) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// explain says what the percentiles do not.
func (r *rateReport) explain(l *openLoopLoad) {
	if !r.RateReached {
		r.note("The rate was not reached: %d a second instead of %d.", r.MessagesPerS, r.Rate)
	}
	if r.Failed > 0 {
		r.note("Requests that failed are not in the percentiles: %d. The first: %v", r.Failed, l.failure)
	}
	if r.Unsent > 0 {
		r.note("Requests that were never sent count with their wait so far, so the true percentiles are higher: %d.",
			r.Unsent)
	}
	if r.Retries > 0 {
		r.note("Retries, whose time is in the percentiles: %d. The first: %v", r.Retries, l.retry)
	}
	if r.Queued > 0 {
		r.note("Requests that waited for one of the %d --writers, which the server does not see: %d.",
			l.writers, r.Queued)
	}
	if r.Late > 0 {
		r.note("This client was itself late for %d of the requests, by up to %s. That is in the percentiles.",
			r.Late, benchMillis(r.LateMaxUs))
	}
}

func (r *rateReport) show(s *session) error {
	if s.json {
		return s.printValue(r)
	}
	row := fmt.Sprintf("%d\t%d\t%d\t%d\t%d\t%d", r.Rate, r.MessagesPerS, r.Due, r.Answered, r.Failed, r.Unsent)
	err := s.table("RATE\tREACHED\tDUE\tANSWERED\tFAILED\tUNSENT", []string{row})
	fmt.Fprintln(s.Out)
	err = cmp.Or(err, s.table("PERCENTILE\tLATENCY", r.percentiles))
	if len(r.Notes) > 0 {
		fmt.Fprintln(s.Out)
	}
	for _, note := range r.Notes {
		fmt.Fprintln(s.Out, printable(note))
	}
	return cmp.Or(err, benchNodes(r.Nodes).show(s))
}

func benchMillis(us int64) string { return fmt.Sprintf("%.3fms", float64(us)/1e3) }
