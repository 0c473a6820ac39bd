package cli

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime"
	"strings"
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

func TestCheckingAFileOfTokens(t *testing.T) {
	const secret = "Ab3dEf6hIj9kLm2nOp5q"
	const start = secret + "@read\nissuer i https://i.test audience=a\njwt i groups=ops team=a admin\n"
	for _, c := range []struct {
		line, want   string
		code, strict int
	}{
		{"", "errors: 0, warnings: 0", 0, 0},
		{secret + "2@raed", `line 4: unknown role "raed"`, 1, 1},
		{"expires=2030-01-31", "error: line 4: an option", 1, 1},
		{"jwt i sub=a read=orders write=invoices", "error: line 4: a grant or an option", 1, 1},
		{"jwt i gruops=a read", "did you mean groups?", 0, 1},
		{"jwt i sub=a,b read", "as a whole", 0, 1},
		{"jwt i sub==a read", "no != or ==", 0, 1},
		{"jwt i sub=a read=shop.", "like a prefix", 0, 1},
		{"jwt i sub=* write/u.{sub}.,read=news", "warning: line 4: with read=news", 0, 1},
		{"jwt i sub=* write+group/u.{sub}.,view=news", "errors: 0, warnings: 0", 0, 0},
		{"issuer k https://k.test/.well-known/jwks.json audience=a", "warnings: 2", 0, 1},
		{secret + "2@read;expires=2020-01-31", "only until 2020-01-31", 0, 1},
	} {
		path := t.TempDir() + "/tokens"
		testkit.Must(t, os.WriteFile(path, []byte(start+c.line), 0o600))
		var out strings.Builder
		check := func(flags ...string) int {
			args := append([]string{"token", "check", path}, flags...)
			return Run(t.Context(), args, noEnv, Streams{Out: &out, Err: &out})
		}
		code, strict := check(), check("--strict", "-o", "json")
		mustShow(t, out.String(), code, c.code, c.want, fmt.Sprintf(`{"ok":%v`, c.strict == 0))
		if strict != c.strict || strings.Contains(out.String(), secret) {
			t.Errorf("%s: with --strict %d: %s", c.line, strict, &out)
		}
	}
}

func TestATokenFileMayBeUTF16(t *testing.T) {
	path := t.TempDir() + "/token"
	testkit.Must(t, os.WriteFile(path, []byte("\xff\xfed\x00e\x00v\x00\r\x00\n\x00"), 0o600))
	if token, err := tokenFromFile(path)(t.Context()); token != "dev" || err != nil {
		t.Errorf("%q, %v", token, err)
	}
}
