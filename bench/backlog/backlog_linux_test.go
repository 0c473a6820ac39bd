package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestBothKindsOfBacklogAreMeasured(t *testing.T) {
	testkit.LongOnly(t)
	for _, keys := range []int{0, 100} {
		c := cluster.Run(t, 3, proc.Options{Args: cluster.LongTimeouts})
		var out strings.Builder
		o := options{nodes: 3, jobs: 40_000, keys: keys, lead: 5 * time.Second, spread: time.Second}
		err := run(t.Context(), &out, c.Cluster, o)
		if err != nil || !strings.Contains(out.String(), "jobs came once") {
			t.Fatalf("%v\n%s", err, &out)
		}
	}
}
