package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestGroupListFollowsPages(t *testing.T) {
	pages := map[string]string{
		"":  `{"ok":true,"groups":[{"group":"a"},{"group":"b"}],"count":2,"truncated":true}`,
		"b": `{"ok":true,"groups":[{"group":"c"}],"count":1,"truncated":false}`,
	}
	server := httptest.NewServer(
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, pages[r.FormValue("after")]) }))
	defer server.Close()
	for output, want := range map[string]string{
		"json":  `{"ok":true,"groups":[{"group":"a"},{"group":"b"},{"group":"c"}],"count":3,"truncated":false}`,
		"table": "GROUP STATE MEMBERS PARTITIONS LAG LOST TOPICS a - - - - - - b - - - - - - c - - - - - -",
	} {
		out, code := run(t, server.URL, "group", "list", "-o", output)
		if code != 0 || strings.Join(strings.Fields(out), " ") != want {
			t.Errorf("%s: exit status %d: %s", output, code, out)
		}
	}
}
