package e2e

import (
	"net/http"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// What README promises in its first lines, done the way it says.

func TestDataSurvivesKill9(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachBackend(t, func(t *testing.T, o proc.Options) {
		o.Args = append(o.Args, "--busy-poll=1ms") // no other test runs the program that way
		s := proc.Run(t, o)
		c := s.Connect(t)
		for i := range 50 {
			c.MustProduce(t, "kept", 1, testkit.Counted(i, 100))
		}
		testkit.Must(t, c.Commit("kept", "test", 1, 17))
		const keyed = "/broker/topics/kept/produce?partition=3&idempotency_key=once"
		c.Header += "X-Ayder-H-Trace: abc\r\nX-Ayder-H-Kind: a \"quoted\" one\r\n"
		c.MustDo(t, "POST", keyed+"&key=k%00%FF&ts_ms=1234", "\x00\x01\xff")
		testkit.Must(t, s.Kill())

		c = s.Again(t).Connect(t)
		for i := range 50 {
			c.MustFind(t, "kept", 1, uint64(i), testkit.Counted(i, 100))
		}
		p, err := c.Consume("kept", 3, 0, "")
		if err != nil || p.Count != 1 {
			t.Fatalf("%+v, %v", p, err)
		}
		m, headers := p.Messages[0], http.Header{}
		for name, value := range m.Headers {
			headers.Add(name, value)
		}
		if string(m.ValueB64) != "\x00\x01\xff" || string(m.KeyB64) != "k\x00\xff" || m.TimeMs != 1234 ||
			headers.Get("Trace") != "abc" || headers.Get("Kind") != `a "quoted" one` {
			t.Errorf("%+v", m)
		}
		if p, err = c.Consume("kept", 1, 0, ""); err != nil || p.Committed != 17 {
			t.Errorf("committed %d, %v", p.Committed, err)
		}
		again := string(c.MustDo(t, "POST", keyed, "other").Body)
		if !strings.Contains(again, `"duplicate":true`) || !strings.Contains(again, `"offset":0`) {
			t.Error(again)
		}
	})
}
