package units

import "testing"

func TestSizes(t *testing.T) {
	tests := map[string]int64{
		"0": 0, "17": 17, "8KiB": 8 << 10, "8 KiB": 8 << 10, "3MiB": 3 << 20, "2GiB": 2 << 30,
		"9223372036854775807": 1<<63 - 1,
		"+5":                  5, "8589934591GiB": 1<<63 - 1<<30, "8589934592GiB": -1, "1K": -1, "1MiBKiB": -1,
		"": -1, "KiB": -1, "-1": -1, "-1KiB": -1, "1.5MiB": -1, "1kib": -1, "1KB": -1, "9007199254740992KiB": -1,
		"0x10": -1, "1_000": -1,
	}
	for text, want := range tests {
		got, ok := ParseSize(text)
		if want < 0 && ok || want >= 0 && (!ok || got != want) {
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

func TestDecimalUnits(t *testing.T) {
	for text, want := range map[string]int64{"2K": 2e3, "3M": 3e6, "4G": 4e9, "2KiB": 2048} {
		if got, ok := Parse(text, K, M, G, KiB); !ok || got != want {
			t.Errorf("Parse(%q) = %d, %v", text, got, ok)
		}
	}
}
