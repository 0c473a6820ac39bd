package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/bench/result"
)

func TestBuildsAlternate(t *testing.T) {
	a, b := role(t, "serve-role"), role(t, "serve-role")
	l := testLab(t, settings{builds: []string{a, b}, rounds: 2})
	var order []string
	err := comparison{"compare3", timesThree}.alternate(l, func(server string, _ int) error {
		if len(l.groups) != 1 {
			t.Errorf("%d clusters run at once", len(l.groups))
		}
		order = append(order, l.groups[server].processes()[2].Spec.Argv[0])
		return nil
	})
	if want := fmt.Sprint([]string{a, b, b, a}); err != nil || fmt.Sprint(order) != want {
		t.Errorf("order %v, want %v: %v", order, want, err)
	}
}

func TestComparisonReport(t *testing.T) {
	l := testLab(t, settings{
		builds: []string{"/no/old", "/no/ayder"}, wrk: "/no/wrk", parts: []string{"compare3", "tails"},
	})
	add := func(part, server, load string, rate, cpu, p999 float64) {
		node := result.Server{CPU: result.CPU{PerMillionS: cpu}}
		l.runs = append(l.runs, sample{part, server, load, 0, &result.Result{
			RequestsPerS: rate, Latency: result.Percentiles{P99: 500, P999: p999},
			Server: &node, Followers: []result.Server{node, node},
		}})
	}
	add("compare3", "ayder A ×3", "64, wrk", 20_000, 10, 0)
	for _, rate := range []float64{50_000, 30_000, 36_000} {
		add("compare3", "ayder B ×3", "64, wrk", rate, 5, 0)
	}
	add("tails", "ayder A", "5 k/s"+besideQueries, 5000, 1, 1000)
	add("tails", "ayder B", "5 k/s"+besideQueries, 5000, 1, 1500)
	text := l.report()
	for _, want := range []string{
		"| 64 | ayder B ×3 | 36 k | 1.80 | 30 k to 50 k | 15.0 | 0.50 |",
		"| 500 µs | 1.00 | 1500 µs | 1.50 |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

// TestWrkCountsNoRefusal runs the real wrk against a server that takes three messages and refuses the rest.
func TestWrkCountsNoRefusal(t *testing.T) {
	wrk, err := exec.LookPath("wrk")
	if err != nil || testing.Short() {
		t.Skip("needs wrk and a second")
	}
	for duration := time.Second; duration < time.Minute; duration *= 2 {
		var seen atomic.Int64
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if seen.Add(1) > 3 || len(body) != 64 || r.RequestURI != "/broker/topics/bench/produce?partition=0" {
				time.Sleep(10 * time.Millisecond)
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}))
		r, err := testLab(t, settings{wrk: wrk, duration: duration}).runWrk(s.URL, 1, 64, nil)
		s.Close()
		if err != nil {
			t.Fatal(err)
		}
		if r.Errors["status"] == 0 {
			continue // the machine was too slow for four requests
		}
		if r.Requests != 3 || r.RequestsPerS != 3/r.ElapsedS {
			t.Errorf("%+v", r)
		}
		return
	}
	t.Error("no refusal was counted")
}
