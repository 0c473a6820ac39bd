package proc

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// emulator is the command that this test run's programs must be run under, or empty if they run natively.
//
// `GOARCH=arm64 go test -exec qemu-aarch64-static` runs a test binary under the emulator, but the programs that it
// starts go to this machine's kernel, which refuses them unless the emulator is registered with binfmt_misc. That is a
// machine-wide setting, which tests should not touch. Instead AYDER_TEST_EXEC names the emulator, and tests start a
// two-line script that runs the program under it. exec keeps the process id, so signals, death signals and exit
// statuses are the program's.
func emulator() string { return os.Getenv("AYDER_TEST_EXEC") }

// NotEmulated skips a test that cannot work under an emulator of single processes, and says why.
func NotEmulated(tb testing.TB, why string) {
	tb.Helper()
	if e := emulator(); e != "" {
		tb.Skipf("under %s: %s", e, why)
	}
}

// Self is how to start this test binary once more.
func Self(tb testing.TB) string {
	tb.Helper()
	self, err := os.Executable()
	if err != nil {
		tb.Fatal(err)
	}
	if self, err = runnable(tb.TempDir(), self); err != nil {
		tb.Fatal(err)
	}
	return self
}

// runnable is a path under which bin can be started: its own, or that of a script in dir.
func runnable(dir, bin string) (string, error) {
	if emulator() == "" {
		return bin, nil
	}
	script := filepath.Join(dir, filepath.Base(bin)+".sh")
	quoted := "'" + strings.ReplaceAll(bin, "'", `'\''`) + "'"
	text := fmt.Sprintf("#!/bin/sh\nexec %s %s \"$@\"\n", emulator(), quoted)
	return script, os.WriteFile(script, []byte(text), 0o755)
}
