package kafka_test

import (
	"bytes"
	"encoding/binary"
	"slices"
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

func framed(request []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(request))), request...)
}

func TestBadRequestsEndTheirConnection(t *testing.T) {
	testkit.Slow(t)
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		o.Args = append(o.Args, "--head-timeout", "1s")
		s := run(t, o)
		good := encode(&kmsg.MetadataRequest{Version: 1, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}})
		const produceHead = "\x00\x00\x00\x03\x00\x00\x00\x07\x00\x00" + "\xff\xff\x00\x01\x00\x00\x00\x00"
		echo := producing(strings.Repeat("t", 30_000))
		echo.Topics = slices.Repeat(echo.Topics, kafka.RequestBytesMax/30_000+1)
		cases := map[string][]byte{
			"nothing":              nil,
			"half a size":          good[:2],
			"truncated":            good[:len(good)-1],
			"a size that is short": framed(good[4 : len(good)-1]),
			"no header":            framed([]byte{0, 3}),
			"a negative size":      {0xff, 0xff, 0xff, 0xff},
			"HTTP":                 []byte("GET / HTTP/1.1\r\n\r\n"),
			"oversized":            append([]byte{0, 0x20, 0, 0}, good[4:]...),
			"an upload that stops": append([]byte{6, 0, 0, 0}, produceHead...),
			"an unknown key":       framed([]byte("\x7f\x00\x00\x00\x00\x00\x00\x07\x00\x00")),
			"an unknown version":   encode(&kmsg.FetchRequest{Version: 99}),
			"a count that lies":    framed(append([]byte(produceHead+"\x00\x50\x00\x00"), make([]byte, 6<<20)...)),
			"names to be echoed":   encode(echo),
			"tags that lie": framed([]byte("\x00\x03\x00\x09\x00\x00\x00\x07\x00\x00\x00" +
				"\x01\x00\x00\x00\xff\xff\xff\xff\x07")),
		}
		peers := map[string]peer{}
		for name, request := range cases {
			peers[name] = dial(t, s.kafka)
			_, _ = peers[name].Write(request) // it may be cut off
		}
		for name, p := range peers {
			p.wantEnd(name)
		}
		testkit.Eventually(t, "a good request is served", func() bool { // on a slow machine, it can be too late too
			m, err := kafkawire.Ask[*kmsg.MetadataResponse](dial(t, s.kafka), &kmsg.MetadataRequest{Version: 1})
			return err == nil && len(m.Brokers) == 1
		})
	})
}

func TestBadBatchesAreRefused(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 4), 0)
	changed := values("a")
	changed[len(changed)-2]++
	var zeros bytes.Buffer
	w := gzip.NewWriter(&zeros)
	_, _ = w.Write(make([]byte, 8<<20))
	testkit.Must(t, w.Close())
	bomb := append(values("a")[:61], zeros.Bytes()...)
	bomb[22] = byte(recordbatch.Gzip)
	large := values(strings.Repeat("v", 1<<20+1))
	got := ask[*kmsg.ProduceResponse](p,
		producing("t", changed, kafkawire.Seal(bomb), large, values("good"), values("nowhere")))
	for i, code := range []int16{corruptMessage, messageTooLarge, messageTooLarge, 0, unknownTopicOrPartition} {
		want(t, "error", got.Topics[0].Partitions[i].ErrorCode, code)
	}
	want(t, "records", len(p.valuesIn("t", 0))+len(p.valuesIn("t", 1))+len(p.valuesIn("t", 2)), 0)

	inTransaction := producing("t", values("a"))
	inTransaction.TransactionID = new("x")
	r := ask[*kmsg.ProduceResponse](p, inTransaction).Topics[0].Partitions[0]
	want(t, "a transaction", *r.ErrorMessage, kafka.ErrTransactions.Error())
}

// A request larger than the whole budget for uploads is served while it is alone. Others wait their turn.
func TestUploadsTakeTurns(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{"--upload-bytes", "1MiB"}})
	want(t, "creation", dial(t, s.kafka).create("t", 3), 0)
	req := producing("t", slices.Repeat([][]byte{values(strings.Repeat("v", 1<<19))}, 3)...)
	var peers []peer
	for range 3 {
		p, request := dial(t, s.kafka), encode(req)
		go func() { _, _ = p.Write(request) }()
		peers = append(peers, p)
	}
	for _, p := range peers {
		want(t, "error", receive[*kmsg.ProduceResponse](p, req).Topics[0].Partitions[2].ErrorCode, 0)
	}
	want(t, "records", len(peers[0].valuesIn("t", 2)), 3)
}

