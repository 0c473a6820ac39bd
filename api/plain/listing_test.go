package plain

import (
	"strings"
	"testing"

	"ayder/broker"
)

func TestItemsAreRenderedLikeAnyAnswer(t *testing.T) {
	type answer struct {
		OK    ok       `json:"ok"`
		Items []string `json:"items"`
		Count int      `json:"count"`
	}
	for _, items := range [][]string{{}, {"[]"}, {"a", "<b>\n", strings.Repeat("c", 5000)}} {
		r := &Request{Call: new(broker.Call)}
		want, err := Handler(func(*Request) (any, error) { return answer{Items: items, Count: 7}, nil }).Serve(r)
		if err != nil {
			t.Fatal(err)
		}
		got, err := withItems(r, answer{Items: []string{}, Count: 7}, items)
		if err != nil || got.Headroom != want.Headroom || string(got.Body) != string(want.Body) {
			t.Errorf("%q, %v; want %q", got.Body[got.Headroom:], err, want.Body[want.Headroom:])
		}
		if r.pace.steps != len(items) {
			t.Errorf("%d items in %d steps", len(items), r.pace.steps)
		}
	}
}
