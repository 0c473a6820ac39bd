package integration

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	ayder "ayder/client"
	"ayder/cmd/ayder/cli"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The commands are built on the library's producer, member, reader and worker, so this tests those too.
func TestCommandsAndTheLibraryOutlastTheirToken(t *testing.T) {
	t.Parallel()
	tokens, token := filepath.Join(t.TempDir(), "tokens"), filepath.Join(t.TempDir(), "token")
	write := func(path, text string) { testkit.Must(t, os.WriteFile(path, []byte(text), 0o600)) }
	write(tokens, "dev\nfirst\n")
	write(token, "first\n")
	s := servertest.Start(t, servertest.Options{Args: []string{"--bearer-tokens-file", tokens}})
	clitest.Must(t, s.Addr, "", "topic", "create", "t", "--partitions", "1")

	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	env := map[string]string{"AYDER_SERVER": s.Addr, "AYDER_TOKEN_FILE": token}
	start := func(in io.Reader, command string) *testkit.Output {
		var out, said testkit.Output
		running.Go(func() {
			streams := cli.Streams{In: in, Out: &out, Err: &said}
			code := cli.Run(ctx, strings.Fields(command), func(name string) string { return env[name] }, streams)
			if ctx.Err() == nil {
				t.Errorf("%s has ended with %d: %s", command, code, &said)
			}
		})
		return &out
	}
	in, input := io.Pipe()
	defer input.Close()
	start(in, "produce t --partition 0")
	readers := map[string]*testkit.Output{}
	for _, command := range []string{"consume t -f", "consume t --group g --join -f", "queue work t q -- awk 1"} {
		readers[command] = start(nil, command)
	}
	watched := start(nil, "kv watch n")

	c, err := ayder.New(s.Addr, ayder.Options{TokenFunc: ayder.TokenFile(token)})
	testkit.Must(t, err)
	defer c.Close()
	next, _ := pulling(t, c.KV("own").Watch(t.Context(), ""))
	for next().Kind != ayder.Synced {
	}
	testkit.Eventually(t, "the command watches", func() bool {
		s.Connect(t).MustDo(t, "PUT", "/kv/n/ready", "")
		return watched.String() != ""
	})

	var sent strings.Builder
	for round := range 3 {
		for i := range 5 {
			_, err := fmt.Fprintln(io.MultiWriter(input, &sent), round, i)
			testkit.Must(t, err)
		}
		if round == 1 {
			write(tokens, "dev\nfirst\nsecond\n")
			s.Reload()
			write(token, "second\n")
			write(tokens, "dev\nsecond\n")
			s.Reload()
		}
		at, err := c.Produce(ctx, "own", ayder.Message{Key: []byte("k")})
		if err != nil || at.Offset != uint64(round) {
			t.Fatalf("message %d is at %v: %v", round, at, err)
		}
		key := fmt.Sprint("round", round)
		s.Connect(t).MustDo(t, "PUT", "/kv/n/"+key, "")
		s.Connect(t).MustDo(t, "PUT", "/kv/own/"+key, "")
		if change := next(); change.Key != key {
			t.Errorf("the watch has %+v, want %s", change, key)
		}
		testkit.Eventually(t, "the command sees "+key, func() bool { return strings.Contains(watched.String(), key) })
		for command, out := range readers {
			testkit.Eventually(t, command, func() bool { return t.Failed() || len(out.String()) >= sent.Len() })
			if out.String() != sent.String() {
				t.Fatalf("%s has got:\n%s", command, out)
			}
		}
	}
	if strings.Count(watched.String(), "round") != 3 || !strings.Contains(s.Log(), "unauthorized") {
		t.Errorf("watched:\n%s\nlogged:\n%s", watched, s.Log())
	}
}

func TestWhichTokenACommandTakes(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	file := filepath.Join(t.TempDir(), "token")
	testkit.Must(t, os.WriteFile(file, []byte("dev\r\n"), 0o600))
	for _, tt := range []struct {
		token, file, flags string // the first two are variables
		code               int
		says               string
	}{
		{"wrong", "", "--token-file " + file, 0, ""},
		{"", "absent", "--token dev", 0, ""},
		{"dev", "absent", "", 0, "AYDER_TOKEN_FILE is ignored"},
		{"", "absent", "", 2, "open absent: no such file"},
		{"", os.DevNull, "", 2, "the token is empty"},
		{"", "", "--token dev --token-file " + file, 2, "not both"},
	} {
		var said testkit.Output
		env := map[string]string{"AYDER_SERVER": s.Addr, "AYDER_TOKEN": tt.token, "AYDER_TOKEN_FILE": tt.file}
		getenv, streams := func(name string) string { return env[name] }, cli.Streams{Out: io.Discard, Err: &said}
		code := cli.Run(t.Context(), strings.Fields("topic list "+tt.flags), getenv, streams)
		if code != tt.code || !strings.Contains(said.String(), tt.says) {
			t.Errorf("%+v: %d %s", tt, code, &said)
		}
	}
}
