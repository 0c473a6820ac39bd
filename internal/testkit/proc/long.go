package proc

import "os"

// Long reports whether tests are to do their long runs: AYDER_TEST_LONG=1, which .ci/run sets. Without it they do
// brief ones.
func Long() bool { return os.Getenv("AYDER_TEST_LONG") == "1" }

// BriefOrLong chooses the size of a test's run.
func BriefOrLong[T any](brief, long T) T {
	if Long() {
		return long
	}
	return brief
}
