package client

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// On a busy server a round trip takes long, and whoever moves more in one is faster.
func TestAConsumerThatIsBehindAsksForMoreThanAProducerHasInFlight(t *testing.T) {
	line := newPace(time.Minute, 1, binaryPageMessages).line
	line.within = time.Hour
	for range 5 {
		full := &http.Response{Body: io.NopCloser(bytes.NewReader(make([]byte, line.bytes)))}
		if err := line.measure(full, func(r *http.Response) error {
			_, err := io.Copy(io.Discard, r.Body)
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	if inFlight := inFlightDefault * batchBytesDefault; line.bytes <= inFlight {
		t.Errorf("it asks for %d bytes, and a producer has %d in flight", line.bytes, inFlight)
	}
}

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
