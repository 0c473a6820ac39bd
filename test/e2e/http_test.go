package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
	"ayder/test/testkit/proc"
)

// HTTP is tested in api, netpoll and httpparse. This is one pass over the program, with a real disk behind it.
func TestServeKillRecoverAndStop(t *testing.T) {
	t.Parallel()
	eachBackend(t, func(t *testing.T, o proc.Options) {
		ca := certstest.New(t)
		var https string
		o.Args, https = ca.HTTPSFlags("server")
		s := proc.Run(t, o)
		c := s.Connect(t)
		c.MustProduce(t, "pipe", 0, []byte("m0"))
		mustSay(t, s, `the token is \"dev\"`)

		// Responses come in request order, whatever takes how long: a produce waits for the disk, and an error is known
		// at once. Each call sees the effect of those before it.
		const rounds = 40
		var all []byte
		for i := 1; i <= rounds; i++ {
			all = appendRound(all, c, i)
		}
		sent := make(chan error, 1)
		go func() { sent <- c.Send(all) }()
		for i := 1; i <= rounds; i++ {
			mustReceiveRound(t, c, i)
		}
		testkit.Must(t, <-sent)

		large := testkit.Counted(1, 1_000_000)
		if r := ca.Post("https://"+https+"/broker/topics/pipe/produce?partition=2", string(large)); r.Status != 200 {
			t.Fatal(&r)
		}
		testkit.Must(t, s.Kill())
		s = s.Again(t)
		c = s.Connect(t)
		c.MustFind(t, "pipe", 0, rounds, fmt.Append(nil, "m", rounds))
		c.MustFind(t, "pipe", 2, 0, large)
		c.Close()
		testkit.Must(t, s.Stop())
		testkit.Must(t, s.CheckData())
	})
}

// appendRound appends seven requests; the produced message is number i of the partition.
func appendRound(b []byte, c *testkit.Client, i int) []byte {
	b = c.AppendRequest(b, "POST", "/broker/topics/pipe/produce?partition=0", fmt.Appendf(nil, "m%d", i))
	b = c.AppendRequest(b, "GET", fmt.Sprintf("/broker/consume/pipe/g/0?offset=%d", i), nil)
	b = c.AppendRequest(b, "GET", "/nowhere", nil)
	b = c.AppendRequest(b, "HEAD", "/health", nil)
	b = c.AppendRequest(b, "POST", "/broker/topics/pipe/produce-ndjson?partition=1", []byte("{"))
	b = c.AppendRequest(b, "POST", fmt.Sprintf("/broker/topics/pipe/produce?partition=1&idempotency_key=k%d", i/2),
		[]byte("twice"))
	return c.AppendRequest(b, "GET", "/metrics", nil)
}

func mustReceiveRound(t *testing.T, c *testkit.Client, i int) {
	t.Helper()
	for _, want := range []struct {
		method string
		status int
		text   string
	}{
		{"POST", 200, fmt.Sprintf(`"offset":%d,`, i)},
		{"GET", 200, fmt.Sprintf(`"value":"m%d"`, i)},
		{"GET", 404, "not_found"},
		{"HEAD", 200, ""},
		{"POST", 400, "bad_ndjson"},
		{"POST", 200, fmt.Sprintf(`"offset":%d,`, i/2)},
		{"GET", 200, "# TYPE"},
	} {
		r, err := c.Receive(want.method)
		if err != nil || r.Status != want.status || !strings.Contains(string(r.Body), want.text) {
			t.Fatalf("round %d, %s: %s, %v; want %d with %s", i, want.method, r.String(), err, want.status, want.text)
		}
	}
}

// A token that is taken away stops working on connections that have used it. No token is ever logged.
func TestTokensAreReadAgainOnSIGHUP(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	file := filepath.Join(t.TempDir(), "tokens")
	testkit.Must(t, os.WriteFile(file, []byte("hush1@read\nhush2@write\n"), 0o600))
	s := proc.Run(t, proc.Options{Args: []string{"--bearer-tokens-file", file}})
	reload := func(tokens, said string) {
		testkit.Must(t, os.WriteFile(file, []byte(tokens), 0o600))
		testkit.Must(t, s.Signal(syscall.SIGHUP))
		mustSay(t, s, said)
	}
	clients := []*testkit.Client{s.Connect(t), s.Connect(t), s.Connect(t)}
	want := func(statuses ...int) {
		t.Helper()
		for i, c := range clients {
			c.Header = fmt.Sprintf("Host: x\r\nAuthorization: Bearer hush%d\r\n", i+1)
			if r, err := c.Get("/broker/topics"); err != nil || r.Status != statuses[i] {
				t.Fatalf("token %d: %s, %v; want %d", i+1, &r, err, statuses[i])
			}
		}
	}
	want(200, 403, 401)
	reload("hush3@read\n", "tokens reloaded")
	want(401, 401, 200)
	reload("hush1@reda\n", "not reloaded")
	want(401, 401, 200)
	if strings.Contains(s.Log(), "hush") {
		t.Errorf("a token is in the log: %s", s.Log())
	}
}
