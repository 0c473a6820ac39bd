package client

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

const notFound = `{"ok":false,"error":"not_found","docs":"/docs/errors#not_found"}`

func TestAPathThatReachesTheServerIsDropped(t *testing.T) {
	var refused, warnings atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/broker/topics/t/produce" {
			refused.Add(1)
			http.Error(w, notFound, http.StatusNotFound)
			return
		}
		fmt.Fprint(w, `{"ok":true,"offset":0,"partition":0}`)
	}))
	defer s.Close()
	c, _ := New(s.URL+"/console/", Options{OnWarning: func(err error) {
		if strings.Contains(err.Error(), "/console") {
			warnings.Add(1)
		}
	}})
	defer c.Close()
	for range 2 {
		if _, err := c.Produce(t.Context(), "t", Message{}); err != nil {
			t.Error(err)
		}
	}
	if _, err := c.Do(t.Context(), Request{Path: "/none"}); !errors.Is(err, Code("not_found")) {
		t.Error(err)
	}
	if refused.Load() != 3 || warnings.Load() != 1 { // the first produce, /console/health and /none
		t.Errorf("%d requests were refused, and there were %d warnings", refused.Load(), warnings.Load())
	}
}

func TestTheNotFoundOfAServerBehindAProxyKeepsThePath(t *testing.T) {
	for status, health := range map[int]string{200: `{"ok":true}`, 404: `{"error":"not_found"}`} {
		var asked []string
		simulate(t, "proxy/log", Options{}, func(r *http.Request) (*http.Response, error) {
			asked = append(asked, r.URL.Path)
			if r.URL.Path == "/log/health" {
				return respond(status, health)
			}
			return respond(404, notFound)
		}, func(t *testing.T, c *Client) {
			for range 2 {
				if _, err := c.Do(t.Context(), write); !errors.Is(err, Code("not_found")) {
					t.Error(err)
				}
			}
		})
		if got := strings.Join(asked, " "); got != "/log/x /log/health /log/x" {
			t.Errorf("with %d for /health, it asks for %s", status, got)
		}
	}
}

// The proxy sends /log/broker/ to one server, and all else to another, which must never get the first one's writes.
func TestAPathThatAProxyTakesOffForSomeRoutesIsKept(t *testing.T) {
	for _, paths := range [][]string{{"/broker/missing", "/broker/t"}, {"/broker/t", "/other", "/broker/t"}} {
		simulate(t, "proxy/log", Options{}, func(r *http.Request) (*http.Response, error) {
			switch {
			case r.URL.Path == "/log/broker/missing":
				return respond(404, `{"ok":false,"error":"unknown_topic","docs":"/docs/errors#unknown_topic"}`)
			case r.URL.Path == "/log/broker/t":
				return respond(200, `{"ok":true}`)
			case !strings.HasPrefix(r.URL.Path, "/log/"):
				t.Errorf("%v: the other server gets %s", paths, r.URL.Path)
			}
			return respond(404, notFound)
		}, func(t *testing.T, c *Client) {
			for _, path := range paths {
				_, err := c.Do(t.Context(), Request{Method: http.MethodPost, Path: path})
				if (err == nil) != (path == "/broker/t") {
					t.Errorf("%v: %s: %v", paths, path, err)
				}
			}
		})
	}
}
