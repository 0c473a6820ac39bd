package clitest

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli"
	"ayder/test/testkit"
)

// Run runs a command against a server, with input as its standard input. It returns the exit status and the standard
// output, followed by the standard error if the command has failed.
func Run(tb testing.TB, server, input string, args ...string) (out string, code int) {
	var stdout, stderr bytes.Buffer
	code = cli.Run(tb.Context(), slices.Concat(args, []string{"--server", server}), func(string) string { return "" },
		cli.Streams{In: strings.NewReader(input), Out: &stdout, Err: &stderr})
	if code != 0 {
		return stdout.String() + stderr.String(), code
	}
	return stdout.String(), 0
}

// Must is Run for a command that must succeed.
func Must(tb testing.TB, server, input string, args ...string) string {
	tb.Helper()
	out, code := Run(tb, server, input, args...)
	if code != 0 {
		tb.Fatalf("ayder %v: exit status %d: %s", args, code, out)
	}
	return out
}

// Await repeats a command until it ends with that exit status and has printed all parts.
func Await(tb testing.TB, server string, args []string, code int, parts ...string) {
	tb.Helper()
	var out string
	var got int
	if !testkit.Within(testkit.HangGuard, func() bool {
		out, got = Run(tb, server, "", args...)
		missing := func(part string) bool { return !strings.Contains(out, part) }
		return got == code && !slices.ContainsFunc(parts, missing)
	}) {
		tb.Fatalf("ayder %v: exit status %d, want %d and %q:\n%s", args, got, code, parts, out)
	}
}

// AwaitStatus is Await for "ayder cluster status".
func AwaitStatus(tb testing.TB, server string, code int, parts ...string) {
	tb.Helper()
	Await(tb, server, []string{"cluster", "status", "--timeout", "2s"}, code, parts...)
}
