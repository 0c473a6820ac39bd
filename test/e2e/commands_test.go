package e2e

import (
	"bytes"
	"crypto/tls"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestHelp(t *testing.T) {
	t.Parallel()
	overview := "Ayder is a durable event log"
	for command, want := range map[string]string{
		"--help": overview, "-h": overview, "help": overview, "--version": "ayder 0.",
		"check --help": "ayder check DIR", "dump -h": "ayder dump DIR", "help topic create": "ayder topic create NAME",
		"completion --help": "usage: ayder completion", "completion bash": "_ayder()", "man": ".TH",
	} {
		if out, code := ayder(t, nil, strings.Fields(command)...); code != 0 || !strings.HasPrefix(out, want) {
			t.Errorf("ayder %s: status %d: %s", command, code, out)
		}
	}
	for _, command := range []string{"serve --help", "serve -h", "help serve", "--dev --help"} {
		mustExit(t, 0, "--segment-bytes size  [AYDER_SEGMENT_BYTES]  (default 64MiB)", strings.Fields(command)...)
	}
	out := mustExit(t, 0, "", "client")
	for _, word := range cli.Words() {
		if !strings.Contains(out, "ayder "+word) {
			t.Errorf("%s is missing: %s", word, out)
		}
	}
}

func TestVersionSaysWhatWasBuilt(t *testing.T) {
	t.Parallel()
	out, code := ayder(t, nil, "version")
	if code != 0 || !strings.Contains(out, "ayder ") || !strings.Contains(out, "io_uring through ") ||
		!strings.Contains(out, "\nbetween nodes: version 1.") {
		t.Errorf("exit status %d: %s", code, out)
	}
}

// Every mistake ends with status 78 (the server) or 2 and a message that names it, before anything is opened.
func TestUsageErrorsNameTheMistake(t *testing.T) {
	t.Parallel()
	port := testkit.MustFreeAddr(t)
	for _, c := range []struct {
		want string
		env  []string
		args []string
	}{
		{`"sevre"`, nil, []string{"sevre"}},
		{"--lisen", nil, []string{"--lisen", port}},
		{"--lisen", nil, []string{"serve", "--lisen", port}},
		{"--backend", nil, []string{"--backend", "epoll"}},
		{"--loops", nil, []string{"--loops", "many"}},
		{"--body-bytes", nil, []string{"--body-bytes", "1KiB"}},
		{"segment-bytes", nil, []string{"--segment-bytes", "4MiB", "--body-bytes", "8MiB"}},
		{
			`--body-bytes="32MiB": want a size from 64KiB to 33029632`, nil,
			[]string{"--segment-bytes", "256MiB", "--body-bytes", "32MiB"},
		},
		{
			"body-bytes (1048576) is too large for segment-bytes (4194304) and head-bytes (1048576): " +
				"the maximum is 1046528",
			nil,
			[]string{"--segment-bytes", "4MiB", "--body-bytes", "1MiB", "--head-bytes", "1MiB"},
		},
		{"--segment-bytes", nil, []string{"--segment-bytes", "2GiB"}},
		{"listen", nil, []string{"--listen", "127.0.0.1"}},
		{"tls-key", nil, []string{"--tls-cert", "cert.pem"}},
		{"AYDER_CONNS", []string{"AYDER_CONNS=lots"}, nil},
		{"RF_CONNS", []string{"AYDER_CONNS=5", "RF_CONNS=6"}, nil},
		{"RF_COMMIT_TIMEOUT_MS", []string{"RF_COMMIT_TIMEOUT_MS=never"}, nil},
		{"amdin", []string{"RF_BEARER_TOKENS=t1@amdin"}, []string{"--listen", port}},
		{"no-such-file", nil, []string{"--bearer-tokens-file", "no-such-file", "--listen", port}},
		{"bash|zsh|fish", nil, []string{"completion", "cmd.exe"}},
		{"usage: ayder check DIR", nil, []string{"check"}},
		{"usage: ayder dump DIR", nil, []string{"dump", "a", "b"}},
		{"no-such-dir", nil, []string{"check", "no-such-dir"}},
		{"no-such-dir", nil, []string{"dump", "no-such-dir"}},
	} {
		out, code := ayder(t, c.env, c.args...)
		want := 2
		if c.args == nil || c.args[0] == "serve" || c.args[0][0] == '-' {
			want = exitSettings
		}
		if code != want || !strings.Contains(out, c.want) {
			t.Errorf("%v ayder %v: exit status %d and %q; want %d and %s named", c.env, c.args, code, out, want, c.want)
		}
		if strings.Contains(out, "goroutine ") {
			t.Errorf("ayder %v: a stack trace:\n%s", c.args, out)
		}
	}
}

// A token in the environment must not come out again, whatever is wrong with it.
func TestErrorsDoNotShowTokens(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	out, code := ayder(t, []string{"RF_BEARER_TOKENS=hushhush@amdin"}, "--data-dir", t.TempDir())
	if code != exitSettings || strings.Contains(out, "hushhush") {
		t.Errorf("exit status %d: %s", code, out)
	}
}

func TestCertsNeedsNoCheckout(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	for _, c := range []struct {
		args string
		code int
	}{{"", 2}, {"n1", 0}, {"n1", 1}, {"n1=127.0.0.1 --renew", 0}} {
		mustExit(t, c.code, "", strings.Fields("certs --dir "+dir+" "+c.args)...)
	}
	pair, err := tls.LoadX509KeyPair(dir+"/n1.crt", dir+"/n1.key")
	testkit.Must(t, err)
	testkit.Must(t, pair.Leaf.VerifyHostname("127.0.0.1"))
}

func TestShellsCompleteNames(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := proc.Run(t, proc.Options{})
	s.Connect(t).MustProduce(t, "orders", 0, []byte("1"))
	for shell, script := range map[string]string{
		"bash": `eval "$(ayder completion bash)"; COMP_LINE=$TYPED COMP_POINT=${#TYPED} COMP_WORDS=($TYPED); ` +
			`COMP_CWORD=4; _ayder; echo "${COMPREPLY[@]}"`,
		"fish": `ayder completion fish | source; complete -C $TYPED`,
	} {
		t.Run(shell, func(t *testing.T) {
			if _, err := exec.LookPath(shell); err != nil {
				t.Skip(err)
			}
			var out []byte
			testkit.Eventually(t, "a completion", func() bool { // it gives up on a server that is slow
				cmd := exec.CommandContext(t.Context(), shell, "-c", script)
				cmd.Dir = t.TempDir()
				cmd.Env = append(proc.Environment(), "TYPED=ayder consume --server "+s.Addr+" or",
					"PATH="+filepath.Dir(s.Bin)+":/usr/bin:/bin")
				out, _ = cmd.Output()
				out = bytes.TrimSpace(out)
				return len(out) > 0
			})
			if string(out) != "orders" {
				t.Errorf("completed to %q", out)
			}
		})
	}
}
