package query

import "testing"

func TestConsecutiveIntegersHaveDifferentRecentPlaces(t *testing.T) {
	const count = len(recentGroups{}) / 2
	recent, places := new(recentGroups), map[*recentGroup]bool{}
	for i := range int64(count) {
		key, _ := shortKeyOf(new(IntValue(i)))
		places[recent.entry(key)] = true
	}
	if len(places) < count {
		t.Errorf("%d integers share %d places", count, len(places))
	}
}
