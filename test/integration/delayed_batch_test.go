package integration

import (
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// Delayed messages are stored in small sections, whose headers must fit the frame too.
func TestTheLargestBatchOfDelayedMessagesFitsItsFrame(t *testing.T) {
	if !testkit.OwnProcess(t) { // the server panics otherwise
		return
	}
	s := startSingle(t, servertest.Options{Args: []string{"--segment-bytes=64MiB", "--body-bytes=8MiB"}})
	target := "/broker/topics/t/produce-ndjson?delay_ms=60000&key=" + strings.Repeat("k", 1000)
	for lines := 17_400; ; lines -= 20 {
		if r := s.do("POST", target, []byte(strings.Repeat("1\n", lines))); r.Status == 200 {
			return
		} else if r.Status != 413 {
			t.Fatal(&r)
		}
	}
}
