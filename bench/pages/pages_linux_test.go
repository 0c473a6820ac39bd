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
	for read := range ways {
		var out strings.Builder
		o := options{few: 2, many: 30, rounds: 1, messages: 40, idle: time.Millisecond, read: read}
		err := run(&out, proc.Binary(t), o)
		if err != nil || !regexp.MustCompile(`\n +2 +[1-9].*\n +30 +[1-9]`).MatchString(out.String()) {
			t.Fatalf("%s: %v\n%s", read, err, &out)
		}
	}
}
