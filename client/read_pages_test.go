package client

import (
	"context"
	"net/http"
	"net/url"
	"testing"
	"time"
)

// committingPages is a server with endless pages, whose commits are answered by commit.
func committingPages(commit func() (*http.Response, error)) func(*http.Request) (*http.Response, error) {
	return func(r *http.Request) (*http.Response, error) {
		if r.Method == http.MethodPost {
			return commit()
		}
		return respond(200, `{"messages":[{}],"next_offset":1}`)
	}
}

// That is how the command line stops at --limit.
func TestTheLastCommitOfPagesOutlastsAnElection(t *testing.T) {
	for _, eachPage := range []bool{false, true} {
		var elected time.Time
		simulate(t, "a", Options{}, committingPages(func() (*http.Response, error) {
			if time.Now().Before(elected) {
				return respond(503, `{"error":"no_leader"}`)
			}
			return respond(200, "{}")
		}), func(t *testing.T, c *Client) {
			elected = time.Now().Add(2 * cleanupTimeout)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			for page, err := range c.ReadPages(ctx, PageReader{Group: "g", CommitEachPage: eachPage}) {
				if err != nil {
					t.Fatalf("CommitEachPage %v: %v", eachPage, err)
				}
				page.Done(1)
				stop()
			}
		})
	}
}

func TestACommitOfPagesThatFailsAfterABreakIsSaid(t *testing.T) {
	var w warnings
	full := committingPages(func() (*http.Response, error) { return respond(507, `{"error":"disk_full"}`) })
	simulate(t, "a", w.options(), full, func(t *testing.T, c *Client) {
		for page := range c.ReadPages(t.Context(), PageReader{Group: "g"}) {
			page.Done(1)
			break
		}
	})
	w.want(t, "disk_full")
}

func TestAFilterWithHalfAHeaderDoesNotPassForNone(t *testing.T) {
	query := url.Values{}
	(&Filter{HeaderValue: "v"}).setIn(query)
	if query.Get("header") != ":v" {
		t.Errorf("the query is %v", query)
	}
}
