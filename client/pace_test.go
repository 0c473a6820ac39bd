package client

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAPageArrivesInTimeEvenIfItDoesNotShrink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const bytesPerSecond, ratio = 100_000, 10
		p := newPageSize(time.Minute, pageBytesMax)
		for range 5 {
			sent := p.bytes / ratio
			resp, _ := respond(200, strings.Repeat("x", sent))
			_ = p.measure(resp, func(resp *http.Response) error {
				time.Sleep(time.Duration(sent) * time.Second / bytesPerSecond)
				p.saved = p.bytes - sent
				_, err := io.Copy(io.Discard, resp.Body)
				return err
			})
		}
		if p.bytes != bytesPerSecond {
			t.Errorf("it asks for %d bytes on a line that carries %d a second", p.bytes, bytesPerSecond)
		}
	})
}
