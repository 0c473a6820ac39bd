package plain

import (
	"slices"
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
		want, err := encode(answer{Items: items, Count: 7})
		if err != nil {
			t.Fatal(err)
		}
		got, err := withItems(r, answer{Items: []string{}, Count: 7}, items)
		if err != nil || string(got.Body) != string(want.Body) {
			t.Errorf("%q, %v; want %q", got.Body, err, want.Body)
		}
		var paced broker.Pacer
		for range items {
			paced.Step()
		}
		if r.pace != paced {
			t.Errorf("%d items were paced as %+v", len(items), r.pace)
		}
	}
}

// A slow reader keeps the whole buffer, and the loop counts only its length.
func TestAListKeepsLittleMoreThanItsLength(t *testing.T) {
	for _, first := range []string{"a", strings.Repeat("a", 250)} {
		items := append([]string{first}, slices.Repeat([]string{strings.Repeat("b", 150)}, 10_000)...)
		got, err := withItems(&Request{}, []string{}, items)
		if err != nil || cap(got.Body) > len(got.Body)*5/4 {
			t.Errorf("first item %d: %d bytes in a buffer of %d, %v", len(first), len(got.Body), cap(got.Body), err)
		}
	}
}
