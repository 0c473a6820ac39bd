package cron

import (
	"cmp"
	"strings"
	"testing"
	"time"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

const layout = "2006-01-02T15:04Z07:00"

func TestTicks(t *testing.T) {
	const berlin = "Europe/Berlin"
	for name, c := range map[string]struct{ cron, zone, ticks string }{
		"skipped":  {"30 2 * * *", berlin, "2027-03-27T02:30+01:00 2027-03-28T03:00+02:00 2027-03-29T02:30+02:00"},
		"repeated": {"30 2 * * *", berlin, "2027-10-30T02:30+02:00 2027-10-31T02:30+02:00 2027-11-01T02:30+01:00"},
		"several skipped": {
			"0,30 2,3 * * *", berlin, "2027-03-27T03:30+01:00 2027-03-28T03:00+02:00 2027-03-28T03:30+02:00",
		},
		"hourly in spring": {"30 * * * *", berlin, "2027-03-28T01:30+01:00 2027-03-28T03:30+02:00"},
		"hourly in autumn": {"@hourly", berlin, "2027-10-31T02:00+02:00 2027-10-31T02:00+01:00 2027-10-31T03:00+01:00"},
		"no midnight":      {"@daily", "America/Sao_Paulo", "2018-11-03T00:00-03:00 2018-11-04T01:00-02:00"},
		"half an hour":     {"15 2 * * *", "Australia/Lord_Howe", "2024-10-05T02:15+10:30 2024-10-06T02:30+11:00"},
		"a whole day":      {"0 9 * * *", "Pacific/Apia", "2011-12-29T09:00-10:00 2011-12-31T00:00+14:00"},
		"day 366":          {"0 9 * * *", berlin, "2040-12-31T09:00+01:00 2041-01-01T09:00+01:00"},
		"eight years":      {"0 0 29 2 *", berlin, "2096-02-29T00:00+01:00 2104-02-29T00:00+01:00"},
		"Sunday as 7":      {"0 0 * * 6-7", "UTC", "2027-01-02T00:00Z 2027-01-03T00:00Z 2027-01-09T00:00Z"},
		"up to Sunday":     {"0 0 * * SAT-SUN", "UTC", "2027-01-02T00:00Z 2027-01-03T00:00Z 2027-01-09T00:00Z"},
		"onto Sunday":      {"0 0 * * 1-7/3", "UTC", "2027-01-04T00:00Z 2027-01-07T00:00Z 2027-01-10T00:00Z"},
		"over Sunday":      {"0 0 * * 2-7/3", "UTC", "2027-01-05T00:00Z 2027-01-08T00:00Z 2027-01-12T00:00Z"},
		"only Sunday":      {"0 0 * * 7-7,sun-sun", "UTC", "2027-01-03T00:00Z 2027-01-10T00:00Z"},
		"days":             {"@every 1d", "UTC", "2027-01-01T00:00Z 2027-01-02T00:00Z"},
		"either day":       {"0 0 5 * 7", "UTC", "2027-01-03T00:00Z 2027-01-05T00:00Z 2027-01-10T00:00Z"},
		"interval":         {"@every 90m", "UTC", "2027-01-01T00:00Z 2027-01-01T01:30Z 2027-01-01T03:00Z"},
	} {
		times, ticks := must(Parse(c.cron, c.zone)), strings.Fields(c.ticks)
		for i, want := range ticks[1:] { // a leader may take over at any moment in between
			from, to := must(time.Parse(layout, ticks[i])), must(time.Parse(layout, want))
			for at := from; at.Before(to); at = at.Add(to.Sub(from) / 211) {
				if got := times.Next(at); !got.Equal(to) || got.Format(layout) != want {
					t.Fatalf("%s: after %v comes %v, want %s", name, at, got, want)
				}
			}
		}
	}
}

func TestDue(t *testing.T) {
	times, last := must(Parse("*/2 * * * * *", "UTC")), time.Unix(1_800_000_000, 0)
	for seconds, want := range map[int64]int{2: 0, 3: 0, 4: 1, 61: 29, 2*MissedMax + 2: MissedMax, 2e9 + 1: MissedMax} {
		tick, missed := times.Due(last, time.Unix(last.Unix()+seconds, 5))
		if tick.Unix() != last.Unix()+seconds/2*2 || missed != want {
			t.Errorf("after %d seconds: %v, %d missed", seconds, tick, missed)
		}
	}
}

var refused = []string{
	"", "* * * *", "61 * * * *", "0 0 30 2 *", ", * * * * *", "* , * * *", "*/0 * * * *", "TZ=UTC", "@reboot",
	"CRON_TZ=UTC * * * * *", "@every", "@every 0s", "@every 1500ms", "@every -1h", "* * * * 8",
	"*/90 * * * *", "0 0 */36 * * *", "* * * * 8-7", "* * * * 1-7/0",
}

func TestRefusals(t *testing.T) {
	for _, expression := range refused {
		if _, err := Parse(expression, "UTC"); err == nil || !strings.HasPrefix(err.Error(), "cron: ") {
			t.Errorf("%q: %v", expression, err)
		}
	}
	for _, zone := range []string{"Local", "localtime", "Berlin", "../UTC", "+01:00", "./localtime", "right/UTC"} {
		if _, err := Parse("@daily", zone); err == nil || !strings.HasPrefix(err.Error(), "zone: ") {
			t.Errorf("%q: %v", zone, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, expression := range append(refused, "1-5/2 2 ? jan,oct sun", "@every 1h") {
		f.Add(expression, uint32(1_824_944_400))
	}
	f.Fuzz(func(t *testing.T, expression string, second uint32) {
		at := time.Unix(int64(second), 0)
		if times, err := Parse(expression, "Europe/Berlin"); err == nil && !times.Next(at).After(at) {
			t.Errorf("after %v comes %v", at, times.Next(at))
		}
	})
}

func TestOtherDialectsAreRefusedByName(t *testing.T) {
	for name, expressions := range map[string][]string{
		"EventBridge": {
			"0 10 * * ? *", "5/15 * * * ? *", "0 10 ? * 2 *", "0 18 ? * MON-FRI *", "0 10 1 1 ? 2027", "0 10 L * ? *",
			"0 10 * * * 2027", "cron(0 10 * * ? *)", "rate(5 minutes)", "at(2027-01-01T10:00:00)",
		},
		"Quartz's form": {"0 15 10 * * ? 2027", "0 15 10 ? * 2 *"},
		"Quartz's L":    {"0 3 L * *", "0 15 10 ? * 6L", "0 3 L-2 * *", "0 3 LW * *", "0 3 1,l * *", "0 3 * * FRIL"},
		"Quartz's W":    {"0 3 15W * *"},
		"Quartz's #":    {"0 3 * * 1#1", "0 15 10 ? * FRI#3"},
		"Jenkins":       {"H * * * *", "H/15 * * * *", "H(0-29) 3 * * *"},
		"OpenBSD":       {"0~30 3 * * *"},
		"systemd":       {"daily", "*-*-* 03:00:00", "Mon..Fri 09:30", "OnCalendar=weekly", "*:0/15", "*-*-01"},
		"App Engine":    {"every 5 minutes", "every day 09:00"},
		"crontab":       {"0 3 * * * /bin/backup", "0 3 * * * root backup", "@daily backup", "@reboot"},
		"quotes":        {`"0 3 * * *"`},
		"no hour":       {"0 24 * * *", "0 0 noon * * *", "0 22-2 * * *"},
		"no month":      {"0 3 * july *"},
		"no day of the": {"0 3 * * monday", "0 0 3 * * monday"},
		"this has 4":    {"0 3 * *"},
		"not @hourly":   {"@dayly"},
	} {
		for _, expression := range expressions {
			_, err := Parse(expression, "UTC")
			if err = cmp.Or(err, Foreign(expression)); err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("%q: %v, want %s", expression, err, name)
			}
		}
	}
}

func TestAmbiguities(t *testing.T) {
	for expression, want := range map[string]string{
		"0 10 * * ? *": "EventBridge", "0 0 12 ? * 2-6": "Quartz", "0 10 * * * *": "every hour", "? 3 * * *": "start",
		"0 0 12 ? * mon": "", "0 0 12 ? * 0-4": "", "0 0 12 ? * */2": "", "0 0 12 * * ?": "", "0 0 12 * * 1": "",
		"0 3 ? * 1": "", "*/5 * * * * *": "", "30 0 3 * * *": "", "0 3 * jul wed": "", "@every 1h": "",
	} {
		must(Parse(expression, "UTC"))
		if got := Ambiguity(expression); !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%q: %q, want %q", expression, got, want)
		}
	}
}

func TestZonesThatTheDatabaseIsTooOldFor(t *testing.T) {
	winter := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	if tick := must(Parse("0 9 * * *", "America/Vancouver")).Next(winter); tick.UTC().Hour() != 16 {
		t.Errorf("09:00 in Vancouver is at %v", tick)
	}
	old, current := time.FixedZone("", -5*3600), time.FixedZone("", -4*3600)
	if _, outdated := updated("America/Havana", old); outdated == "" {
		t.Error("old rules are used in silence")
	}
	if zone, outdated := updated("America/Havana", current); zone != current || outdated != "" {
		t.Errorf("a current database is not trusted: %s", outdated)
	}
}
