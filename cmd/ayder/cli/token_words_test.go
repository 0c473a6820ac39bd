package cli

import (
	"os"
	"runtime"
	"strings"
	"testing"

	"ayder/internal/auth"
	"ayder/internal/textfile"
	"ayder/test/testkit"
)

func TestAppendingATokenDoesNotRevokeAnotherSilently(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the command may be unable to read the file")
	}
	path := t.TempDir() + "/tokens"
	testkit.Must(t, os.WriteFile(path, []byte("ops\n"), 0o600))
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	testkit.Must(t, err)
	var said strings.Builder
	code := Run(t.Context(), []string{"token", "create", "shop", "write/shop."}, noEnv, Streams{Out: out, Err: &said})
	testkit.Must(t, out.Close())
	tokens, err := auth.ParseFile(textfile.OS, path)
	testkit.Must(t, err)
	if _, err := tokens.Check([]byte("Bearer ops")); err != nil && said.Len() == 0 {
		t.Errorf("exit status %d and no warning, but the only admin now gets: %v", code, err)
	}
}
