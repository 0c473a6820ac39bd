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
	upgradeAll(g, proc.Binary(t))
	do("PUT", "/broker/queues/t/g/push", `{"pass_headers":true}`)
	awaitTries()
	produce("second")
	testkit.Eventually(t, "the later job arrives", func() bool { return later.Load() > 0 })
}
