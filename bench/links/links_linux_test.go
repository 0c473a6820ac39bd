package main

import (
	"os"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestASmallRunReachesItsEnd(t *testing.T) {
	testkit.LongOnly(t)
	var out strings.Builder
	err := run(strings.Fields("-readings=5000 -edges=3 -rounds=1 -d=50ms -idle=50ms -ayder="+proc.Binary(t)), &out)
	if err != nil || !strings.Contains(out.String(), "3 idle edges cost") {
		t.Errorf("%v\n%s", err, &out)
	}
}
