package cli

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

// The input stays open: the failure alone has to end the run.
func TestAStreamOfLinesEndsAtTheFirstThatIsRefused(t *testing.T) {
	var stored atomic.Int32
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case r.URL.Query().Has("after"):
			http.Error(w, `{"error":"out_of_order"}`, http.StatusServiceUnavailable)
		case strings.Contains(string(body), base64.StdEncoding.EncodeToString([]byte("bad"))):
			http.Error(w, `{"error":"body_too_large"}`, http.StatusRequestEntityTooLarge)
		default:
			stored.Add(int32(strings.Count(string(body), "\n")))
			fmt.Fprint(w, "{}")
		}
	})
	open, w := io.Pipe()
	defer w.Close()
	var said strings.Builder
	code := Run(t.Context(), []string{"produce", "t", "--key-separator", ":", "--server", server}, noEnv,
		Streams{In: io.MultiReader(strings.NewReader("k:1\nl:2\nk:bad\nk:4\nl:5\n"), open), Err: &said})
	if code != 1 || stored.Load() != 2 || !strings.Contains(said.String(), "from line 3 of the input") ||
		!strings.Contains(said.String(), "lines 1 to 2 were appended") {
		t.Errorf("exit status %d, %d stored: %s", code, stored.Load(), &said)
	}
}

// Servers before 0.3.0 cannot split a batch by key.
func TestKeyedLinesReachAServerThatDoesNotRoute(t *testing.T) {
	for _, flag := range []string{"--key=k", "--key-separator=:"} {
		var stored atomic.Int32
		server := serve(t, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if query := r.URL.Query(); query.Has("route") || query.Get("key") != "k" {
				http.Error(w, `{"error":"unknown_parameter"}`, http.StatusBadRequest)
				return
			}
			count := max(1, strings.Count(string(body), "\n"))
			stored.Add(int32(count))
			fmt.Fprintf(w, `{"count":%d}`, count)
		})
		var said strings.Builder
		code := Run(t.Context(), []string{"produce", "t", flag, "--server", server}, noEnv,
			Streams{In: strings.NewReader("k:1\nk:2\n"), Err: &said})
		if code != 0 || stored.Load() != 2 {
			t.Errorf("%s: exit status %d, %d stored: %s", flag, code, stored.Load(), &said)
		}
	}
}
