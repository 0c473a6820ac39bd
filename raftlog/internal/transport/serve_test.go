package transport

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// TestGarbage: a connection on which a request does not decode ends, is logged once, and nobody else notices.
func TestGarbage(t *testing.T) {
	x := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("x"), Addr: []byte("x:1")}
	asOther := &raft.AppendEntriesRequest{RPCHeader: testHeader, Term: 2}
	beatWithIndex := appendMessage(nil, &raft.AppendEntriesRequest{RPCHeader: x, Term: 2, PrevLogEntry: 1}, 0)
	beatWithIndex[wireCovered] = byte(kindHeartbeat)
	emptyAppend := appendMessage(nil, &raft.AppendEntriesRequest{RPCHeader: x, Term: 2}, 0)
	emptyAppend[wireCovered] = byte(kindAppend)
	cut := appendMessage(nil, &raft.AppendEntriesRequest{RPCHeader: x, Term: 2, Entries: entries(1, 2)}, 0)
	install := encodeInstall(nil, &raft.InstallSnapshotRequest{RPCHeader: x, Size: -1})
	for name, message := range map[string][]byte{
		"noise": bytes.Repeat([]byte("noise"), 100),
		"a wrong crc": append(seal(encodeTimeoutNow(nil, &raft.TimeoutNowRequest{RPCHeader: x}))[:20],
			"xxxxxxxxxxxx"...),
		"a second hello":              seal(encodeHello(nil, &testHello)),
		"an answer":                   seal(encodeAnswer(nil, kindVoted, raft.RPCResponse{})),
		"a chunk out of place":        seal(append(begin(nil, kindChunk), 1)),
		"a heartbeat of another node": seal(appendMessage(nil, asOther, 0)),
		"a vote of another node":      seal(encodeVote(nil, &raft.RequestVoteRequest{RPCHeader: testHeader})),
		"a heartbeat with an index":   seal(beatWithIndex),
		"no entries after all":        seal(emptyAppend),
		"half an entry":               seal(cut[:len(cut)-4]),
		"half a vote":                 seal(begin(nil, kindVote)),
		"half a pre-vote":             seal(begin(nil, kindPreVote)),
		"half a timeout":              seal(begin(nil, kindTimeoutNow)),
		"half a pull":                 seal(begin(nil, kindPull)),
		"a negative offset": seal(appendText(append(begin(nil, kindPull), bytes.Repeat([]byte{0xff}, 8)...),
			"x")),
		"a negative size": seal(install),
	} {
		t.Run(name, func(t *testing.T) {
			onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
				a, b := nodes[0], nodes[1]
				b.SetHeartbeatHandler(agree)
				if _, err := a.appendTo("b", a.beats()); err != nil {
					t.Fatal(err)
				}
				w := b.conversation()
				if _, err := w.conn.Write(message); err != nil {
					t.Fatal(err)
				}
				if k, _, err := w.receive(anyBody); err == nil || isTimeout(err) {
					t.Errorf("kind %d, %v in place of the end", k, err)
				}
				time.Sleep(10 * travel)
				b.wantLines("malformed message")
				if _, err := a.appendTo("b", a.beats()); err != nil {
					t.Errorf("others: %v", err)
				}
				if c := b.connections(); c.inbound != 1 {
					t.Errorf("%+v", c)
				}
			})
		})
	}
}

// A candidate that is not known as a voter may get a vote, but may not depose a leader.
func TestAnUnknownCandidatePassesAsAVoter(t *testing.T) {
	onNet(t, 1, func(t *testing.T, nodes ...*wireNode) {
		w := nodes[0].conversation()
		x := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("x"), Addr: []byte("x")}
		request := encodeVote(nil, &raft.RequestVoteRequest{RPCHeader: x, Term: 4, LeadershipTransfer: true})
		go func() { _ = w.send(request, time.Time{}) }()
		rpc := <-nodes[0].Consumer()
		rpc.Respond(nil, ErrStopped)
		r := rpc.Command.(*raft.RequestVoteRequest)
		if string(r.ID) != "a" || string(r.Addr) != "x" || r.LeadershipTransfer {
			t.Errorf("got %+v", r)
		}
	})
}

