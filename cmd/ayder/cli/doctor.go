package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"ayder/internal/health"
	"ayder/internal/slow"
	"ayder/internal/units"
)

// nodeDiagnostics is what doctor has learnt of one node besides its problems. What it could not see is null.
type nodeDiagnostics struct {
	NodeID string           `json:"node_id"`
	Slow   []slowCause      `json:"slow"`
	Host   []health.Finding `json:"host"`
	Unseen []string         `json:"unseen"` // what could not be seen, and why

	CoversMs int64        `json:"covers_ms"` // how far back Slow goes
	Times    *slow.Period `json:"times"`

	slowAfter    time.Duration
	shortBecause string // why it does not go back as far as was asked
}

// slowCause sums up a node's recent slow requests that have one cause.
type slowCause struct {
	slow.CauseTotal
	SlowestUs int64  `json:"slowest_us"`
	Route     string `json:"route"` // of the slowest
	LastAgoMs int64  `json:"last_ago_ms"`

	Worst *slow.Entry `json:"worst,omitempty"`
	// What the slow log's entries of that time name most often.
	FilledBy string `json:"filled_by,omitempty"`
	Follower string `json:"follower,omitempty"`
}

func doctor(f *pflag.FlagSet) func(*session, []string) error {
	timeout := f.Duration("timeout", health.NodeTimeout, "how long to wait for each node")
	since := f.Duration("since", slow.SinceDefault, "how far back to look, up to a day: "+units.TimeForms)
	useUnits(f.Lookup("since"), parseSince)
	return func(s *session, _ []string) error {
		v, err := s.survey(*timeout)
		if refusal(err).Status == http.StatusForbidden {
			return fmt.Errorf("cannot see problems, slow requests or hosts: %w; ayder health needs no role", err)
		} else if err != nil {
			return err
		}
		nodes := make([]nodeDiagnostics, len(v.Nodes))
		var asked sync.WaitGroup
		for i, n := range v.Nodes {
			asked.Go(func() { nodes[i] = s.fetchDiagnostics(v, n, *timeout, *since) })
		}
		asked.Wait()
		problems := v.Problems()
		v.NoteHidden(problems)
		if s.json {
			err = s.printValue(struct {
				OK bool `json:"ok"`
				*health.List
				Omitted int               `json:"omitted"`
				Nodes   []nodeDiagnostics `json:"nodes"`
			}{problems.Wrong() == 0, problems, problems.Omitted(), nodes})
		} else {
			var text strings.Builder
			for _, e := range nodes {
				e.describe(&text)
			}
			last := noFaultsLine(problems, nodes)
			_, err = fmt.Fprint(s.Out, text.String(), "Problems\n", describeProblems(problems, last))
		}
		return cmp.Or(err, faultsError(problems))
	}
}

// noFaultsLine is the last line if no problem is a fault. It names what deserves a look all the same.
func noFaultsLine(problems *health.List, nodes []nodeDiagnostics) string {
	var hurts, slowRequests, unseen bool
	for _, e := range nodes {
		hurts = hurts || slices.ContainsFunc(e.Host, func(f health.Finding) bool { return f.State == health.Hurts })
		slowRequests, unseen = slowRequests || len(e.Slow) > 0, unseen || len(e.Unseen) > 0
	}
	var above []string
	name := func(there bool, what string) {
		if there {
			above = append(above, what)
		}
	}
	name(hurts, "what hurts on the host")
	name(slowRequests, "slow requests")
	name(unseen, "what could not be seen")
	name(len(problems.Problems) > 0, "notes")
	if above == nil {
		return "no faults found"
	}
	return "no faults found, but see above: " + strings.Join(above, ", ")
}