// A member may wait for its group for minutes. If it kept its share of the budget for uploads meanwhile, it would hold
// up all large writes, and the very members that it waits for.
func TestWaitingMembersHoldUpNoUploads(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{"--upload-bytes", "1MiB", noJoinDelay}})
	first := dial(t, s.kafka)
	second := dial(t, s.kafka)
	writer := dial(t, s.kafka)
	want(t, "creation", writer.create("t", 1), 0)
	large := strings.Repeat("v", 2*kafka.SmallRequestBytes)
	join := func(id string) *kmsg.JoinGroupRequest {
		req := kafka.Joining(id, "t")
		req.Version, req.Protocols[0].Metadata = 3, append(req.Protocols[0].Metadata, large...)
		return req
	}
	leader := ask[*kmsg.JoinGroupResponse](first, join(""))
	second.send(join(""))
	testkit.Eventually(t, "the second member waits", func() bool {
		beat := &kmsg.HeartbeatRequest{Group: "g", MemberID: leader.MemberID, Generation: leader.Generation}
		return ask[*kmsg.HeartbeatResponse](first, beat).ErrorCode == rebalanceInProgress
	})
	want(t, "a large write meanwhile", writer.produce("t", values(large)).ErrorCode, 0)
	want(t, "members", len(ask[*kmsg.JoinGroupResponse](first, join(leader.MemberID)).Members), 2)
}

// A fetch that waits keeps a subscription for each of its partitions. Only the number of partitions bounds that.
func TestFetchReadsARepeatedPartitionOnce(t *testing.T) {
	t.Parallel()
	p := dial(t, run(t, servertest.Options{}).kafka)
	want(t, "creation", p.create("t", 1), 0)
	req := fetching("t", 0, 0, 1)
	req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, 30_000)
	want(t, "partitions in the answer", len(ask[*kmsg.FetchResponse](p, req).Topics[0].Partitions), 1)
}

func TestBothProtocolsShareTheMemoryForUploads(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{"--upload-bytes", "1MiB"}})
	p := dial(t, s.kafka)
	gone := dial(t, s.kafka)
	large := strings.Repeat("v", 1<<17)
	want(t, "creation", p.create("t", 1), 0)
	slow, memory := s.Connect(t), s.Broker().Uploads().Writers
	testkit.Must(t, slow.Send(slow.AppendRequest(nil, "POST", "/broker/topics/t/produce", make([]byte, 1<<20))[:1000]))
	testkit.Eventually(t, "HTTP has all of the memory", func() bool { return memory.Stats().Used == 1<<20 })

	req := producing("t", values(large))
	_, err := gone.Write(encode(req)[:1000])
	testkit.Must(t, err)
	go func() { _, _ = p.Write(encode(req)) }()
	testkit.Eventually(t, "Kafka's requests wait", func() bool { return memory.Stats().Waiting == 2 })
	testkit.Must(t, gone.Close())
	slow.Close()
	want(t, "error", receive[*kmsg.ProduceResponse](p, req).Topics[0].Partitions[0].ErrorCode, 0)
	testkit.Eventually(t, "all memory is back", func() bool { return memory.Stats().Used == 0 })
	want(t, "tries in vain", memory.Stats().Denied, 2)
}

// If each request were refused for the sake of the one that waits behind it, two producers would never store anything.
func TestATenantsUploadIsDecompressedWhileItsNextWaits(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{
		Env: []string{"RF_BEARER_TOKENS=tenant@read+write+admin/t"}, Args: []string{"--upload-bytes", "1MiB"},
	})
	peers, memory := []peer{dial(t, s.kafka), dial(t, s.kafka)}, s.Broker().Uploads().Writers
	for _, p := range peers {
		want(t, "login", p.logIn("tenant"), 0)
	}
	want(t, "creation", peers[0].create("t", 2), 0)
	req := producing("t", gzipped(t, 100_000, 0), values(strings.Repeat("v", 600_000)))
	request := encode(req)
	for i, p := range peers {
		_, err := p.Write(request[:1000])
		testkit.Must(t, err)
		testkit.Eventually(t, "the first has memory, and the second waits", func() bool {
			return memory.Stats().Used > 0 && memory.Stats().Waiting == i
		})
	}
	for _, p := range peers {
		_, err := p.Write(request[1000:])
		testkit.Must(t, err)
		want(t, "error", receive[*kmsg.ProduceResponse](p, req).Topics[0].Partitions[0].ErrorCode, 0)
	}
	testkit.Eventually(t, "all memory is back", func() bool { return memory.Stats().Used == 0 })
}
