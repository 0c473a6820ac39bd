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
