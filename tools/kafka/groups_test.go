package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// writer numbers the records of one group's topics, and gives them to the partitions in turn.
type writer struct {
	t *testing.T
	*kadm.Client
	producer *kgo.Client
	count    atomic.Int64 // of the records that are stored
}

func newWriter(t *testing.T, addrs ...string) *writer {
	producer := connect(t, addrs, eager...)
	return &writer{t: t, Client: kadm.NewClient(producer), producer: producer}
}

func (w *writer) create(partitions int32, topics ...string) {
	created, err := w.CreateTopics(w.t.Context(), partitions, -1, nil, topics...)
	testkit.Must(w.t, err)
	testkit.Must(w.t, created.Error())
}

func (w *writer) written() int { return int(w.count.Load()) }

// write adds a record to each of so many partitions, and returns how many there are in all.
func (w *writer) write(topic string, partitions int) int {
	var records []*kgo.Record
	for p := range partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(p), Value: fmt.Append(nil, w.written()+p)})
	}
	if err := w.producer.ProduceSync(w.t.Context(), records...).FirstErr(); err != nil && w.t.Context().Err() == nil {
		w.t.Error(err)
	}
	return int(w.count.Add(int64(partitions)))
}

// keepWriting writes to the topic t until stop is called.
func (w *writer) keepWriting() (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			w.write("t", partitions)
		}
	})
	w.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// awaitCommits waits until a group has committed all that was written so far.
func (w *writer) awaitCommits(g *group) {
	w.t.Helper()
	want := w.count.Load()
	g.await(g.name+": all is committed", func() bool {
		offsets, _ := w.FetchOffsets(w.t.Context(), g.name)
		sum := int64(0)
		offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
		return sum >= want
	})
}

// awaitStable waits until the server describes a group of the newer protocol. franz-go could have fallen back.
func (w *writer) awaitStable(g *group, members int, assignor string) {
	w.t.Helper()
	g.await(g.name+": it is described as stable", func() bool {
		described, _ := w.DescribeConsumerGroups(w.t.Context(), g.name)
		d := described[g.name]
		return d.State == "Stable" && len(d.Members) == members && d.AssignorName == assignor
	})
}

// groups has a group for each client, all of which a test takes through the same steps.
type groups []*group

func startGroups(t *testing.T, addrs []string) (all groups) {
	for client := range memberDrivers {
		all = append(all, startDriver(t, client, addrs...).group(t, "g"))
	}
	return all
}

func (all groups) each(do func(*group)) {
	for _, g := range all {
		do(g)
	}
}

func (all groups) changes(members ...string) (n int) {
	all.each(func(g *group) { n += g.changesOf(members...) })
	return n
}

// runInProcess starts a cluster whose nodes can be cut off, and returns their addresses for Kafka's clients.
func runInProcess(t *testing.T) (c *servertest.Cluster, addrs []string) {
	c = servertest.NewCluster(t, 3, servertest.Options{Args: []string{cluster.IgnorePriorities}})
	for _, n := range c.Nodes {
		addrs = append(addrs, testkit.MustFreeAddr(t))
		n.Options.Args = append(n.Options.Args, "--kafka-listen", addrs[len(addrs)-1])
	}
	c.Start(c.Nodes...)
	return c, addrs
}

// The leader is lost right after each change of the members. Clients can still reach one that is cut off.
func TestMembersComeAndGoWhileLeadersFail(t *testing.T) {
	t.Parallel()
	c, addrs := runInProcess(t)
	w := newWriter(t, addrs...)
	w.create(partitions, "t")
	all, stop := startGroups(t, addrs), w.keepWriting()
	settle := func(members ...string) {
		all.each(func(g *group) { g.awaitShares(partitions, members...) })
		count := w.written() + 1 // one that the new leader has stored
		all.each(func(g *group) { g.awaitReads(count) })
	}
	kill := func(members ...string) {
		leader := c.Leader()
		c.Crash(leader)
		c.Leader(leader)
		c.Start(leader)
		settle(members...)
	}
	cutOff := func(members ...string) {
		leader := c.Leader()
		c.Isolate(leader)
		c.Leader(leader)
		settle(members...)
		c.Heal()
	}
	join := func(member string, size int) {
		all.each(func(g *group) { g.join(member, incremental, "t") })
		all.each(func(g *group) {
			g.await(g.name+": "+member+" has joined", func() bool {
				described, _ := w.DescribeConsumerGroups(t.Context(), g.name)
				return len(described[g.name].Members) == size
			})
		})
	}
	leave := func(member string) {
		all.each(func(g *group) { g.command("leave", member) })
		all.each(func(g *group) { g.leave(member) })
	}

	join("a", 1)
	settle("a")
	join("b", 2)
	kill("a", "b")
	join("c", 3)
	cutOff("a", "b", "c")

	all.each(func(g *group) { w.awaitStable(g, 3, "uniform") })
	before := all.changes("a", "b", "c")
	kill("a", "b", "c")
	all.each(w.awaitCommits)
	if all.changes("a", "b", "c") != before {
		t.Error("a failover has moved partitions")
	}

	before = all.changes("b", "c")
	leave("a")
	cutOff("b", "c")
	all.each(w.awaitCommits)
	leave("b")
	kill("c")
	// The two that stay get a partition each. Then one gives up its three, and the other gets them.
	if got, want := all.changes("b", "c")-before, (2+3+3)*len(all); got != want {
		t.Errorf("%d partitions were got or given up, want %d", got, want)
	}
	stop()
	all.each(w.awaitCommits)
	all.each(func(g *group) { t.Logf("%s has read %d records again", g.name, g.awaitReads(w.written())) })
}

