package kafka_test

import (
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// grownBy returns a function that fails if the server's memory has grown by more than most MiB since.
func grownBy(t *testing.T, s *proc.Server) func(what string, most int64) {
	usage := func() int64 {
		u, err := proc.UsageOf(s.Pid())
		testkit.Must(t, err)
		return u.RSS >> 20
	}
	before := usage()
	return func(what string, most int64) {
		t.Helper()
		grown := usage() - before
		t.Logf("%s: %d MiB more", what, grown)
		if grown > most {
			t.Errorf("%s: the limit is %d MiB", what, most)
		}
	}
}

// runProcess starts a server whose memory can be measured, and returns its address for Kafka's clients.
func runProcess(t *testing.T, args ...string) (*proc.Server, string) {
	testkit.Slow(t)
	if testing.Short() {
		t.Skip("the race detector's memory would be measured")
	}
	files := testkit.BriefOrLong[uint64](4000, 14_000) // both tests run at once
	if have, err := proc.RaiseFiles(files); err != nil || have < files {
		t.Skipf("%d open files are allowed, not %d: %v", have, files, err)
	}
	addr := listen(t, &args, "--kafka-listen")
	return proc.Run(t, proc.Options{Args: args}), addr
}

func TestSilentConnections(t *testing.T) {
	t.Parallel()
	count := testkit.BriefOrLong(1000, 10_000)
	s, addr := runProcess(t, "--head-timeout", "3s")
	check := grownBy(t, s)
	var peers []peer
	for range count {
		peers = append(peers, dial(t, addr))
	}
	want(t, "creation meanwhile", dial(t, addr).create("t", 1), 0)
	check("silent connections", 32)
	for _, p := range peers {
		p.wantEnd("silence")
	}
}

func TestThousandLongPolls(t *testing.T) {
	t.Parallel()
	const count = 1000
	s, addr := runProcess(t, "--body-bytes", "2MiB", "--segment-bytes", "8MiB", "--memory-limit", "256MiB")
	writer := dial(t, addr)
	want(t, "creation", writer.create("t", 1), 0)
	check, req := grownBy(t, s), fetching("t", 0, 0, 60_000)
	var peers []peer
	for range count {
		p := dial(t, addr)
		testkit.Must(t, p.Conn.(*net.TCPConn).SetReadBuffer(16<<10))
		p.send(req)
		peers = append(peers, p)
	}
	awaitWaiting(t, s.Addr, count)
	check("fetches that wait", 16)

	// All wake up, get a megabyte each, and are slow to read it.
	writer.produce("t", values(strings.Split(strings.Repeat(strings.Repeat("v", 999)+" ", 1000), " ")...))
	awaitWaiting(t, s.Addr, 0)
	check("answers that nobody reads", 128)
	got := receive[*kmsg.FetchResponse](peers[count-1], req).Topics[0].Partitions[0]
	want(t, "the last one has records", len(recordsOf(t, got.RecordBatches)) > 0, true)
}
