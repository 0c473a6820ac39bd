package objstore

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// firstVersion is a store with three objects that lists two at a time, and pages only by the parameter with that name.
func firstVersion(marker string, requests *int) roundTripFunc {
	return func(r *http.Request) (*http.Response, error) {
		*requests++
		query, size := r.URL.Query(), 2
		if query.Get("max-keys") == "1" {
			size = 1
		}
		var keys []string
		for _, key := range []string{"a/b/f/1", "a/b/f/2", "a/b/f/3"} {
			if key > query.Get(marker) && strings.HasPrefix(key, query.Get("prefix")) {
				keys = append(keys, "<Contents><Key>"+key+"</Key></Contents>")
			}
		}
		truncated := fmt.Sprintf("<IsTruncated>%t</IsTruncated>", len(keys) > size)
		return reply(200, listing(truncated+strings.Join(keys[:min(size, len(keys))], "")))
	}
}

func TestListingsOfTheFirstVersion(t *testing.T) {
	const all = "[{1 false} {2 false} {3 false}] <nil>"
	requests := 0
	ignoring := firstVersion("marker", &requests)
	refusing := func(r *http.Request) (*http.Response, error) {
		if r.URL.Query().Has("list-type") {
			return reply(400, s3Error("NotImplemented"))
		}
		return ignoring(r)
	}
	for _, store := range []roundTripFunc{ignoring, refusing} {
		b := bucketOn(t, at(somewhere), store)
		for s, want := range map[Store]int{b: 2, WithPagesOfOne(b): 3} {
			requests = 0
			if got := fmt.Sprint(entriesOf(t.Context(), s)); got != all || requests != want {
				t.Errorf("%s in %d requests", got, requests)
			}
		}
		requests = 0
		if err := b.List(t.Context(), "f", "2", func(Entry) error { return nil }); err != nil || requests != 1 {
			t.Errorf("the last name takes %d requests: %v", requests, err)
		}
	}
	_, err := entriesOf(t.Context(), bucketOn(t, at(somewhere), firstVersion("none", &requests)))
	mustSay(t, err, "ends a listing early")
}

func TestAListingDecidesAfterAccessIsDenied(t *testing.T) {
	b := bucketOn(t, at(somewhere), func(r *http.Request) (*http.Response, error) {
		if r.URL.Query().Has("prefix") {
			return firstVersion("marker", new(int))(r)
		}
		return reply(403, s3Error("AccessDenied"))
	})
	if _, err := b.Get(t.Context(), "f/4"); !errors.Is(err, ErrNotFound) || b.Delete(t.Context(), "f/4") != nil {
		t.Errorf("a missing object: %v", err)
	}
	_, err := b.Get(t.Context(), "f/1")
	mustSay(t, err, "refuses the credentials")
	mustSay(t, b.Delete(t.Context(), "f/1"), "refuses the credentials")
}
