package client

import (
	"bytes"
	"io"
	"net/http"
	"testing"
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
