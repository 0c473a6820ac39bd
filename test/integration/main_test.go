package integration

import (
	"os"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) {
	atOnce := 16
	if testkit.All() || testkit.Race {
		atOnce = 8 // these runs work more than they wait, so more tests would only starve each other's clusters
	}
	testkit.RunAtOnce(atOnce)
	os.Exit(proc.Main(m))
}

// eachBackend runs a test once for every backend that works here, side by side.
func eachBackend(t *testing.T, test func(t *testing.T, o servertest.Options)) {
	t.Helper()
	for _, b := range servertest.Backends() {
		t.Run(b, func(t *testing.T) {
			t.Parallel()
			test(t, servertest.Options{Backend: b})
		})
	}
}
