package compat

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

func TestSchedulesWaitForTheLastOldRelease(t *testing.T) {
	older := proc.V02.Binary(t)
	t.Parallel()
	g := cluster.Prepare(t, 3, proc.Options{Env: []string{cluster.Redirecting}})
	last, current := g.Nodes[2], g.Nodes[2].Options.Bin
	last.Options.Bin = older
	g.Start(g.Nodes...)
	g.Produce("t", 0, []byte("x"))
	put := func() testkit.Response {
		g.Lead(g.Nodes[0])
		r, _ := g.Ask(g.Nodes[0], "PUT", "/broker/schedules/s", []byte(`{"cron":"@every 1s","topic":"t"}`))
		return r
	}
	testkit.Eventually(t, "the leader refuses", func() bool {
		r := put()
		if r.Status/100 == 2 {
			t.Fatal("a definition was written that a member cannot apply")
		}
		return r.ErrorCode() == "not_upgraded"
	})
	g.Stop(last)
	last.Options.Bin = current
	g.Start(last)
	testkit.Eventually(t, "the schedule is made", func() bool { return put().Status/100 == 2 })
	g.Holds(last, "t", 0, 2)
}

// A leader of 0.5.0 would send the headers with their prefix, and forget the list at the endpoint's next change.
func TestUnchangedHeadersWaitForTheLastOldRelease(t *testing.T) {
	headersWaitFor(t, proc.V05.Binary(t), `"x-signature"`)
}

// A leader of 0.6.0 would send its own signature under the same names.
func TestSignatureHeadersWaitForTheLastOldRelease(t *testing.T) {
	headersWaitFor(t, proc.V06.Binary(t), `"webhook-id","webhook-timestamp","webhook-signature"`)
}

func headersWaitFor(t *testing.T, older, names string) {
	t.Parallel()
	g := cluster.Prepare(t, 3, proc.Options{Args: testkit.MustPushFlags(t, "r http://127.0.0.1")})
	last, current := g.Nodes[2], g.Nodes[2].Options.Bin
	last.Options.Bin = older
	g.Start(g.Nodes...)
	g.Produce("t", 0, []byte("x"))
	put := func(more string) testkit.Response {
		g.Lead(g.Nodes[0])
		r, _ := g.Ask(g.Nodes[0], "PUT", "/broker/queues/t/g/push", []byte(`{"remote":"r","paused":true`+more+`}`))
		return r
	}
	list := `,"unchanged_headers":[` + names + `]`
	testkit.Eventually(t, "an endpoint without a list is made", func() bool { return put("").Status/100 == 2 })
	testkit.Eventually(t, "the leader refuses", func() bool {
		r := put(list)
		if r.Status/100 == 2 {
			t.Fatal("a setting was accepted that a member would ignore")
		}
		return r.ErrorCode() == "not_upgraded"
	})
	g.Stop(last)
	last.Options.Bin = current
	g.Start(last)
	testkit.Eventually(t, "the list is set", func() bool { return put(list).Status == 200 })
}

// The job at offset 0 always fails, so it is on its way during the whole upgrade.
func TestPushKeepsTheIDsOfAnOldRelease(t *testing.T) {
	testkit.Slow(t)
	older := proc.V03.Binary(t)
	t.Parallel()
	var tries, later atomic.Int32
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		offset, id := r.Header.Get("Ayder-Offset"), r.Header.Get("webhook-id")
		sum := sha256.Sum256([]byte("t/g/0/" + offset + "/1"))
		if old := id == fmt.Sprintf("msg_%x", sum[:16]); old != (offset == "0") {
			t.Errorf("offset %s has the id of 0.3.0: %v", offset, old)
		}
		if offset != "0" {
			later.Add(1)
			return
		}
		tries.Add(1)
		w.WriteHeader(http.StatusBadRequest)
	}))
	t.Cleanup(receiver.Close)
	g := cluster.Run(t, 3, proc.Options{
		Bin: older, Args: append(testkit.MustPushFlags(t, "r "+receiver.URL), cluster.IgnorePriorities),
	})
	do := func(method, target, body string) {
		testkit.Eventually(t, target, func() bool {
			r, _ := g.Ask(g.Leader(), method, target, []byte(body))
			return r.Status/100 == 2
		})
	}
	produce := func(key string) {
		const target = "/broker/topics/t/produce-ndjson?envelope=1&partition=0&idempotency_key="
		do("POST", target+key, `{"value":1,"ts_ms":1}`)
	}
	awaitTries := func() {
		before := tries.Load()
		testkit.Eventually(t, "the job is tried", func() bool { return tries.Load() > before+1 })
	}
	produce("first")
	do("PUT", "/broker/queues/t/g", `{"max_attempts":0,"backoff_ms":50,"backoff_max_ms":50}`)
	do("PUT", "/broker/queues/t/g/push", `{"remote":"r","timeout_ms":1000}`)
	awaitTries()
	for _, n := range g.Nodes {
		g.Stop(n)
		n.Options.Bin = proc.Binary(t)
		g.Start(n)
	}
	do("PUT", "/broker/queues/t/g/push", `{"pass_headers":true}`)
	awaitTries()
	produce("second")
	testkit.Eventually(t, "the later job arrives", func() bool { return later.Load() > 0 })
}
