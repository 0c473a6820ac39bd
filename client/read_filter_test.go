package client

import (
	"net/url"
	"testing"
)

func TestAnEmptyListOfKeysDoesNotSelectEverything(t *testing.T) {
	for want, keys := range map[string][][]byte{
		"": nil, "any_key=": {}, "any_key=a%2Cb&any_key=c": {[]byte("a,b"), []byte("c")},
	} {
		query := url.Values{}
		(&Filter{AnyKey: keys}).setIn(query)
		if got := query.Encode(); got != want {
			t.Errorf("%q: %s", keys, got)
		}
	}
}