func TestNewGroupProtocol(t *testing.T) {
	t.Parallel()
	for client := range memberDrivers {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			o, addr := withListener(t, proc.Options{Args: []string{"--kafka-join-delay=0"}})
			s, d := proc.Run(t, o), startDriver(t, client, addr)
			var running sync.WaitGroup // These only wait, so they take no place among the parallel tests.
			for name, test := range map[string]func(*group, *writer, *proc.Server){
				"range": assignsRanges, "pattern": followsAPattern, "static": keepsAStaticMember,
				"mixed": changesOnlyWhenEmpty, "unsupported": showsWhatIsUnsupported,
			} {
				running.Go(func() { t.Run(name, func(t *testing.T) { test(d.group(t, name), newWriter(t, addr), s) }) })
			}
			running.Wait()
		})
	}
}

// wantEachOnce wants no commit to be lost when partitions change hands.
func (g *group) wantEachOnce(count int) {
	g.t.Helper()
	if repeats := g.awaitReads(count); repeats > 0 {
		g.t.Errorf("%d records were read again", repeats)
	}
}

func assignsRanges(g *group, w *writer, _ *proc.Server) {
	w.create(4, "left", "right")
	g.join("a", incremental, "left,right", "group.remote.assignor=range")
	g.awaitReads(w.write("left", 4))
	g.join("b", incremental, "left,right", "group.remote.assignor=range")
	owners := g.awaitShares(8, "a", "b")
	for p := range 4 {
		if owner := owners[fmt.Sprint("left/", p)]; owner != owners[fmt.Sprint("right/", p)] ||
			owner != owners[fmt.Sprint("left/", p^1)] {
			g.t.Errorf("the owners are %v", owners)
		}
	}
	w.awaitStable(g, 2, "range")
	g.wantEachOnce(w.write("left", 4))
}

func followsAPattern(g *group, w *writer, _ *proc.Server) {
	w.create(1, "log.1", "blog.1")
	g.join("a", incremental, `^log\..*`)
	g.awaitReads(w.write("log.1", 1))
	w.create(1, "log.2")
	_, err := w.UpdatePartitions(g.t.Context(), 2, "log.1")
	testkit.Must(g.t, err)
	g.awaitShares(3, "a")
	g.awaitReads(w.write("log.2", 1))
	_, err = w.DeleteTopic(g.t.Context(), "log.2")
	testkit.Must(g.t, err)
	if owners := g.awaitShares(2, "a"); owners["log.1/0"] != "a" || owners["log.1/1"] != "a" {
		g.t.Errorf("the owners are %v", owners)
	}
	w.producer = connect(g.t, []string{g.driver.addrs}, eager...) // one that knows the new partition
	g.wantEachOnce(w.write("log.1", 2))
	w.create(1, "log.3") // the deletion must not have ended the client's updates of metadata
	g.awaitShares(3, "a")
	g.wantEachOnce(w.write("log.3", 1))
}

func keepsAStaticMember(g *group, w *writer, _ *proc.Server) {
	w.create(4, "static")
	g.join("a", incremental, "static", "group.instance.id=one")
	g.join("b", incremental, "static", "group.instance.id=two")
	g.awaitShares(4, "a", "b")
	g.awaitReads(w.write("static", 4))
	before := g.changesOf("b")
	g.leave("a")
	count := w.write("static", 4)
	g.join("twin", incremental, "static", "group.instance.id=two")
	g.awaitError("twin", "instance id")
	g.join("again", incremental, "static", "group.instance.id=one")
	g.awaitShares(4, "again", "b")
	g.wantEachOnce(count)
	if g.changesOf("b") != before {
		g.t.Error("the other member's partitions have changed")
	}
}

