package cli

import (
	"io"
	"os"
	"regexp"
	"runtime"
	"testing"

	"ayder/test/testkit"
)

func TestAnAppendedTokenGetsALineOfItsOwn(t *testing.T) {
	for before, between := range map[string]string{
		"": "", "old@read\n": "", "old@read": "\n", "b2xkZXI=": "\n", "# ours": "\n", "A=1\nAYDER_BEARER_TOKENS=": "",
	} {
		path := t.TempDir() + "/tokens"
		testkit.Must(t, os.WriteFile(path, []byte(before), 0o600))
		out, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
		testkit.Must(t, err)
		code := Run(t.Context(), []string{"token", "create", "new", "read"}, noEnv, Streams{Out: out, Err: io.Discard})
		testkit.Must(t, out.Close())
		got, err := os.ReadFile(path)
		testkit.Must(t, err)
		if runtime.GOOS != "linux" && between == "" { // The command may be unable to read the file.
			between = "\n?"
		}
		if code != 0 || !regexp.MustCompile("^"+before+between+`\w{26}@read;name=new\n$`).Match(got) {
			t.Errorf("exit status %d: %q", code, got)
		}
	}
}
