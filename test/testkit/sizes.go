package testkit

import (
	"flag"
	"os"
	"runtime"
	"strconv"
	"testing"
)

// Long reports whether tests run in their long form.
func Long() bool { return os.Getenv("AYDER_TEST_LONG") == "1" }

// BriefOrLong chooses the size of a test's run.
func BriefOrLong[T any](brief, long T) T {
	if Long() {
		return long
	}
	return brief
}

// All reports whether the tests marked Slow run too.
func All() bool { return os.Getenv("AYDER_TEST_ALL") == "1" || Long() }

// Slow marks a test that a plain go test skips, and that .ci/run runs. It finds them by the message of the skip.
func Slow(tb testing.TB) {
	tb.Helper()
	if !All() {
		tb.Skip("slow: AYDER_TEST_ALL=1 runs it")
	}
}

// LongOnly marks a test that has no brief form, and that only .ci/run full runs.
func LongOnly(tb testing.TB) {
	tb.Helper()
	if !Long() {
		tb.Skip("long: AYDER_TEST_LONG=1 runs it")
	}
}

// RunAtOnce lets at least n parallel tests run at a time, unless -parallel is given. Tests of servers wait for
// elections, disks and clocks more than they work, so Go's default of one for each core is too few. Call it in
// TestMain.
func RunAtOnce(n int) {
	flag.Parse()
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set(strconv.Itoa(max(n, runtime.GOMAXPROCS(0)))) // it takes any number
	}
}

// Bulky keeps a test of megabytes, or of thousands of requests, out of the race detector's run, which has -short.
func Bulky(tb testing.TB) {
	tb.Helper()
	if testing.Short() {
		tb.Skip("too many bytes or requests for a short run")
	}
}