// TestRequestsOutliveTheirMessage: raft keeps parts of a request while the next one is being received.
func TestRequestsOutliveTheirMessage(t *testing.T) {
	onNet(t, 1, func(t *testing.T, nodes ...*wireNode) {
		b := nodes[0]
		b.restart(func(o *Options) { o.Voters = func() []raft.ServerID { return []raft.ServerID{"a", "x"} } })
		w := b.conversation()
		x := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("x"), Addr: []byte("x")}
		want := []any{
			&raft.AppendEntriesRequest{RPCHeader: x, Term: 2, PrevLogEntry: 1, PrevLogTerm: 1},
			&raft.AppendEntriesRequest{RPCHeader: x, Term: 3, PrevLogEntry: 2, PrevLogTerm: 1},
			&raft.RequestVoteRequest{RPCHeader: x, Term: 4},
			&raft.AppendEntriesRequest{RPCHeader: x, Term: 5, PrevLogEntry: 3, Entries: entries(4, 2)},
			&raft.RequestPreVoteRequest{RPCHeader: x, Term: 6},
		}
		go func() {
			for _, r := range want {
				var m []byte
				switch r := r.(type) {
				case *raft.AppendEntriesRequest:
					m = appendMessage(nil, r, 0)
				case *raft.RequestVoteRequest:
					m = encodeVote(nil, r)
				case *raft.RequestPreVoteRequest:
					m = encodePreVote(nil, r)
				}
				_ = w.send(m, time.Time{})
			}
		}()
		var got []any
		for range want {
			rpc := <-b.Consumer()
			got = append(got, kept(rpc))
			rpc.Respond(nil, ErrStopped)
			time.Sleep(10 * travel)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v", got)
		}
	})
}

// Entries that come alone are written by their receiver. Those that follow each other closely must not keep it from the
// next.
func TestWhoWritesAFollowersEntries(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		var waits []bool
		b.restart(func(o *Options) {
			o.Write = func(wait bool) {
				waits = append(waits, wait)
				b.disk.holds(uint64(len(waits)))
			}
		})
		b.raft(agree)
		p := a.pipe()
		defer p.Close()
		for _, indexes := range [][]uint64{{1}, {2, 3}, {4}} {
			time.Sleep(10 * travel)
			for _, i := range indexes {
				a.send(p, a.numbered(i))
			}
			for range indexes {
				<-p.Consumer()
			}
		}
		if len(waits) != 4 || !waits[0] || waits[2] || !waits[3] {
			t.Errorf("written by the receiver: %v", waits)
		}
	})
}

// TestSlowRaftHoldsItsConnectionBack, and memory with it: requests wait in the network, not here.
func TestSlowRaftHoldsItsConnectionBack(t *testing.T) {
	onNet(t, 1, func(t *testing.T, nodes ...*wireNode) {
		b := nodes[0]
		w := b.conversation()
		x := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("x"), Addr: []byte("x:1")}
		m := seal(appendMessage(nil, &raft.AppendEntriesRequest{
			RPCHeader: x, Term: 2, Entries: []*raft.Log{{Index: 1, Data: make([]byte, 1<<20)}},
		}, 0))
		written := 0
		ended := later(func() {
			for range 10 {
				n, err := w.conn.Write(m)
				written += n
				if err != nil {
					return
				}
			}
		})
		time.Sleep(testTimeout)
		if ended() || written > 2<<20 {
			t.Errorf("%d bytes were taken", written)
		}
		b.stop()
		if !ended() {
			t.Error("the writer waits for ever")
		}
	})
}

// TestAnswersAreBounded: requests whose answers wait for the disk are taken up to a number.
func TestAnswersAreBounded(t *testing.T) {
	onNet(t, 1, func(t *testing.T, nodes ...*wireNode) {
		b := nodes[0]
		taken := 0
		b.raft(func(rpc raft.RPC) {
			taken++
			agree(rpc)
		})
		w := b.conversation()
		x := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("x"), Addr: []byte("x:1")}
		ask := seal(appendMessage(nil, &raft.AppendEntriesRequest{
			RPCHeader: x, Term: 2, PrevLogEntry: 1, Entries: entries(2, 1),
		}, 0))
		ended := later(func() {
			for {
				if _, err := w.conn.Write(ask); err != nil {
					return
				}
				time.Sleep(time.Microsecond) // virtual time passes only while somebody sleeps
			}
		})
		time.Sleep(testTimeout / 2) // the disk holds nothing: no answer goes out
		synctest.Wait()
		if ended() || taken > answersMax+3 {
			t.Errorf("%d requests were taken", taken)
		}
		_ = w.conn.Close()
		if !ended() {
			t.Error("the peer goes on")
		}
	})
}

// TestRestartedPeer: connections that rested are dead, and no call fails for it.
func TestRestartedPeer(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		slow := func(rpc raft.RPC) {
			time.Sleep(10 * travel)
			agree(rpc)
		}
		b.SetHeartbeatHandler(slow)
		var calls []func() bool
		for range idlePerPeer + 3 {
			calls = append(calls, later(func() {
				if _, err := a.appendTo("b", a.beats()); err != nil {
					t.Error(err)
				}
			}))
		}
		time.Sleep(100 * travel)
		for _, ended := range calls {
			if !ended() {
				t.Fatal("a heartbeat hangs")
			}
		}
		if c := a.connections(); c != (connections{open: idlePerPeer, idle: idlePerPeer}) {
			t.Errorf("the pool: %+v", c)
		}
		b.restart(nil)
		b.SetHeartbeatHandler(agree)
		if _, err := a.appendTo("b", a.beats()); err != nil {
			t.Errorf("the first call after the restart: %v", err)
		}
		if c := a.connections(); c != (connections{open: 1, idle: 1}) {
			t.Errorf("the pool: %+v", c)
		}
	})
}

