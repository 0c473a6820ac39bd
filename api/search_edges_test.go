package api

import (
	"fmt"
	"strings"
	"testing"
)

// Two keys that spell the same instant are two keys. Only their order goes by the time.
func TestSearchComparesKeysAndHeadersAsText(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	for i, text := range []string{"2026-01-01T00:00:00Z", "2026-01-01T01:00:00+01:00", "2026-01-01"} {
		f.produceEnveloped("t", 0, fmt.Sprintf(`{"value":"%d","key":%q,"headers":{"h":%[2]q}}`, i, text))
	}
	for _, subject := range []string{`"part":"key"`, `"header":"h"`} {
		for test, want := range map[string]string{
			`"op":"eq","value":"2026-01-01T00:00:00Z"`: "0",
			`"op":"ne","value":"2026-01-01T00:00:00Z"`: "21",
			`"op":"in","value":["2026-01-01"]`:         "2",
			`"op":"lt","value":"2026-01-01T00:30:00Z"`: "210",
		} {
			if got := strings.Join(f.search(`,"filter":[{`+subject+`,`+test+`}]`).values(), ""); got != want {
				t.Errorf("%s,%s finds %s, want %s", subject, test, got, want)
			}
		}
	}
}
