package testkit

import (
	"fmt"
	"strings"
	"testing"
)

// recorder is a test that keeps what is logged.
type recorder struct {
	testing.TB
	logged string
}

func (r *recorder) Logf(format string, args ...any) { r.logged += fmt.Sprintf(format, args...) }

func TestTheLoggedSeedRepeatsATestsChoices(t *testing.T) {
	choose := func(tb testing.TB) [2]uint64 { return [2]uint64{Random(tb).Uint64(), Random(tb).Uint64()} }
	t.Setenv(seedVariable, "")
	first := &recorder{TB: t}
	chosen := choose(first)
	if chosen[0] == chosen[1] || choose(&recorder{TB: t}) == chosen {
		t.Error("the choices repeat without a seed:", chosen)
	}
	name, seed, _ := strings.Cut(first.logged, "=")
	t.Setenv(name, seed)
	if again := choose(&recorder{TB: t}); again != chosen {
		t.Errorf("with %s: %v, want %v", first.logged, again, chosen)
	}
}
