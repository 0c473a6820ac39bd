package kafka_test

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The server has one worker for the pages of replays, and a page does not end.
func TestShortJobsDoNotWaitForAReplay(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{"--memory-limit", "128MiB"}})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	want(t, "the produce", p.produce("t", values("a")).ErrorCode, 0)
	call, cancel := s.Broker().OwnCall()
	defer cancel()
	begun, release := make(chan struct{}), make(chan struct{})
	defer close(release)
	go func() { _ = call.Offload(func(broker.Reader) error { close(begun); <-release; return nil }) }()
	<-begun

	t.Run("batch", func(t *testing.T) { // which is too large to be checked on the loop
		lines := bytes.Repeat([]byte(`{"event":"paid"}`+"\n"), 3000)
		testkit.Must(t, testkit.Succeeded(testkit.Ask(s.Addr, "POST", "/broker/topics/t/produce-ndjson", lines)))
	})
	t.Run("offsets", func(t *testing.T) { // whose epochs are read from the log
		p := dial(t, s.kafka)
		want(t, "the commit", p.commit("g", "t", 1), 0)
		want(t, "the offset", ask[*kmsg.OffsetFetchResponse](p, fetchingOffset("g")).Topics[0].Partitions[0].Offset, 1)
	})
}
