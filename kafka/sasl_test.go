package kafka_test

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/kafka"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

func TestTokens(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "tokens")
	const tokens = "root\nreader@read\nshop@read+write/shop.\nslow@write;rate=20/s;burst=1\n"
	testkit.Must(t, os.WriteFile(file, []byte(tokens), 0o600))
	s := run(t, servertest.Options{Args: []string{"--bearer-tokens-file", file}})
	as := func(token string) peer {
		p := dial(t, s.kafka)
		want(t, "login", p.logIn(token), 0)
		return p
	}
	root := as("root")
	reader := as("reader")
	shop := as("shop")
	want(t, "creation", root.create("bank", 1), 0)

	p := dial(t, s.kafka)
	want(t, "versions need no token", ask[*kmsg.ApiVersionsResponse](p, &kmsg.ApiVersionsRequest{}).ErrorCode, 0)
	p.send(&kmsg.MetadataRequest{})
	p.wantEnd("metadata without a token")
	p = dial(t, s.kafka)
	want(t, "a wrong token", p.logIn("dev"), saslAuthenticationFailed)
	p.wantEnd("a wrong token")

	want(t, "a reader writes", reader.produce("bank", values("v")).ErrorCode, topicAuthorizationFailed)
	want(t, "a reader creates", reader.create("x", 1), topicAuthorizationFailed)
	want(t, "a reader names a topic", reader.metadata(true, "x").Topics[0].ErrorCode, unknownTopicOrPartition)
	want(t, "a reader reads", reader.fetch("bank", 0, 0).ErrorCode, 0)
	want(t, "a writer names a topic", shop.metadata(true, "shop.a").Topics[0].ErrorCode, 0)
	want(t, "topics of a prefix", len(shop.metadata(false).Topics), 1)
	want(t, "a write beyond it", shop.produce("bank", values("v")).ErrorCode, topicAuthorizationFailed)
	want(t, "a read beyond it", shop.fetch("bank", 0, 0).ErrorCode, topicAuthorizationFailed)
	want(t, "a commit beyond it", shop.commit("g", "bank", 0), topicAuthorizationFailed)
	want(t, "a member beyond it", ask[*kmsg.JoinGroupResponse](shop, kafka.Joining("", "bank")).ErrorCode,
		groupAuthorizationFailed)
	first := kafka.Joining("", "bank")
	first.Version, first.RebalanceTimeoutMillis = 3, 1
	want(t, "a member", ask[*kmsg.JoinGroupResponse](reader, first).ErrorCode, 0)

	slow := as("slow")
	for range 5 { // it is held back, and not refused
		want(t, "a write over the rate", slow.produce("bank", values("v")).ErrorCode, 0)
	}

	testkit.Must(t, os.WriteFile(file, []byte("root\n"), 0o600))
	s.Reload()
	shop.send(&kmsg.MetadataRequest{})
	shop.wantEnd("a token that is gone")
	want(t, "a token that has stayed", root.fetch("bank", 0, 0).HighWatermark, 5)
}

func TestHandshakeOfVersion0(t *testing.T) {
	t.Parallel()
	p := dial(t, run(t, servertest.Options{Env: []string{"RF_BEARER_TOKENS=root"}}).kafka)
	_, err := kafkawire.Ask[kmsg.Response](p, &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"})
	testkit.Must(t, err)
	_, err = p.Write(framed([]byte("\x00\x00root")))
	testkit.Must(t, err)
	_, err = io.ReadFull(p, make([]byte, 4))
	testkit.Must(t, err)
	want(t, "creation", p.create("t", 1), 0)
}

// A request that comes slowly keeps its share of the budget for uploads, a large one for over an hour.
func TestReadersHoldUpNoWrites(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{
		Env:  []string{"RF_BEARER_TOKENS=root:reader@read"},
		Args: []string{"--upload-bytes=1MiB", "--body-bytes=2MiB", "--segment-bytes=8MiB"},
	})
	as := func(token string) peer {
		p := dial(t, s.kafka)
		want(t, "login", p.logIn(token), 0)
		return p
	}
	root, large := as("root"), strings.Repeat("v", 1<<20)
	want(t, "creation", root.create("t", 1), 0)
	join := kafka.Joining("", "t")
	join.Protocols[0].Metadata = append(join.Protocols[0].Metadata, large[:2*kafka.SmallRequestBytes]...)
	for _, req := range []kmsg.Request{producing("t", values(large)), join} {
		// The beginning comes with another request, whose answer shows that the server has seen it.
		reader := as("reader")
		first := &kmsg.ApiVersionsRequest{}
		request := encode(req)
		_, err := reader.Write(append(encode(first), request[:100]...))
		testkit.Must(t, err)
		receive[*kmsg.ApiVersionsResponse](reader, first)
		testkit.Must(t, root.SetDeadline(time.Now().Add(testkit.HangGuard)))
		want(t, "a large write meanwhile", root.produce("t", values(large)).ErrorCode, 0)
		testkit.Must(t, reader.Close())
	}
}
