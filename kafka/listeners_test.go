package kafka_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

func TestAnonymousToken(t *testing.T) {
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		file := filepath.Join(t.TempDir(), "tokens")
		testkit.Must(t, os.WriteFile(file, []byte("root\nreader@read\nguest-secret@read+write/shop.\n"), 0o600))
		o.Args = append(o.Args, "--bearer-tokens-file", file)
		o.Env = []string{"AYDER_KAFKA_INTERNAL_ANONYMOUS_TOKEN=guest-secret"}
		open := listen(t, &o.Args, "--kafka-internal-listen")
		s := run(t, o)
		refused := func(what string, p peer) {
			p.send(&kmsg.MetadataRequest{})
			p.wantEnd(what)
		}
		refused("no login at the other listener", dial(t, s.kafka))

		guest := dial(t, open)
		root := dial(t, open)
		reader := dial(t, open)
		want(t, "a login there", root.logIn("root"), 0)
		want(t, "it has its own rights", root.create("bank", 1), 0)
		want(t, "a guest names a topic", guest.metadata(true, "shop.a").Topics[0].ErrorCode, 0)
		want(t, "a guest writes", guest.produce("shop.a", values("v")).ErrorCode, 0)
		want(t, "beyond its prefix", guest.produce("bank", values("v")).ErrorCode, topicAuthorizationFailed)
		want(t, "beyond its roles", guest.create("shop.b", 1), topicAuthorizationFailed)
		want(t, "a login with fewer rights", reader.logIn("reader"), 0)
		want(t, "it keeps none of a guest's", reader.produce("shop.a", values("v")).ErrorCode, topicAuthorizationFailed)
		want(t, "a wrong password", dial(t, open).logIn("wrong"), saslAuthenticationFailed)

		testkit.Must(t, os.WriteFile(file, []byte("root\n"), 0o600))
		s.Reload()
		refused("a guest whose token is gone", guest)
		refused("a new guest", dial(t, open))
		want(t, "a login afterwards", dial(t, open).logIn("root"), 0)
		testkit.Eventually(t, "a warning", func() bool { return strings.Contains(s.Log(), "clients must log in") })
		want(t, "the log shows the token", strings.Contains(s.Log(), "guest-secret"), false)
	})
}

// Nothing listens at the advertised addresses, as the nodes see them.
func TestEachListenerHasItsAddresses(t *testing.T) {
	t.Parallel()
	c := servertest.NewCluster(t, 3, servertest.Options{
		Env: []string{
			"AYDER_BEARER_TOKENS=dev", "AYDER_KAFKA_ANONYMOUS_TOKEN=dev", "AYDER_KAFKA_INTERNAL_ANONYMOUS_TOKEN=dev",
		},
		Args: []string{cluster.IgnorePriorities, patient},
	})
	real, advertised := map[string][]string{}, map[string][]string{}
	for i, n := range c.Nodes {
		for _, name := range []string{"kafka", "kafka-internal"} {
			addr := fmt.Sprintf("%s.invalid:%d", name, i+1)
			n.Options.Args = append(n.Options.Args, "--"+name+"-advertise", addr)
			real[name] = append(real[name], listen(t, &n.Options.Args, "--"+name+"-listen"))
			advertised[name] = append(advertised[name], addr)
		}
	}
	c.Start(c.Nodes...)
	for name, addrs := range real {
		for i, addr := range addrs {
			// A follower answers the first itself, and forwards the second to the leader.
			for _, topics := range [][]string{nil, {fmt.Sprint(name, i)}} {
				testkit.Eventually(t, fmt.Sprint(name, " of node ", i, " names its kind"), func() bool {
					var named []string
					p := dial(t, addr)
					defer p.Close()
					for _, b := range p.metadata(false, topics...).Brokers {
						named = append(named, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
					}
					return slices.Equal(named, advertised[name])
				})
			}
			withLeader(c, func(leader *cluster.Node) error {
				found := ask[*kmsg.FindCoordinatorResponse](dial(t, addr), &kmsg.FindCoordinatorRequest{Version: 3})
				return differs("the coordinator", net.JoinHostPort(found.Host, fmt.Sprint(found.Port)),
					advertised[name][slices.Index(c.Nodes, leader)])
			})
		}
	}
}

// counted is a connection that counts its bytes.
type counted struct {
	net.Conn
	read, written int
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.read += n
	return n, err
}

func (c *counted) Write(b []byte) (int, error) {
	c.written += len(b)
	return c.Conn.Write(b)
}

func TestMetrics(t *testing.T) {
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		internal := listen(t, &o.Args, "--kafka-internal-listen")
		s := run(t, o)
		shows := func(lines ...string) {
			t.Helper()
			var r testkit.Response
			if !testkit.Within(testkit.HangGuard, func() bool {
				var err error
				r, err = s.Connect(t).Get("/metrics")
				testkit.Must(t, err)
				return !slices.ContainsFunc(lines, func(l string) bool {
					return !strings.Contains(string(r.Body), "\nayder_kafka_"+l+"\n")
				})
			}) {
				t.Fatalf("want %q in\n%s", lines, r.Body)
			}
		}
		p := dial(t, internal)
		bytes := &counted{Conn: p.Conn}
		p.Conn = bytes
		p.create("t", 1)
		p.create("t", 1)
		unanswered := producing("t", values("v"))
		unanswered.Acks = acksNone
		p.send(unanswered)
		p.produce("t", values(strings.Repeat("v", 200_000)))
		p.produce("missing", values("v"))
		for offset := range int64(4) { // large, large, empty, and out of range
			p.fetch("t", 0, offset)
		}
		shows(`requests_total{code="0",request="CreateTopics"} 1`, `requests_total{code="36",request="CreateTopics"} 1`,
			`requests_total{code="0",request="Produce"} 2`, `requests_total{code="3",request="Produce"} 1`,
			`requests_total{code="0",request="Fetch"} 3`, `requests_total{code="1",request="Fetch"} 1`,
			`request_duration_seconds_count{request="Produce"} 3`,
			`connections{listener="internal"} 1`, `connections{listener="plain"} 0`, "disconnects_total 0",
			fmt.Sprint("received_bytes_total ", bytes.written), fmt.Sprint("sent_bytes_total ", bytes.read))
		cut := encode(producing("t", values("v")))
		_, err := p.Write(framed(cut[4 : len(cut)-9]))
		testkit.Must(t, err)
		p.wantEnd("a malformed Produce")
		testkit.Must(t, p.Close())
		shows(`connections{listener="internal"} 0`, "disconnects_total 1",
			`request_duration_seconds_count{request="Produce"} 3`)
	})
}