func changesOnlyWhenEmpty(g *group, w *writer, s *proc.Server) {
	w.create(2, "mixed")
	for i, protocols := range [][2]string{{classic, incremental}, {incremental, classic}} {
		member, stranger := fmt.Sprint("member", i), fmt.Sprint("stranger", i)
		g.join(member, protocols[0], "mixed")
		g.wantEachOnce(w.write("mixed", 2))
		g.join(stranger, protocols[1], "mixed")
		g.awaitError(stranger, "inconsistent")
		g.leave(stranger)
		g.leave(member)
	}
	g.join("last", classic, "mixed")
	g.wantEachOnce(w.write("mixed", 2))
	if !strings.Contains(s.Log(), g.name) {
		g.t.Error("the server's log does not name the group")
	}
}

func showsWhatIsUnsupported(g *group, w *writer, s *proc.Server) {
	w.create(1, "unsupported")
	kinds := map[string][]string{"share": nil}
	if g.driver.client == "java" {
		kinds["streams"] = []string{"state.dir=" + g.t.TempDir()}
	}
	for kind, settings := range kinds {
		g.join(kind, kind, "unsupported", settings...)
		g.awaitError(kind, "support")
		g.await("the server says why", func() bool { return strings.Contains(s.Log(), "support "+kind+" groups") })
	}
}

// It runs alone, because the tool has time limits of its own, which it misses beside a dozen other JVMs.
func TestToolDescribesAndResetsANewGroup(t *testing.T) {
	tool := java(installed(t, "java4"), "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand")
	_, addr := run(t)
	g, w := startDriver(t, "librdkafka", addr).group(t, "g"), newWriter(t, addr)
	says := func(args, want string) {
		t.Helper()
		argv := slices.Concat(tool, strings.Fields(args), []string{"--bootstrap-server", addr, "--group", g.name})
		if got := output(t, "", argv...); !strings.Contains(strings.Join(strings.Fields(got), " "), want) {
			t.Fatalf("%s:\n%s", args, got)
		}
	}
	w.create(1, "t")
	g.join("a", incremental, "t")
	g.awaitReads(w.write("t", 1))
	w.awaitCommits(g)
	says("--describe", " t 0 1 1 0 ")
	says("--describe --state", "uniform Stable 1")
	g.leave("a")
	says("--reset-offsets --topic t --to-earliest --execute", " t 0 0")
	g.join("b", incremental, "t")
	g.until("the record is read again", func() bool { return g.reads["0"] == 2 })
}

func TestOldReleaseIsUpgradedWithoutARebalance(t *testing.T) {
	older := proc.V08.Binary(t)
	t.Parallel()
	c := &brokers{t: t, addrs: make([]string, 3)}
	c.Fixture = cluster.Prepare(t, 3, proc.Options{Bin: older, Args: []string{cluster.IgnorePriorities}})
	for i, n := range c.Nodes {
		n.Options, c.addrs[i] = withListener(t, n.Options)
	}
	c.Start(c.Nodes...)
	w := newWriter(t, c.addrs...)
	w.create(partitions, "t")
	all, stop := startGroups(t, c.addrs), w.keepWriting()
	owners := map[*group]map[string]string{}
	for _, member := range []string{"a", "b"} {
		all.each(func(g *group) { g.join(member, classic, "t") })
	}
	all.each(func(g *group) { owners[g] = g.awaitShares(partitions, "a", "b") })
	all.each(w.awaitCommits)
	before := all.changes("a", "b")
	for _, n := range c.Nodes {
		c.Lead(n)
		all.each(w.awaitCommits)
		c.Stop(n)
		n.Options.Bin = proc.Binary(t)
		c.Start(n)
		c.Lead(n)
		all.each(w.awaitCommits)
	}
	stop()
	all.each(w.awaitCommits)
	all.each(func(g *group) {
		g.wantEachOnce(w.written())
		if !maps.Equal(owners[g], g.awaitShares(partitions, "a", "b")) || all.changes("a", "b") != before {
			t.Fatal("a group has rebalanced")
		}
	})

	// Now the groups can move to the newer protocol, with the offsets that the older release has stored.
	all.each(func(g *group) {
		g.leave("a")
		g.leave("b")
		g.join("c", incremental, "t")
	})
	count := w.write("t", partitions)
	all.each(func(g *group) {
		g.wantEachOnce(count)
		w.awaitStable(g, 1, "uniform")
	})
}