// TestAddressThatChangedHands: a connection that rested to another node is not used.
func TestAddressThatChangedHands(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		b.SetHeartbeatHandler(agree)
		if _, err := a.appendTo("b", a.beats()); err != nil {
			t.Fatal(err)
		}
		resp := new(raft.AppendEntriesResponse)
		if err := a.AppendEntries("c", "b:1", a.beats(), resp); !errors.Is(err, ErrRefused) || resp.Success {
			t.Errorf("b answered for c: %v", err)
		}
	})
}

// TestDeadlines: an answer that does not come, a peer that does not answer the dial. Heartbeats and votes wait less
// long.
func TestDeadlines(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		calls := map[string]struct {
			call func() error
			most time.Duration
		}{
			"AppendEntries": {func() error { _, err := a.appendTo("b", a.request(1)); return err }, testTimeout},
			"heartbeat":     {func() error { _, err := a.appendTo("b", a.beats()); return err }, shortCallTimeoutMax},
			"vote": {func() error {
				return a.RequestVote("b", "b:1", &raft.RequestVoteRequest{RPCHeader: a.header()},
					new(raft.RequestVoteResponse))
			}, shortCallTimeoutMax + VoteSyncMax},
			"pre-vote": {func() error {
				return a.RequestPreVote("b", "b:1", &raft.RequestPreVoteRequest{RPCHeader: a.header()},
					new(raft.RequestPreVoteResponse))
			}, shortCallTimeoutMax},
			"timeout now": {func() error {
				return a.TimeoutNow("b", "b:1", &raft.TimeoutNowRequest{RPCHeader: a.header()},
					new(raft.TimeoutNowResponse))
			}, shortCallTimeoutMax},
		}
		for _, there := range []func(){func() {}, func() { b.host.PowerOff() }} {
			there()
			for name, c := range calls {
				start := time.Now()
				if err := c.call(); !isTimeout(err) || time.Since(start) != c.most {
					t.Errorf("%s: %v after %v", name, err, time.Since(start))
				}
			}
		}
		if c := a.connections(); c != (connections{}) {
			t.Errorf("left behind: %+v", c)
		}
		a.wantLines()
	})
}

// TestPeerGone is told of a leader's connections alone, once each, and not when this node closes.
func TestPeerGone(t *testing.T) {
	onNet(t, 3, func(t *testing.T, nodes ...*wireNode) {
		a := nodes[0]
		b := nodes[1]
		c := nodes[2]
		b.disk.holds(100)
		b.raft(func(rpc raft.RPC) {
			if _, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
				agree(rpc)
				return
			}
			rpc.Respond(&raft.RequestVoteResponse{Term: 2}, nil)
		})
		vote := func(n *wireNode) {
			t.Helper()
			if err := n.RequestVote("b", "b:1", &raft.RequestVoteRequest{RPCHeader: n.header()},
				new(raft.RequestVoteResponse)); err != nil {
				t.Fatal(err)
			}
		}
		vote(a)
		vote(c)
		if _, err := a.appendTo("b", a.request(1)); err != nil {
			t.Fatal(err)
		}
		p := a.pipe()
		a.send(p, a.request(1))
		if err := (<-p.Consumer()).Error(); err != nil {
			t.Fatal(err)
		}
		if _, err := a.appendTo("b", a.beats()); err != nil {
			t.Fatal(err)
		}
		c.host.Kill()
		time.Sleep(10 * travel)
		if len(b.gone) != 0 {
			t.Errorf("told of %s, who sent no AppendEntries", <-b.gone)
		}
		a.host.Kill()
		time.Sleep(10 * travel)
		if len(b.gone) != 2 || <-b.gone != "a" || <-b.gone != "a" {
			t.Errorf("told %d times", 2-len(b.gone))
		}
		a.stop()
		a.boot(nil)
		if _, err := a.appendTo("b", a.request(1)); err != nil {
			t.Fatal(err)
		}
		b.stop()
		if len(b.gone) != 0 {
			t.Error("told of the end of this node")
		}
	})
}

