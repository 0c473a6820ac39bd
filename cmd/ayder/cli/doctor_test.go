package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"ayder/internal/health"
	"ayder/test/testkit"
)

// oldServer is in the error for a server that lacks something.
const oldServer = "needs a server of version 0.8.0 or newer"

func mustShow(t *testing.T, out string, code, wantCode int, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if code != wantCode || !strings.Contains(out, part) {
			t.Errorf("exit status %d, want %d with %q:\n%s", code, wantCode, part, out)
		}
	}
}

func TestStatusAndDoctorShowEveryKind(t *testing.T) {
	testkit.Slow(t)
	plants := map[health.Kind]func(a []*staged){
		health.NoLeader: func(a []*staged) {
			for _, n := range a {
				n.says["role"], n.says["leader"] = "follower", nil
			}
		},
		health.Unreachable:   func(a []*staged) { a[2].Close() },
		health.LogStopped:    func(a []*staged) { a[2].unready = "storage failed: EIO" },
		health.Damage:        func(a []*staged) { a[2].says["damaged_segments"] = 1 },
		health.DiskFull:      func(a []*staged) { a[2].says["disk_full"] = true },
		health.NotReady:      func(a []*staged) { a[2].unready = "stopping" },
		health.Lagging:       func(a []*staged) { a[2].self["lag"] = health.LagMax + 1 },
		health.DiskLow:       func(a []*staged) { a[2].says["disk_size_bytes"] = int64(1 << 40) },
		health.Clock:         func(a []*staged) { a[2].says["ahead"] = time.Hour },
		health.MixedVersions: func(a []*staged) { a[2].says["version"] = "2.0.0" },
	}
	for _, k := range health.Kinds {
		all, own := stage(t), &health.List{}
		if !k.Surveyed {
			own.Add(health.Problem{Kind: k.Kind, Reason: "a reason of its own", Advice: "some advice"})
			all[2].routes["/admin/problems"] = own
		} else if plant := plants[k.Kind]; plant != nil {
			plant(all)
		}
		wantCode := 1
		if k.Severity == health.Notice {
			wantCode = 0
		}
		var got health.List
		out, _ := run(t, all[1].URL, "doctor", "--timeout", "1m", "-o", "json")
		err := json.NewDecoder(strings.NewReader(out)).Decode(&got)
		if err != nil || len(got.Problems) != 1 || got.Problems[0].Kind != k.Kind {
			t.Fatalf("%s: %v:\n%s", k.Kind, err, out)
		}
		for _, command := range [][]string{{"doctor"}, {"cluster", "status"}} {
			out, code := run(t, all[1].URL, append(command, "--timeout", "1m")...)
			mustShow(t, out, code, wantCode, headline(&got.Problems[0])[:12], "\n  "+got.Problems[0].Advice+"\n")
		}
		out, code := run(t, all[1].URL, "cluster", "status", "--timeout", "1m", "-o", "json")
		mustShow(t, out, code, wantCode, `"kind":"`+string(k.Kind)+`"`)
		out, code = run(t, all[1].URL, "cluster", "status", "--timeout", "1m", "--nodes-only")
		if k.Surveyed || k.Kind == health.Stalled {
			mustShow(t, out, code, wantCode, got.Problems[0].Advice)
		} else {
			mustShow(t, out, code, 0, "nothing is wrong with the nodes")
		}
	}
}

func TestDoctorExplainsWithoutFailing(t *testing.T) {
	all := stage(t)
	all[0].routes["/admin/history"] = json.RawMessage(`{"node_id":"n1","now_ms":9000000,"slow_after_us":10000,
		"causes":[{"cause":"paused","count":12,"max_us":503000,"last_ms":8998000,"meaning":"It did not run."}]}`)
	all[1].routes["/admin/host"] = map[string]any{"node_id": "n2", "findings": []health.Finding{
		{Check: "swap", State: health.Hurts, Found: "It swaps.", Advice: "Stop that."},
	}}
	all[2].routes["/admin/host"], all[2].says["version"] = struct{}{}, "2.0.0"
	out, code := run(t, all[0].URL, "doctor", "--timeout", "1m")
	mustShow(t, out, code, 0, "paused     12, the last 2s ago; the slowest took 503ms", "It did not run.",
		"hurts      It swaps.", "Stop that.", "Could not see the host: this "+oldServer+": the answer does not name",
		"\nno faults found, but see above: what hurts on the host, slow requests, what could not be seen, notes\n")
}

func TestACommandSaysThatItsServerIsOld(t *testing.T) {
	all := stage(t)
	for _, n := range all {
		n.downgrade()
	}
	withoutRoutes := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/broker/links" {
			fmt.Fprint(w, `{"links":[]}`)
		} else {
			http.Error(w, `{"error":"not_found"}`, http.StatusNotFound)
		}
	})
	for command, server := range map[string]string{
		"doctor --timeout 1m": all[0].URL, "cluster status --timeout 1m": all[0].URL,
		"link list": withoutRoutes, "topic move a b": withoutRoutes,
	} {
		out, code := run(t, server, strings.Fields(command)...)
		mustShow(t, out, code, exitNotFound, oldServer)
	}
}

func TestDoctorSaysWhichTimeItCovers(t *testing.T) {
	all := stage(t)
	all[0].routes["/admin/history"] = json.RawMessage(`{"now_ms":9000000,"started_ms":8700000,"since_ms":3600000,
		"node_id":"n1","covers_ms":300000,"slow_after_us":10000,
		"total":{"from_ms":8700000,"writes":{"count":900,"p50_us":700,"p99_us":1500,"max_us":3000000}},
		"causes":[{"cause":"disk","count":7,"max_us":3000000,"last_ms":8940000,"advice":"Replace it.",
		"worst":{"route":"POST /a","total_us":3000000}}]}`)
	out, code := run(t, all[0].URL, "doctor", "--timeout", "1m")
	mustShow(t, out, code, 0, "writes     900; half took up to 700µs, 99% up to 1.5ms, and the slowest 3s",
		"in the last 5m, since the node started\n    disk       7, the last 1m ago; the slowest took 3s (POST /a)",
		"Replace it.")
}

func TestDoctorHasNoReservationsAboutASoundNode(t *testing.T) {
	sound := nodeDiagnostics{Host: []health.Finding{{State: health.Good}}, Slow: []slowCause{}}
	if got := noFaultsLine(&health.List{}, []nodeDiagnostics{sound}); got != "no faults found" {
		t.Error(got)
	}
}

func TestAReasonCannotSteerTheTerminal(t *testing.T) {
	l := &health.List{}
	l.Add(health.Problem{Kind: health.Runner, Reason: "the endpoint says \x1b[2J"})
	if text := describeProblems(l, ""); strings.Contains(text, "\x1b") {
		t.Errorf("%q", text)
	}
}

func TestDoctorWarnsOnceOfADroppedPath(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/console/") {
			http.Error(w, `{"ok":false,"error":"not_found","docs":"/docs/errors"}`, http.StatusNotFound)
			return
		}
		fmt.Fprint(w, `{"node_id":"single"}`)
	}))
	defer s.Close()
	if out, _ := run(t, s.URL+"/console/", "doctor", "--timeout", "1m"); strings.Count(out, "ignoring the path") != 1 {
		t.Error(out)
	}
}
