package units

import (
	"testing"
	"time"
)

func TestTimesAsPeopleTypeThem(t *testing.T) {
	now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.FixedZone("CET", 3600))
	for zoneless, texts := range map[bool]map[string]time.Duration{
		true: {"2026-01-31": 12, "2026-01-31 09:00": 3, "2026-01-31T09:00:00": 3, "2026-01-31 09:00:00.000": 3},
		false: {
			"1h": 1, "7d": 168, "1d12h": 36, "0.5d": 12, "2w": 336, "0s": 0,
			"2026-01-31T09:00:00.000000000Z": 2, "2026-01-31 09:00-01:00": 1,
		},
	} {
		for text, hoursAgo := range texts {
			at, assumed, ok := ParseTime(text, now)
			if !ok || now.Sub(at) != hoursAgo*time.Hour || assumed != zoneless {
				t.Errorf("%s is %v ago (%t, %t)", text, now.Sub(at), assumed, ok)
			}
		}
	}
	for _, text := range []string{"", "0", "7", "-1h", "d", "01/02/2026", "2026-02-30", "2026-01-31Z", "99999999w"} {
		if _, _, ok := ParseTime(text, now); ok {
			t.Errorf("%q is taken for a time", text)
		}
	}
}
