package units

import (
	"testing"
	"time"
)

func TestSizes(t *testing.T) {
	tests := map[string]int64{
		"0": 0, "17": 17, "8KiB": 8 << 10, "8 KiB": 8 << 10, "3MiB": 3 << 20, "2GiB": 2 << 30,
		"9223372036854775807": 1<<63 - 1,
		"+5":                  5, "8589934591GiB": 1<<63 - 1<<30, "8589934592GiB": -1, "1K": 1e3, "1MiBKiB": -1,
		"": -1, "KiB": -1, "-1": -1, "-1KiB": -1, "1.5MiB": 3 << 19, "1kib": -1, "1KB": 1e3, "9007199254740992KiB": -1,
		"0x10": -1, "1_000": -1, "512Mi": 512 << 20, "512M": 512e6, "512m": -1, "5.36870912e+08": 512 << 20,
		"1.5": -1, "0.1Ki": 102, "010": 10, "1e999999999": -1,
	}
	for text, want := range tests {
		got, ok := ParseSize(text)
		if (want < 0 && ok) || (want >= 0 && (!ok || got != want)) {
			t.Errorf("ParseSize(%q) = %d, %v", text, got, ok)
		}
	}
	for n, want := range map[int64]string{
		0: "0", 1023: "1023", 1024: "1KiB", 1536: "1536", 64 << 20: "64MiB", 3 << 30: "3GiB", 1 << 40: "1024GiB",
	} {
		if got := FormatSize(n); got != want {
			t.Errorf("FormatSize(%d) = %s, want %s", n, got, want)
		}
	}
}

func TestCounts(t *testing.T) {
	for text, want := range map[string]int64{"2K": 2e3, "1.5M": 15e5, "7.0": 7, "0.5": -1, "2KiB": -1, "-2": -1} {
		if got, ok := ParseCount(text); ok != (want >= 0) || (ok && got != want) {
			t.Errorf("ParseCount(%q) = %d, %v", text, got, ok)
		}
	}
}

func TestDurations(t *testing.T) {
	const ms, day = time.Millisecond, 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "1500": 1500 * ms, "1500.0": 1500 * ms, "1100.0000000000002": 1100 * ms, "6e4": time.Minute, "0.1": ms,
		"2d": 2 * day, "1w1.5d12h": 9 * day, "50us": 50 * time.Microsecond, "-1d": -day,
		"": -1, "d": -1, "2 days": -1, "NaN": -1, "1e13": -1, "-1e13": -1, "99999w": -1, "1/2": -1,
	} {
		if got, ok := ParseDurationOrMs(text); ok != (want != -1) || (ok && got != want) {
			t.Errorf("ParseDurationOrMs(%q) = %v, %v", text, got, ok)
		}
	}
	if d, ok := ParseDuration("60"); ok {
		t.Errorf("a number without a unit is %v", d)
	}
}

func FuzzSize(f *testing.F) {
	f.Add("1.5e3 Ki")
	f.Add("+.5M")
	f.Fuzz(func(t *testing.T, text string) {
		ParseDurationOrMs(text)
		if n, ok := ParseSize(text); ok {
			if again, ok := ParseSize(FormatSize(n)); !ok || again != n {
				t.Errorf("%q is %d, and then %d", text, n, again)
			}
		}
	})
}
