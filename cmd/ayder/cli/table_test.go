package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
)

func TestTablesInAPipe(t *testing.T) {
	const (
		noLinks   = `{"links":[]}`
		links     = `{"links":[{"name":"up","last_contact_ms":1767225600000}]}`
		edges     = `{"edges":[{"name":"gate","last_contact_ms":1767225600000}]}`
		linksHead = "NAME REMOTE STATE LAG LOST LAST_CONTACT_MS REASON"
		edgesText = edgesTitle + " NAME TOPIC DIRECTION STATE LAST_CONTACT gate - - - 2026-01-01T00:00:00Z"
	)
	for _, c := range []struct {
		command string
		answers map[string]string // by the end of the path
		want    string
	}{
		{"link list", map[string]string{"links": noLinks, "edges": edges}, edgesText},
		{"link list", map[string]string{"links": noLinks, "edges": `{"edges":[]}`}, linksHead},
		{ // Scripts compute with the column of the links.
			"link list",
			map[string]string{"links": links, "edges": edges},
			linksHead + " up - - - - 1767225600000 - " + edgesText,
		},
		{
			"push list",
			map[string]string{"runners": `{"runners":[{"kind":"push","name":"t/g","last_success_ms":1767225600000}]}`},
			"NAME STATE SUCCESSES FAILURES LAST_SUCCESS REASON t/g - - - 2026-01-01T00:00:00Z -",
		},
		{
			"group reset g t --to 7",
			map[string]string{"reset": `{"partitions":[{"partition":0,"committed_offset":7}]}`},
			"PARTITION COMMITTED_OFFSET 0 7",
		},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, c.answers[path.Base(r.URL.Path)])
		}))
		out, code := run(t, server.URL, append(strings.Fields(c.command), "-o", "table")...)
		server.Close()
		if code != 0 || strings.Join(strings.Fields(out), " ") != c.want {
			t.Errorf("%s: exit status %d, want %q:\n%s", c.command, code, c.want, out)
		}
	}
}

func TestOnlyAPersonIsToldThatSizesAreUncompressed(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"topics":[{"topic":"t","bytes":7}],"partition_list":[{"bytes":7}]}`)
	}))
	defer server.Close()
	for _, command := range []string{"topic list", "topic describe t"} {
		for _, terminal := range []bool{false, true} {
			var out, notices strings.Builder
			code := Run(t.Context(), strings.Fields(command+" --server "+server.URL), func(string) string { return "" },
				Streams{Out: &out, Err: &notices, Terminal: terminal})
			told := strings.Contains(notices.String(), "before compression")
			if code != 0 || told != terminal || !strings.HasSuffix(out.String(), " 7\n") {
				t.Errorf("%s, terminal %v: exit status %d:\n%s%s", command, terminal, code, &out, &notices)
			}
		}
	}
}

func TestHelpSaysThatLinksKeepUnfinishedMessages(t *testing.T) {
	out, code := run(t, "127.0.0.1:0", "topic", "retention", "--help")
	mustShow(t, strings.Join(strings.Fields(out), " "), code, 0, "links that push the topic")
}
