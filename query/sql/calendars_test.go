package sql

import "testing"

func init() {
	fuzzSeeds = append(fuzzSeeds,
		`CREATE PIPELINE p INTO q AS SELECT strftime(window_start, '%F %Z', 'Asia/Tokyo'), max(hour(at AT TIME ZONE z))
			FROM t GROUP BY TUMBLE(at AT TIME ZONE 'CET', INTERVAL '1' MONTH, 'Asia/Tokyo')`,
		`SELECT timezone('UTC', date_trunc('week', at, z)) - INTERVAL (n) YEARS * 1.5, time_bucket('1 quarter', at, 'EST')
			FROM t WHERE _time > TIMESTAMP '2024-03-31 02:30' AT TIME ZONE 'Europe/Berlin' + INTERVAL '1 month 2 days'`)
}

func TestCalendarsWaitForTheClustersVersion(t *testing.T) {
	for rest, want := range map[string]bool{
		"at AT TIME ZONE z FROM t":                              true,
		"TIMESTAMP '2024-01-01' AT TIME ZONE 'CET' FROM t":      true,
		"date_trunc('day', at, z) FROM t":                       true,
		"strftime(at, '%Z') FROM t":                             true,
		"time_bucket('1 day', at, 'CET') FROM t":                true,
		"time_bucket('1 month', at) FROM t":                     true,
		"time_bucket('1 day', at, '1 month') FROM t":            true,
		"at + '1 month' FROM t":                                 true,
		"at + '1 month'::INTERVAL FROM t":                       true,
		"at + INTERVAL (n) YEARS FROM t":                        true,
		"count(*) FROM t GROUP BY TUMBLE(at, '1 month')":        true,
		"count(*) FROM t GROUP BY TUMBLE(at, '1 day', 'UTC')":   true,
		"count(*) FROM t GROUP BY TUMBLE(at, '1 day')":          false,
		"date_trunc('month', at), strftime(at, '%z') FROM t":    false,
		"time_bucket('1 day', at, at), plan = '1 month' FROM t": false,
	} {
		s, err := parse("SELECT " + rest)
		if err != nil || s.New != want {
			t.Errorf("%s: %+v, %v", rest, s, err)
		}
	}
}
