package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/broker/brokertest"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/congestion"
	"ayder/internal/metrics"
	"ayder/internal/warn"
	"ayder/netpoll"
	"ayder/raftlog"
	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

// unaware is the cluster of a leader that never learns that it was replaced.
type unaware struct {
	broker.Cluster
	replaced, leaderless atomic.Bool
	log                  *brokertest.Log
	server               *Server
}

func (*unaware) Leading() bool                     { return true }
func (c *unaware) Leased() bool                    { return !c.replaced.Load() }
func (*unaware) ReadBarrier(context.Context) error { return broker.ErrNotLeader }

func (c *unaware) Status() *raftlog.Status {
	self := raftlog.MemberStatus{Peer: raftlog.Peer{ID: "n1"}, Voter: true, Connected: true}
	st := &raftlog.Status{
		NodeID: "n1", Leader: "n1", Term: 1, CaughtUp: true, FreshQuorum: true, Members: []raftlog.MemberStatus{self},
	}
	if c.leaderless.Load() {
		st.Leader = ""
	}
	return st
}

// alone is a Server that runs its broker without the other front end.
type alone struct{ *Server }

func (s alone) Start(n *netpoll.Loop) {
	n.Context = s.broker.Start(n, s.loops[0], metrics.NewCounters(1))
	s.Server.Start(n)
}

func (s alone) BeforeWait(n *netpoll.Loop) {
	s.Server.BeforeWait(n)
	n.Context.(*broker.Loop).EndTurn()
}

func (s alone) Stop(*netpoll.Loop) { s.broker.Stop() }

func serveUnaware(t *testing.T, election time.Duration) (*unaware, net.Conn) {
	log := new(brokertest.Log)
	cluster := &unaware{log: log}
	logger := slog.New(slog.DiscardHandler)
	b := broker.New(broker.Options{
		Engine: engine.New(engine.Config{Shards: 1}), Cluster: cluster, Logger: logger,
		OpenLog:       func(l *netpoll.Loop, _ func()) (broker.Log, error) { return log.Writer(l), nil },
		NewReader:     func() broker.Reader { return log },
		FrameBytesMax: 1 << 20, Window: congestion.New(2, 2), CommitTimeoutNs: int64(testkit.HangGuard),
		AutoCreate: true, DefaultPartitions: 1, QueryWorkers: 1,
	})
	cluster.server = NewServer(b, Options{
		RefusedWrites: new(warn.Topics),
		Plain:         Listener{Advertise: "127.0.0.1:1"}, TrustLoopback: true, BatchBytesMax: 1 << 16,
		HeadTimeout: testkit.HangGuard, Logger: logger, Election: election, Tokens: new(auth.Holder),
	})
	server, err := netpoll.Listen(netpoll.Options{Addr: "127.0.0.1:0", Backend: "auto", Loops: 1, Logger: logger},
		alone{cluster.server})
	testkit.Must(t, err)
	served := make(chan error, 1)
	go func() { served <- server.Serve() }()
	t.Cleanup(func() { testkit.Must(t, errors.Join(server.Shutdown(context.Background()), <-served)) })
	b.BeginTerm()
	conn, err := net.Dial("tcp", server.Addr().String())
	testkit.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	testkit.Must(t, conn.SetDeadline(time.Now().Add(testkit.HangGuard)))
	return cluster, conn
}

// fill makes a request that changes nothing, about two of everything: topics and groups named t and u.
func fill(v reflect.Value, field, name string) {
	const unset = `Assignment|Configs|Filter|Forgotten|^Transaction|InstanceID|^UnknownTags`
	switch value, has := map[string]any{
		"ValidateOnly": true, "Acks": int16(acksAll), "NumPartitions": int32(1), "ReplicationFactor": int16(1),
		"ResourceType": kmsg.ConfigResourceTypeTopic, "Count": int32(2),
		"Records": kafkawire.EncodeBatch(kmsg.RecordBatch{ProducerID: 1}, kmsg.Record{Value: []byte("v")}),
	}[field]; {
	case has:
		v.Set(reflect.ValueOf(value))
	case regexp.MustCompile(unset).MatchString(field):
	case v.Kind() == reflect.String:
		v.SetString(name)
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), field, name)
	case v.Kind() == reflect.Slice && field == "Partitions":
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), "", name)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fill(v.Index(0), "", "t")
		fill(v.Index(1), "", "u")
	case v.Kind() == reflect.Struct:
		if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
			d.Default()
		}
		for i := range v.NumField() {
			fill(v.Field(i), v.Type().Field(i).Name, name)
		}
	}
}

// Whatever needs the leader is refused by one that cannot prove that it still is, in every part of the request.
func TestADeposedLeaderAnswersNothing(t *testing.T) {
	t.Parallel()
	cluster, conn := serveUnaware(t, 0)
	ask := func(a api) string {
		req := a.key.Request()
		fill(reflect.ValueOf(req).Elem(), "", "t")
		req.SetVersion(a.max)
		_, err := conn.Write(kafkawire.Encode(req))
		testkit.Must(t, err)
		resp, err := kafkawire.Receive[kmsg.Response](conn, req)
		testkit.Must(t, err)
		text, err := json.Marshal(resp)
		testkit.Must(t, err)
		return string(text)
	}
	ask(api{key: kmsg.Metadata, max: 3}) // creates the topics
	ask(apis[0])                         // so that the next Produce is a repeat
	cluster.replaced.Store(true)
	elsewhere := regexp.MustCompile(fmt.Sprintf(":(%d|%d|%d)$", notLeaderOrFollower, notCoordinator, notController))
	for _, a := range apis {
		needsLeader := a.key == kmsg.Produce || a.access >= broker.Coordinated
		if !needsLeader || a.key == kmsg.Metadata || a.key == kmsg.ListGroups { // which a follower answers too
			continue
		}
		if a.key == kmsg.OffsetFetch {
			a.max = 7 // later versions leave the error of the whole unused
		}
		codes := regexp.MustCompile(`"ErrorCode":\d+`).FindAllString(ask(a), -1)
		if codes = slices.Compact(codes); len(codes) != 1 || !elsewhere.MatchString(codes[0]) {
			t.Errorf("%s: %v", a.key.Name(), codes)
		}
	}
}
