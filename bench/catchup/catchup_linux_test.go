package main

import (
	"os"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestEveryNodeIsMeasured(t *testing.T) {
	testkit.LongOnly(t)
	c := cluster.Run(t, nodes, proc.Options{Args: cluster.LongTimeouts})
	var out strings.Builder
	err := run(t.Context(), &out, c.Cluster, options{small: 1000, perBatch: 10, large: 4, largeBytes: 100_000})
	if err != nil || strings.Count(out.String(), "\n") != 2+nodes {
		t.Fatalf("%v\n%s", err, &out)
	}
}
