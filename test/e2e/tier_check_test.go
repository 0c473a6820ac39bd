package e2e

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The directory of the files is served as a bucket, which is busy at first and takes only tiering's own key.
func TestCheckOfEvictedMessages(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	w := newTieredWords(t, proc.Options{})
	w.put("a b c")
	w.must("PUT", "/broker/topics/t/tier", `{"local_ms":1000}`)
	w.await(func(s tierStatus) bool { return s.caughtUp() && s.LocalBytes == 0 })
	testkit.Must(t, w.server.Stop())
	mustExit(t, 0, "3 evicted messages are only in the tier store", "check", w.server.Dir)

	var requests atomic.Int64
	files := http.StripPrefix("/logs", http.FileServerFS(os.DirFS(w.store)))
	s3 := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=own/") {
			t.Errorf("a request has %s", r.Header.Get("Authorization"))
		}
		if requests.Add(1) <= 3 { // as often as a store tries by itself
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		files.ServeHTTP(w, r)
	}))
	t.Cleanup(s3.Close)
	check := []string{"check", w.server.Dir, "--tier-to", "s3://logs", "--tier-endpoint", s3.URL}
	env := proc.S3Env(s3.URL + "/backup")
	if out, status := ayder(t, env, check...); status != 2 || !strings.Contains(out, "AYDER_TIER_ACCESS_KEY_ID") {
		t.Errorf("with the backup's key, exit status %d:\n%s", status, out)
	}
	env = append(env, "AYDER_TIER_ACCESS_KEY_ID=own", "AYDER_TIER_SECRET_ACCESS_KEY=hush")
	out, status := ayder(t, env, check...)
	if status != 0 || !strings.Contains(out, "trying again") || strings.Contains(out, "not checked") {
		t.Errorf("exit status %d:\n%s", status, out)
	}
}
