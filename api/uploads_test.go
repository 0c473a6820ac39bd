package api

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
)

const uploadBytes = 200_000

// announce sends the head of a large request, and returns the head of the first answer.
func (f *fixture) announce(t *testing.T, start string) (net.Conn, *bufio.Reader, string) {
	c, r := f.dial()
	fmt.Fprintf(c, "%sHost: x\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n", start, uploadBytes)
	return c, r, readHead(t, r, "HEAD")
}

const produceStart = "POST /broker/topics/t/produce HTTP/1.1\r\nAuthorization: Bearer dev\r\n"

func uploadFixture(t *testing.T, backend string) *fixture {
	f := newFixture(t, backend, func(s *settings) { s.UploadBytes = 2.2 * uploadBytes })
	f.create(1)
	return f
}

func TestUploadsShareABudget(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		f := uploadFixture(t, backend)
		admitted := func() (c net.Conn, r *bufio.Reader) {
			waitFor(t, "room", func() bool {
				var head string
				if c, r, head = f.announce(t, produceStart); strings.Contains(head, " 100 ") {
					return true
				}
				c.Close()
				return false
			})
			return c, r
		}
		finishes, r := admitted()
		leaves, _ := admitted()
		_, _, head := f.announce(t, produceStart)
		if !strings.Contains(head, " 503 ") || !strings.Contains(head, "Retry-After") {
			t.Fatal(head)
		}
		body := strings.Repeat("x", uploadBytes)
		chunked, refusal := f.dial()
		fmt.Fprintf(chunked, "%sHost: x\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s", produceStart, len(body), body)
		if status, text := answer(t, refusal, "POST"); status != 503 || !strings.Contains(text, "--upload-bytes") {
			t.Fatal(status, text)
		}
		if status, m := f.call("POST", "/broker/topics/t/produce", body[:60_000]); status != 200 {
			t.Fatal("a small request:", status, m)
		}

		fmt.Fprint(finishes, body)
		if status, text := answer(t, r, "POST"); status != 200 {
			t.Fatal(status, text)
		}
		admitted()
		leaves.Close()
		admitted()
	})
}

func TestUploadsWithoutATokenLeaveRoom(t *testing.T) {
	f := uploadFixture(t, "auto")
	for range 3 {
		f.announce(t, "GET /health HTTP/1.1\r\n")
	}
	if _, _, head := f.announce(t, produceStart); !strings.Contains(head, " 100 ") {
		t.Fatal(head)
	}
}

func TestUploadsCountAsInflated(t *testing.T) {
	f := uploadFixture(t, "auto")
	f.announce(t, produceStart)
	c, r := f.dial()
	produce := func(size, want int) {
		z := compress(t, strings.Repeat("x", size))
		fmt.Fprintf(c, "%sHost: x\r\nContent-Encoding: gzip\r\nContent-Length: %d\r\n\r\n%s", produceStart, len(z), z)
		if status, text := answer(t, r, "POST"); status != want {
			t.Fatal(size, status, text)
		}
	}
	produce(2*uploadBytes, 503)
	produce(uploadBytes, 200)
	if _, _, head := f.announce(t, produceStart); !strings.Contains(head, " 100 ") {
		t.Fatal("the share was not given back:", head)
	}
}