// TestPeerGoneMayTakeLong: it may dial, and wait for the node's end.
func TestPeerGoneMayTakeLong(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		b.restart(func(o *Options) {
			o.OnPeerGone = func(raft.ServerID, bool) { b.InjectTimeoutNow() }
		})
		b.SetHeartbeatHandler(agree)
		if _, err := a.appendTo("b", a.beats()); err != nil {
			t.Fatal(err)
		}
		a.host.Kill()
		time.Sleep(time.Minute)
		if c := b.connections(); c.inbound != 0 {
			t.Errorf("the dead connection is kept meanwhile: %+v", c)
		}
	})
}

// TestTooManyConnections are not accepted; when some end, others are.
func TestTooManyConnections(t *testing.T) {
	onNet(t, 1, func(t *testing.T, nodes ...*wireNode) {
		b := nodes[0]
		x := b.network.Boot("x")
		dial := func() net.Conn {
			conn, err := x.Dial(t.Context(), b.id+":1")
			if err != nil {
				t.Fatal(err)
			}
			return conn
		}
		var conns []net.Conn
		for range inboundMax {
			conns = append(conns, dial())
		}
		synctest.Wait()
		if _, err := dial().Read(make([]byte, 1)); err == nil || isTimeout(err) {
			t.Errorf("one too many: %v", err)
		}
		synctest.Wait()
		b.wantLines("256 connections are open")
		for _, conn := range conns {
			_ = conn.Close()
		}
		time.Sleep(10 * travel)
		if c := b.connections(); c.inbound != 0 {
			t.Errorf("%+v", c)
		}
		b.conversation()
	})
}

// failingListener fails a number of times, then waits for its end.
type failingListener struct {
	net.Listener
	fails int
}

func (l *failingListener) Accept() (net.Conn, error) {
	if l.fails == 0 {
		return l.Listener.Accept()
	}
	l.fails--
	return nil, errors.New("too many open files")
}

// TestAcceptThatFails is tried again, less and less often.
func TestAcceptThatFails(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		b.restart(func(o *Options) { o.Listener = &failingListener{o.Listener, 4} })
		b.SetHeartbeatHandler(agree)
		start := time.Now()
		if _, err := a.appendTo("b", a.beats()); err != nil {
			t.Error(err)
		}
		if took, want := time.Since(start), 15*acceptRetryMin; took < want {
			t.Errorf("%v, the pauses alone take %v", took, want)
		}
		b.wantLines("too many open files", "too many open files", "too many open files", "too many open files")
		b.restart(func(o *Options) { o.Listener = &failingListener{o.Listener, 1 << 30} })
		time.Sleep(time.Second) // and Close ends it
	})
}

// TestManyPeers: the book does not grow with every name that was ever heard.
func TestManyPeers(t *testing.T) {
	b := peerTable{epoch: time.Now()}
	var connected outbound
	b.connected(Hello{NodeID: "connected"})
	for i := range 10 * PeersKept {
		var c outbound
		b.disconnected(b.connected(Hello{NodeID: strings.Repeat("x", i+1)}), &c.gone)
	}
	if len(b.peers) != PeersKept || b.peers["connected"] == nil {
		t.Errorf("%d peers, connected one kept: %v", len(b.peers), b.peers["connected"] != nil)
	}
	b.disconnected(b.peers["connected"], &connected.gone)
	b.disconnected(b.peers["connected"], &connected.gone)
	if n := b.peers["connected"].open; n != 0 {
		t.Errorf("%d connections after its end", n)
	}
}

func TestRefusalsAreLoggedOncePerHostAndReason(t *testing.T) {
	n := &wireNode{t: t, lines: new(logLines)}
	tr := &Transport{o: Options{Logger: slog.New(n.lines)}}
	for _, addr := range []string{"h:1", "h:2", "i:1"} {
		for _, err := range []error{errors.New("foreign"), io.EOF, net.ErrClosed, io.ErrUnexpectedEOF} {
			tr.noteRefusal(addr, err)
		}
	}
	tr.noteRefusal("h:1", errors.New("expired"))
	n.wantLines("peer=h:1 reason=foreign", "peer=h:1 reason=expired", "peer=i:1 reason=foreign")
}

// TestGivenUpRequestsDoNotGather at a node whose raft waits for its disk: a leader sends them again on new connections.
func TestGivenUpRequestsDoNotGather(t *testing.T) {
	onNet(t, 2, func(t *testing.T, nodes ...*wireNode) {
		a, b := nodes[0], nodes[1]
		a.restart(func(o *Options) {
			o.Member = func(raft.ServerID, raft.ServerAddress) bool { return true }
		})
		ended := later(func() { _, _ = a.appendTo("b", a.request(1)) })
		time.Sleep(time.Minute)
		if c := b.connections(); ended() || c.inbound > 4 {
			t.Errorf("%+v", c)
		}
	})
}
