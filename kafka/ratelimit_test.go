package kafka_test

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/recordbatch"
	"ayder/kafka"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

// gzipped is a batch with a value of that size, less so many bytes at the end of the compressed data.
func gzipped(t *testing.T, size, missing int) []byte {
	const header = 61
	batch := values(strings.Repeat("a", size))
	packed := bytes.NewBuffer(bytes.Clone(batch[:header]))
	z := gzip.NewWriter(packed)
	_, _ = z.Write(batch[header:])
	testkit.Must(t, z.Close())
	packed.Bytes()[22] = byte(recordbatch.Gzip)
	return kafkawire.Seal(packed.Bytes()[:packed.Len()-missing])
}

func TestABatchThatIsRefusedOnceDecompressedIsCharged(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Env: []string{"AYDER_BEARER_TOKENS=dev@read+write+admin;bytes=10/s"}})
	p := dial(t, s.kafka)
	want(t, "login", p.logIn("dev"), 0)
	want(t, "creation", p.create("t", 1), 0)

	const size = 100_000
	want(t, "refused", p.produce("t", gzipped(t, size, 1)).ErrorCode != 0, true)
	r, err := s.Connect(t).Post("/broker/topics/t/produce", []byte("x"))
	testkit.Must(t, err)
	if after, _ := strconv.Atoi(r.Header.Get("Retry-After")); after < size/20 {
		t.Errorf("the next write: %s, and a wait of %d s", &r, after)
	}
}

func TestALimitHoldsBackWritesButNoMember(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Env: []string{"AYDER_BEARER_TOKENS=dev@read+write+admin;bytes=10/s"}})
	p := dial(t, s.kafka)
	want(t, "login", p.logIn("dev"), 0)
	want(t, "creation", p.create("t", 1), 0)

	const size = 100_000
	want(t, "a write on credit", p.produce("t", gzipped(t, size, 0)).ErrorCode, 0)

	r, err := s.Connect(t).Post("/broker/topics/t/produce", []byte("x"))
	testkit.Must(t, err)
	if after, _ := strconv.Atoi(r.Header.Get("Retry-After")); after < size/20 || after > size/9 {
		t.Errorf("the next write: %s, and a wait of %d s", &r, after)
	}

	join := kafka.Joining("", "t")
	join.Version, join.RebalanceTimeoutMillis = 3, 1
	member := ask[*kmsg.JoinGroupResponse](p, join)
	want(t, "join", member.ErrorCode, 0)
	// Any response will do, since so short a rebalance may have ended the membership. Held back, it would take hours.
	ask[*kmsg.HeartbeatResponse](p, &kmsg.HeartbeatRequest{Group: join.Group, MemberID: member.MemberID})
	want(t, "fetch", p.fetch("t", 0, 0).HighWatermark, 1)
}
