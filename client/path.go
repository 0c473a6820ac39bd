package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
)

// baseURL is what the paths of requests are appended to.
func (s *server) baseURL() *url.URL {
	if s.pathDropped.Load() {
		return &url.URL{Scheme: s.Scheme, Host: s.Host}
	}
	return s.URL
}

// dropUnusedPath is called after the error not_found. It reports whether requests to s now go without the path of its
// URL. Any other 404 comes from a route that was found, so it shows that the path works.
//
// That path is for a proxy, which takes it off. But it may also have been copied from a page of the server, such as
// the console. Every version has /health, so if the server itself does not find that, the path has reached it.
func (s *server) dropUnusedPath(ctx context.Context) bool {
	if s.pathChecked.Load() {
		return s.pathDropped.Load()
	}
	resp, err := s.client.send(ctx, &Request{}, s.String()+"/health")
	if err != nil {
		return false
	}
	answer, complete := errors.AsType[*Error](readError(resp))
	if !complete || answer.Status == http.StatusTooManyRequests || answer.Status >= http.StatusInternalServerError {
		return false
	}
	var says struct{ Docs string } // A proxy's own 404 may be JSON too, but does not have this.
	unused := answer.Status == http.StatusNotFound && json.Unmarshal(answer.Body, &says) == nil && says.Docs != ""
	if unused && !s.pathDropped.Swap(true) {
		s.client.warn("ignoring the path in %s, because the server has nothing below it", s.URL)
	}
	s.pathChecked.Store(true)
	return unused
}
