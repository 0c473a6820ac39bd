package api

import "testing"

// The words that consumers may give as an offset mean nothing in a list.
func TestListOffsetIsANumber(t *testing.T) {
	f := newFixture(t, "auto")
	for _, path := range []string{"/broker/topics?offset=latest", "/broker/groups?offset=-1"} {
		f.refused("GET", path, "").want(t, path, 400, "bad_parameter", "offset")
	}
}
