package api

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
)

// A request that is refused for its target is still a request: its chunks are read to their end, and the next one on
// the connection is answered. If the chunks are broken, that is what the response says.
func TestRefusedChunkedRequestsKeepTheConnection(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend)
		for _, target := range []string{
			"/nowhere", "/health", "/broker/topics/no%ZZ/produce", "/broker/topics/x/produce?bogus=1",
		} {
			c, r := f.dial()
			request := chunked(target, "hello", 5)
			fmt.Fprint(c, request+request)
			for i := range 2 {
				if status, body := answer(t, r, "POST"); status/100 != 4 {
					t.Errorf("%s, response %d: %d %s", target, i, status, body)
				}
			}
			c, r = f.dial()
			fmt.Fprint(c, strings.Replace(request, "\r\n5;", "\r\n-5;", 1))
			if status, body := answer(t, r, "POST"); status != 400 {
				t.Errorf("%s with a bad chunk: %d %s", target, status, body)
			}
		}
	})
}

// The pauses between the head and the two pieces of a body let the server read them apart.
func TestBodiesCutAtTheEdgesOfBuffers(t *testing.T) {
	testkit.Slow(t)
	cuts := [][2]int{{11_000, 9_000}, {19_999, 1}, {1_000_000, 1}}
	for edge := 4 << 10; edge <= 128<<10; edge *= 2 {
		for d := -2; d <= 2; d++ {
			cuts = append(cuts, [2]int{edge + d, 1000}, [2]int{1000, edge + d})
		}
	}
	eachBackend(t, func(t *testing.T, backend string) {
		c := testkit.Connect(t, newFixture(t, backend).addr)
		for i, sizes := range cuts {
			body := testkit.Counted(i, sizes[0]+sizes[1])
			head := bytes.TrimSuffix(c.AppendRequest(nil, "POST", "/broker/topics/t/produce?partition=0", body), body)
			for _, piece := range [][]byte{head, body[:sizes[0]], body[sizes[0]:]} {
				time.Sleep(time.Millisecond)
				testkit.Must(t, c.Send(piece))
			}
			if r, err := c.Receive("POST"); err != nil || r.Status != 200 {
				t.Fatalf("a body in %v: %s, %v", sizes, &r, err)
			}
			c.MustFind(t, "t", 0, uint64(i), body)
		}
	})
}

func TestPathsMayEndWithASlash(t *testing.T) {
	f := newFixture(t, "auto")
	for _, path := range []string{"/health/", "/broker/topics/", "/broker/streams/"} {
		if status, body, _ := f.raw("GET", path, ""); status != 200 {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
}
