package kafka

import (
	"net"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// grownBy returns a function that fails if the server's memory has grown by more than so many MiB since.
func grownBy(t *testing.T, s server) func(what string, most int64) {
	usage := func() int64 {
		u, err := proc.UsageOf(s.Pid())
		must(t, err)
		return u.RSS >> 20
	}
	before := usage()
	return func(what string, most int64) {
		t.Helper()
		grown := usage() - before
		t.Logf("%s: %d MiB more", what, grown)
		if grown > most && !strings.Contains(os.Getenv("AYDER_BUILD_FLAGS"), "-race") {
			t.Errorf("%s: the limit is %d MiB", what, most)
		}
	}
}

func needFiles(t *testing.T, n uint64) {
	if have, err := proc.RaiseFiles(n); err != nil || have < n {
		t.Skipf("%d open files are allowed, not %d: %v", have, n, err)
	}
}

func TestSilentConnections(t *testing.T) {
	count := testkit.BriefOrLong(1000, 10_000)
	needFiles(t, uint64(count)+1000)
	s := run(t, proc.Options{Args: []string{"--head-timeout", "3s"}})
	check := grownBy(t, s)
	var peers []peer
	for range count {
		peers = append(peers, dial(t, s.kafka))
	}
	want(t, "creation meanwhile", dial(t, s.kafka).create("t", 1), 0)
	check("silent connections", 32)
	for _, p := range peers {
		p.wantEnd("silence")
	}
}

func TestThousandLongPolls(t *testing.T) {
	count := 1000
	if testing.Short() {
		count = 50
	}
	needFiles(t, 2000)
	s := run(t, proc.Options{})
	writer := dial(t, s.kafka)
	want(t, "creation", writer.create("t", 1), 0)
	check, req := grownBy(t, s), fetching("t", 0, 0, 60_000)
	var peers []peer
	for range count {
		p := dial(t, s.kafka)
		must(t, p.Conn.(*net.TCPConn).SetReadBuffer(16<<10))
		p.send(req)
		peers = append(peers, p)
	}
	s.awaitWaiting(t, count)
	check("fetches that wait", 16)

	// All wake up, get a megabyte each, and are slow to read it.
	writer.produce("t", values(strings.Split(strings.Repeat(strings.Repeat("v", 999)+" ", 1000), " ")...))
	s.awaitWaiting(t, 0)
	check("answers that nobody reads", 4*unreadBytesMax>>20)
	got := receive[*kmsg.FetchResponse](peers[count-1], req).Topics[0].Partitions[0]
	want(t, "the last one has records", len(recordsOf(t, got.RecordBatches)) > 0, true)
}
