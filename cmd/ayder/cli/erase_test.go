package cli

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/pflag"
)

func TestEraseGivesUpOnAFrozenServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := newClient("frozen", "", "", retryDefault, t.Logf)
		if err != nil {
			t.Fatal(err)
		}
		c.options.Transport = slowLink(time.Hour)
		began := time.Now()
		run := erase(pflag.NewFlagSet("erase", pflag.ContinueOnError))
		err = run(&session{ctx: t.Context(), client: c, Streams: Streams{Out: t.Output()}}, nil)
		if took := time.Since(began); err == nil || took > 2*time.Minute {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// After the first line of progress the status is 200, whatever comes of it.
func TestEraseGoesByTheLastLine(t *testing.T) {
	const (
		progress = `{"progress":{"elapsed_ms":1000}}` + "\n"
		complete = `{"ok":true,"complete":true,"segments":1,"kept":[]}` + "\n"
	)
	for first, want := range map[string]string{
		complete: complete,
		"":       complete,
		`{"ok":`: complete,
		`{"ok":false,"error":"erase_unfinished","message":"try again"}`: complete,
		`{"ok":false,"error":"disk_full","message":"no space"}`:         "no space",
	} {
		answers := make(chan string, 2)
		answers <- first
		answers <- complete
		out, code := run(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Accept") != "application/x-ndjson" {
				t.Error("the server would be silent")
			}
			fmt.Fprint(w, progress, progress, <-answers)
		}), "erase")
		if (code == 0) != (want == complete) || !strings.Contains(out, want) || strings.Contains(out, "elapsed_ms") {
			t.Errorf("%s: exit status %d: %s", first, code, out)
		}
	}
}

func TestEraseNamesArchivesOnlyWhenAsked(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = fmt.Fprintf(w, `{"ok":true,"kept":[{"kind":"store","reason":%q}]}`, "it got <"+string(body)+">")
	})
	for want, args := range map[string][]string{
		"store is not erased: it got <>":    {"erase"},
		`it got <{"archives":["a","b.*"]}>`: {"erase", "--archives", "a", "--archives", "b.*"},
	} {
		if out, code := run(t, server, args...); code != 1 || !strings.Contains(out, want) {
			t.Errorf("%v: exit status %d: %s", args, code, out)
		}
	}
}
