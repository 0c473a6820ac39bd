package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"ayder/test/testkit"
)

func TestDescribingATieredTopicNeedsNoLeader(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	follower := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/tier") {
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprint(w, `{"ok":false,"error":"no_leader","message":"No leader is known"}`)
			return
		}
		fmt.Fprint(w, `{"ok":true,"topic":"t","tiered":true}`)
	}))
	defer follower.Close()
	out, code := run(t, follower.URL, "topic", "describe", "t", "--retry", "24h")
	mustShow(t, out, code, 0, "Tiering: its state is unknown", "PARTITION")
}