func (s *session) fetchDiagnostics(v *health.Survey, n *health.Node, timeout, since time.Duration) nodeDiagnostics {
	e := nodeDiagnostics{NodeID: n.NodeID, Unseen: []string{}}
	if !n.Answered() {
		why := "the node has not answered"
		if v.Hidden(n) {
			why = hiddenNode
		}
		e.Unseen = append(e.Unseen, "slow requests and the host: "+why)
		return e
	}
	c := s.nodeClient(n.NodeID, n.At)
	fetch := func(path string, query url.Values, into any) error {
		ctx, cancel := context.WithTimeout(s.ctx, timeout)
		defer cancel()
		return c.fetch(ctx, getCall(path, query), into)
	}
	seen := func(what string, err error) bool {
		if err != nil {
			e.Unseen = append(e.Unseen, what+": "+err.Error())
		}
		return err == nil
	}
	var history slow.History
	age := strconv.FormatInt(max(since.Milliseconds(), 1), 10)
	if seen("slow requests", fetch("/admin/history", url.Values{"since": {age}, "totals": {"1"}}, &history)) {
		e.useHistory(&history)
		var log slow.Report
		if len(e.Slow) > 0 && seen("the culprits of slow requests", fetch("/admin/slow", nil, &log)) {
			for i := range e.Slow {
				e.Slow[i].findCulprits(log.Slow, history.Total.FromMs)
			}
		}
	}
	var host struct{ Findings []health.Finding }
	if seen("the host", fetch("/admin/host", url.Values{"since": {age}}, &host)) {
		e.Host = host.Findings
	}
	return e
}

func (e *nodeDiagnostics) useHistory(h *slow.History) {
	e.Times, e.CoversMs = &h.Total, h.CoversMs
	e.Slow, e.slowAfter = []slowCause{}, time.Duration(h.SlowAfterUs)*time.Microsecond
	switch {
	case h.CoversMs >= h.SinceMs:
	case h.Total.FromMs == h.StartedMs:
		e.shortBecause = "since the node started"
	default:
		e.shortBecause = "which is all that the node keeps"
	}
	for _, c := range h.Causes {
		cause := slowCause{
			CauseTotal: slow.CauseTotal{Cause: c.Cause, Count: uint64(c.Count), Meaning: c.Meaning, Advice: c.Advice},
			SlowestUs:  c.MaxUs, LastAgoMs: max(h.NowMs-c.LastMs, 0),
		}
		if c.Worst != nil && c.Worst.TotalUs == c.MaxUs {
			cause.Route, cause.Worst = c.Worst.Route, c.Worst
		}
		e.Slow = append(e.Slow, cause)
	}
}

func (e *nodeDiagnostics) describe(w *strings.Builder) {
	line := func(label, text string) {
		if text != "" {
			fmt.Fprintf(w, "    %-10s %s\n", printable(label), printable(text))
		}
	}
	fmt.Fprintf(w, "Node %s\n", e.NodeID)
	if e.Host != nil {
		fmt.Fprintln(w, "  Host")
	}
	for _, f := range e.Host {
		line(f.State, f.Found)
		line("", f.Advice)
	}
	when := "in the last " + readableMs(e.CoversMs)
	if e.shortBecause != "" {
		when += ", " + e.shortBecause
	}
	if p := e.Times; p != nil && p.Writes.Count+p.Reads.Count+p.Disk.Count > 0 {
		fmt.Fprintf(w, "  Times %s\n", when)
		line("writes", describeTimes(p.Writes))
		line("reads", describeTimes(p.Reads))
		line("disk", describeTimes(p.Disk))
		if p.PausedUs > 0 {
			line("pauses", "The server had work and did not run for "+readableUs(p.PausedUs)+" in all.")
		}
	}
	if e.Slow != nil {
		fmt.Fprintf(w, "  Requests slower than %v %s\n", e.slowAfter, when)
		if len(e.Slow) == 0 {
			fmt.Fprintln(w, "    none")
		}
	}
	for _, c := range e.Slow {
		text := fmt.Sprintf("%d, the last %s ago; the slowest took %s",
			c.Count, readableMs(c.LastAgoMs), readableMs(c.SlowestUs/1000))
		if c.Route != "" {
			text += " (" + c.Route + ")"
		}
		line(c.Cause, text)
		for _, sentence := range c.describeCulprits() {
			line("", sentence)
		}
		line("", c.Meaning)
		line("", c.Advice)
	}
	for _, what := range e.Unseen {
		fmt.Fprintf(w, "  Could not see %s\n", printable(what))
	}
	fmt.Fprintln(w)
}

// describeTimes is empty if there were none.
func describeTimes(t slow.Times) string {
	if t.Count == 0 {
		return ""
	}
	return fmt.Sprintf("%d; half took up to %s, 99%% up to %s, and the slowest %s",
		t.Count, readableUs(t.P50Us), readableUs(t.P99Us), readableUs(t.MaxUs))
}

func readableUs(us int64) string {
	switch {
	case us < 1000:
		return fmt.Sprint(us, "µs")
	case us < 10_000:
		return oneDecimal(float64(us)/1000) + "ms"
	}
	return readableMs(us / 1000)
}
