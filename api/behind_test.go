package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"ayder/api/wire"
	"ayder/raftlog"
)

// fallBehind gives the node an age, and has its loops look at that.
func (f *clusterFixture) fallBehind(leader string, age time.Duration) {
	f.cluster.set(func(c *fakeCluster) { c.status.Leader, c.age = leader, age })
	f.broker.AdvanceTimers(behindAfterMin)
}

func TestANodeThatIsBehindTellsThoseWhoWait(t *testing.T) {
	for _, deposed := range []bool{false, true} {
		eachWay(t, func(t *testing.T, backend string, loops int) {
			f := newClusterFixture(t, backend, func(o *settings) { o.Loops = loops })
			other := newOtherNode(1)
			f.foreign(other.create(t, "t", 2))
			if deposed {
				f.lead()
			}
			_, feed := f.call("GET", "/feed/t", "")
			var streams []*live
			for _, path := range []string{"/broker/consume/t/g/1", "/broker/consume/t/g"} {
				streams = append(streams, f.follow(path, wire.EventsType), f.follow(path, wire.LinesType))
			}
			streams = append(streams, f.follow("/kv/n?watch=1", wire.EventsType))
			events := f.follow(fmt.Sprintf("/feed/t?token=%s&partition=1&cursor=_last&stream=y", feed["token"]), "*/*")
			library := f.follow("/kv/n?watch=1", wire.EventsType, "Ayder-Compat", "off")
			patient := f.follow("/broker/consume/t/g/0?max_age_ms=1h", wire.LinesType)
			polls := map[string]string{
				"/broker/consume/t/g/1?wait_ms=30000":               "503 no_leader",
				"/broker/consume/t/g?wait_ms=30000":                 "503 no_leader",
				"/broker/consume/t/g/1?wait_ms=30000&offset=latest": `200 "next_offset":0`, // to tell its position
			}
			var answers []func()
			for path, want := range polls {
				c, r := f.dial()
				fmt.Fprint(c, get(path))
				answers = append(answers, func() { expect(t, r, want) })
			}
			f.awaitWaiting(len(polls))
			if deposed {
				f.depose("")
			}

			f.fallBehind("", time.Minute)
			for _, s := range streams {
				s.ended("no_leader")
			}
			for line := ""; !strings.Contains(line, "no_leader"); { // after its cursor
				e, err := events.next()
				if err != nil {
					t.Fatal(err)
				}
				line = e.data
			}
			library.ended("")
			for _, answer := range answers {
				answer()
			}
			for path := range polls {
				f.refuses(503, "no_leader", "GET", path, "")
			}
			f.foreign(other.produce(t, "t", "v", ""))
			patient.message(0)
			f.fallBehind("", 2*time.Hour)
			patient.ended("no_leader")
		})
	}
}

func TestANodeThatIsBehindOpensNoStream(t *testing.T) {
	f := newClusterFixture(t, "auto")
	f.foreign(newOtherNode(1).create(t, "t", 1))
	f.fallBehind("", time.Minute)
	for _, path := range []string{"/broker/consume/t/g/0", "/kv/n?watch=1"} {
		f.follow(path, wire.EventsType).ended("no_leader") // an EventSource gives up after any other status
		f.follow(path, wire.EventsType, "Last-Event-ID", "0").ended("no_leader")
		s := f.tryFollow(path, wire.EventsType, "Last-Event-ID", "0", "Ayder-Compat", "off")
		if s.resp.StatusCode != 503 {
			t.Errorf("a library's %s: %s", path, s.resp.Status)
		}
	}
	if s := f.tryFollow("/broker/consume/t/g/0", wire.LinesType); s.resp.StatusCode != 503 {
		t.Error(s.resp.Status)
	}
}

func TestAFollowerThatIsFarBehindSendsReadersToItsLeader(t *testing.T) {
	f := newForwarder(t, "auto", scriptedLeader(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "from the leader")
	}))
	f.foreign(newOtherNode(1).create(t, "t", 1))
	c, r := f.dial()
	fmt.Fprint(c, get("/broker/consume/t/g/0?wait_ms=30000"))
	s := f.follow("/broker/consume/t/g/0", wire.LinesType)
	f.awaitWaiting(1)
	f.fallBehind("n2", time.Minute)
	expect(t, r, "200 from the leader")
	s.ended("no_leader")
	s = f.follow("/broker/consume/t/g/0", wire.LinesType)
	if e, _ := s.next(); e.data != "from the leader" || s.resp.Header.Get("Ayder-Age-Ms") != "" {
		t.Error(e, s.resp.Header)
	}
}

func TestPlainReadsSayTheirAge(t *testing.T) {
	f := newClusterFixture(t, "auto")
	f.foreign(newOtherNode(1).create(t, "t", 1))
	want := func(path string, status int, age string) {
		t.Helper()
		if got, text, h := f.rawNoFollow("GET", path, ""); got != status || h.Get("Ayder-Age-Ms") != age {
			t.Errorf("%s: %d with the age %q, want %d with %q: %s", path, got, h.Get("Ayder-Age-Ms"), status, age, text)
		}
	}
	reads := map[string]int{"/broker/consume/t/g/0": 200, "/broker/topics/t": 200, "/feed/t": 200, "/kv/n/k": 404}
	for path, status := range reads {
		f.fallBehind("n2", 0)
		want(path, status, "0")
		f.fallBehind("n2", time.Minute)
		want(path+"?max_age_ms=60000", status, "60000")
		want(path+"?max_age_ms=59999", 307, "")
		f.fallBehind("", time.Minute)
		want(path, status, "60000")
		want(path+"?max_age_ms=59999", 503, "")
	}
	for age, text := range map[time.Duration]string{
		1500 * time.Microsecond: "2", 32766 * time.Millisecond: "32766", 32767 * time.Millisecond: "33000",
		9 * time.Hour: "32400000", 10 * time.Hour: "unknown",
	} {
		f.fallBehind("", age)
		want("/kv/n/k", 404, text)
	}
	f.cluster.set(func(c *fakeCluster) { c.age, c.ageless = 0, true })
	want("/kv/n/k", 404, "unknown")
	want("/kv/n/k?max_age_ms=1h", 503, "")
	f.cluster.set(func(c *fakeCluster) { c.ageless = false })
	f.lead()
	want("/kv/n/k?max_age_ms=0", 404, "")
}

// It has some of the log from before its restart, and in that the members from before it was added.
func TestAHalfFilledNodeDeniesNothing(t *testing.T) {
	cluster := &fakeCluster{status: raftlog.Status{
		NodeID: "n1", Role: raftlog.RoleLearner, Filling: true,
		Members: []raftlog.MemberStatus{{Peer: raftlog.Peer{ID: "n2"}, Voter: true}},
	}}
	f := newFixture(t, "auto", func(o *settings) { o.Cluster, o.Recovered = cluster, 20 })
	f.refuses(503, "no_leader", "GET", "/broker/topics/t", "")
	cluster.set(func(c *fakeCluster) { c.status.Leader, c.status.LeaderHTTP = "n2", leaderAddr })
	f.refuses(503, "starting", "GET", "/broker/topics/t", "")
	f.follow("/broker/consume/t/g/0", wire.EventsType, "Last-Event-ID", "0").ended("") // so it reconnects
	cluster.set(func(c *fakeCluster) { c.status.Filling, c.status.CaughtUp = false, true })
	f.refuses(404, "unknown_topic", "GET", "/broker/topics/t", "")
}
