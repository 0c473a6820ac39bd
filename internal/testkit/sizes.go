package testkit

import (
	"os"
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

// Slow marks a test that a plain go test skips, and that .ci/run runs.
func Slow(tb testing.TB) {
	tb.Helper()
	if os.Getenv("AYDER_TEST_ALL") != "1" && !Long() {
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
