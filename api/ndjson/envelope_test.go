package ndjson

import (
	"fmt"
	"strings"
	"testing"
)

func TestTooManyHeadersAreRefusedBeforeAllAreDecoded(t *testing.T) {
	for _, c := range []struct{ begin, item, end, why string }{
		{`"headers":{`, `"h%d":"v",`, `"z":""}`, "header"},
		{`"headers":[`, `"h%d","v",`, `"z",""]`, "header"},
		{`"header_pairs":[`, `["h%d",""],`, `["z",""]]`, "header_pairs has more than"},
		{`"header_pairs":[[`, `"h%d",`, `""]]`, "header_pairs[0] must be a name"},
	} {
		allocations := func(count int) float64 {
			line := []byte(`{"value":1,` + c.begin)
			for i := range count {
				line = fmt.Appendf(line, c.item, i)
			}
			line = append(line, c.end+"}"...)
			return testing.AllocsPerRun(1, func() {
				if _, err := new(Envelope).read(line); err == nil || !strings.Contains(err.Error(), c.why) {
					t.Errorf("%s with %d: %v", c.begin, count, err)
				}
			})
		}
		if few, many := allocations(pairsMax), allocations(10*pairsMax); many > few+pairsMax {
			t.Errorf("%s: %v allocations, and %v for ten times as many headers", c.begin, few, many)
		}
	}
}
