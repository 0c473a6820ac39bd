package engine

import (
	"fmt"
	"strings"
	"testing"
)

// incrementK makes a step that adds to the key "k". The engine has no values, so every applied one counts as 1.
func incrementK(inc Increment) func(*world) {
	return func(w *world) {
		s, n := w.kvShard("ns")
		if found, _ := s.KV().FindIncrement(n, fullKey("ns", "k"), &inc, w.now); !found.First.Duplicate {
			one := func(KVEntry) ([]byte, error) { return []byte("1"), nil }
			_, _ = s.KV().Increment(w.open[s.number], n, fullKey("ns", "k"), &inc, one)
		}
	}
}

func showIncrements(e *Engine) any {
	s, n := (&world{e: e}).kvShard("ns")
	var all []any
	for _, key := range [][]byte{[]byte("a"), []byte("b"), callKey(1, 1)} {
		found, err := s.KV().FindIncrement(n, fullKey("ns", "k"), &Increment{Key: key}, s.timeMs)
		all = append(all, found.First.Duplicate, int64(found.First.Offset), err)
	}
	return fmt.Sprint(all)
}

func TestParseInteger(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "-7": -7, "+7": 7, "007": 7, "42\n": 42, " 42\r\n": 42, "-9223372036854775808": -1 << 63,
	} {
		if n, ok := ParseInteger([]byte(text)); !ok || n != want {
			t.Errorf("%q: %d, %v", text, n, ok)
		}
	}
	for _, text := range []string{
		"", " ", "-", "1.0", "1e3", "0x1", "1_0", "1 2", `"1"`, "1-", "٣",
		"9223372036854775808", strings.Repeat("0", 33),
	} {
		if n, ok := ParseInteger([]byte(text)); ok {
			t.Errorf("%q is %d", text, n)
		}
	}
}
