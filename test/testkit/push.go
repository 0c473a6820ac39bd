package testkit

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// PushFlags writes the files "remotes" and "key" into dir, and returns the flags with which a server uses them.
func PushFlags(dir, remotes string) ([]string, error) {
	list, key := filepath.Join(dir, "remotes"), filepath.Join(dir, "key")
	return []string{"--remotes-file=" + list, "--signing-key-file=" + key}, errors.Join(
		os.WriteFile(list, []byte(remotes), 0o600), os.WriteFile(key, []byte(strings.Repeat("k", 32)), 0o600))
}

// MustPushFlags is PushFlags for a test that does not change the files.
func MustPushFlags(tb testing.TB, remotes string) []string {
	tb.Helper()
	flags, err := PushFlags(tb.TempDir(), remotes)
	Must(tb, err)
	return flags
}
