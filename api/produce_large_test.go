package api

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestLargestMessageTravelsAsAnEnvelope(t *testing.T) {
	const most, back = 256 << 10, "/broker/topics/copy/produce-ndjson?partition=0&envelope=1"
	f := newFixture(t, "auto", func(s *settings) { s.HTTP.BodyMax = most })
	value := make([]byte, most)
	rand.NewChaCha8([32]byte{}).Read(value)
	f.expect(200, "POST", "/broker/topics/t/produce?partition=0&key=k", string(value),
		"X-Ayder-H-Long", strings.Repeat("h", 30_000))
	line := f.messageLines("t", "")

	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	z.Write([]byte(line))
	z.Close()
	f.expect(200, "POST", back, zipped.String(), "Content-Encoding", "gzip")
	if f.messageLines("copy", "") != line {
		t.Error("the copy differs")
	}
	f.expect(200, "POST", back, line)
	f.refused("POST", back, line+`{"value":1}`).want(t, "two", 413, "body_too_large", "split")
	f.refused("POST", back, `{"value":"`+strings.Repeat("x", most+1)+`"}`).
		want(t, "a byte more", 413, "body_too_large", "--body-bytes")

	for path, want := range map[string]int{back: 200, "/broker/topics/t/produce?envelope=1": 413} {
		c, r := f.dial()
		head := strings.Replace(post(path, ""), "Content-Length: 0", "Transfer-Encoding: chunked", 1)
		fmt.Fprintf(c, "%s%x\r\n%s\r\n0\r\n\r\n", head, len(line), line)
		if status, body := answer(t, r, "POST"); status != want {
			t.Errorf("in chunks to %s: %d %s", path, status, body)
		}
	}
}
