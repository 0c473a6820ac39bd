package api

import (
	"testing"
)

func TestParseUint(t *testing.T) {
	for _, tt := range []struct {
		text string
		max  uint64
		want uint64
		ok   bool
	}{
		{"0", 0, 0, true},
		{"007", 7, 7, true},
		{"8", 7, 0, false},
		{"9223372036854775807", 1<<63 - 1, 1<<63 - 1, true},
		{"9223372036854775808", 1<<63 - 1, 0, false},
		{"9999999999999999999", 1<<63 - 1, 0, false},
		{"18446744073709551617", 1<<64 - 1, 0, false},
		{"", 9, 0, false},
		{"-1", 9, 0, false},
		{"+1", 9, 0, false},
		{" 1", 9, 0, false},
		{"1 ", 9, 0, false},
		{"1.0", 9, 0, false},
		{"1e0", 9, 0, false},
		{"0x1", 9, 0, false},
		{"١", 9, 0, false},
		{"/", 9, 0, false},
		{":", 9, 0, false},
	} {
		if got, ok := parseUint([]byte(tt.text), tt.max); ok != tt.ok || ok && got != tt.want {
			t.Errorf("%q up to %d: %d, %v", tt.text, tt.max, got, ok)
		}
	}
}
