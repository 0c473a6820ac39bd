package client

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// A server before 0.3.0 has only the commit whose meaning depends on --commit-is.
func TestAPageIsCommittedExactlyAtTheOldestServers(t *testing.T) {
	for _, commitIsLast := range []int{0, 1} {
		next := 0
		simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
			switch {
			case strings.HasPrefix(r.URL.Path, "/broker/groups/"):
				return respond(404, `{"error":"not_found"}`)
			case r.URL.Path == "/broker/commit":
				var body struct{ Offset int }
				_ = json.NewDecoder(r.Body).Decode(&body)
				next = body.Offset + commitIsLast
			}
			return respond(200, fmt.Sprintf(`{"messages":[{"offset":%d}],"next_offset":9}`, next))
		}, func(t *testing.T, c *Client) {
			for page, err := range c.ReadPages(t.Context(), PageReader{Group: "g", CommitEachPage: true}) {
				if err != nil {
					t.Fatal(err)
				}
				page.Done(5)
				break
			}
		})
		if next != 5 {
			t.Errorf("the group is at %d", next)
		}
	}
}
