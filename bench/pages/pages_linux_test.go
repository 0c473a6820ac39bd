package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestBothServersAreMeasured(t *testing.T) {
	testkit.LongOnly(t)
	var out strings.Builder
	err := run(&out, proc.Binary(t), options{few: 2, many: 30, rounds: 1, messages: 40, idle: time.Millisecond})
	if err != nil || !regexp.MustCompile(`\n +2 +[1-9].*\n +30 +[1-9]`).MatchString(out.String()) {
		t.Fatalf("%v\n%s", err, &out)
	}
}
