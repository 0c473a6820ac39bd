package tier_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"ayder/backup"
	"ayder/backup/objstore"
	"ayder/engine"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/tier"
)

// startCluster starts three nodes that share a bucket. The first one leads.
func startCluster(t *testing.T, env ...string) (*servertest.Cluster, *node) {
	t.Parallel()
	b := newBucket()
	args := []string{"--tier-to=" + servertest.TierDir, cluster.IgnorePriorities}
	c := servertest.NewCluster(t, 3, servertest.Options{Args: args, Env: env})
	s := c.Machine(c.Nodes[0])
	s.SetTierStore(func() objstore.Store { return b })
	c.Start(c.Nodes...)
	c.Lead(c.Nodes[0])
	n := &node{s, t, b, s.Connect(t)}
	return c, n
}

func TestEvictionWaitsForAMajorityWhateverTheWriteConcern(t *testing.T) {
	c, n := startCluster(t, "AYDER_HA_WRITE_CONCERN=3")
	n.create("t", 1)
	n.produce("t", 0, 10)
	n.limit("t", engine.TierSettings{LocalMs: uint64(time.Hour.Milliseconds())})
	c.Stop(c.Nodes[2])
	c.Pass(2 * time.Hour)
	n.awaitLocalOffset(10)
	if stats := n.Tiers().Stats(); stats.Failures > 0 {
		t.Errorf("%+v:\n%s", stats, n.Log())
	}
}

func TestAMemberWithAnotherStoreSaysSoAlthoughNothingIsEvicted(t *testing.T) {
	c, n := startCluster(t)
	n.evicted(1)
	odd := c.Nodes[2]
	c.Stop(odd)
	n.SetTierStore(func() objstore.Store { return newBucket() })
	c.Start(odd)
	testkit.Eventually(t, "it reports a problem", func() bool {
		c.Pass(time.Hour) // the problem may be one step old when it is seen
		return strings.Contains(c.Machine(odd).Tiers().StoreProblem(), "its --tier-to has no t/")
	})
	c.Pass(3 * time.Hour)
	if c.Machine(odd).Tiers().StoreProblem() == "" {
		t.Error("the problem has ended before the next listing")
	}
	if problem := c.Machine(c.Nodes[1]).Tiers().StoreProblem(); problem != "" {
		t.Error(problem)
	}
}

func TestOnlyAMajoritysStoreBecomesTheOnlyCopy(t *testing.T) {
	t.Parallel()
	c := servertest.NewCluster(t, 3, servertest.Options{Args: []string{"--tier-to=" + servertest.TierDir}})
	buckets := map[*servertest.Server]*bucket{}
	for _, member := range c.Nodes {
		own := newBucket()
		buckets[c.Machine(member)] = own
		c.Machine(member).SetTierStore(func() objstore.Store { return own })
		testkit.Must(t, c.Launch(member))
	}
	testkit.Must(t, c.AwaitReady(t.Context(), c.Nodes...))
	leader, err := c.AwaitLeader(t.Context())
	testkit.Must(t, err)
	s, others := c.Machine(leader), c.Others(leader)
	n := (&node{Server: s, t: t, bucket: buckets[s], client: s.Connect(t)}).withFiles(2)
	n.limit("t", evictAll)
	if st := n.awaitHeld(others[0].ID + ": its --tier-to has no t/"); st.Evicted {
		t.Fatalf("%+v", st)
	}

	shares, alone := c.Machine(others[0]), c.Machine(others[1])
	for i, name := range n.files("t") { // having one file says nothing of the next
		buckets[shares].set(name, n.bucket.snapshot()[name])
		c.Pass(time.Minute)
		n.awaitLocalOffset(10 * uint64(i+1))
	}
	if problem := shares.Tiers().StoreProblem(); problem != "" {
		t.Error(problem)
	}
	if problem := alone.Tiers().StoreProblem(); !strings.Contains(problem, "--tier-to") {
		t.Errorf("the problem is %q", problem)
	}
}

// Only the founder has restored.to, and its disk has no room for the epoch of its first term.
func TestAClusterThatIsFoundedOnABackupIsPausedWhoeverLeads(t *testing.T) {
	testkit.Slow(t)
	original := start(t, "--backup-to="+servertest.BackupDir).withFiles(2)
	testkit.Must(t, original.Stop())
	args := []string{"--tier-to=" + servertest.TierDir, cluster.IgnorePriorities}
	c := servertest.NewCluster(t, 3, servertest.Options{Args: args})
	founder, other := c.Machine(c.Nodes[0]), c.Machine(c.Nodes[1])
	founder.SetTierStore(func() objstore.Store { return original.bucket })
	founder.SetDisk(restoredFrom(original, backup.Target{}).Disk())
	founder.Disk().SetSpace(1 << 20)
	c.Start(c.Nodes...)
	c.Lead(c.Nodes[1])
	n := &node{other, t, original.bucket, other.Connect(t)}
	n.produce("t", 0, 10)
	if st := n.status("t"); st.State != tier.StatePaused {
		t.Fatalf("%+v", st)
	}
	n.resume("t")
	n.awaitHolds("t", span(0, 30))

	c.Stop(c.Nodes[0])
	founder.Disk().SetSpace(1 << 30)
	c.Start(c.Nodes[0])
	c.Lead(c.Nodes[0])
	n = &node{founder, t, original.bucket, founder.Connect(t)}
	n.produce("t", 0, 10)
	n.awaitHolds("t", span(0, 40))
}

// The log's time never goes back, and retention counts by it. Before a cluster exists, nobody corrects a wrong clock.
func TestAFoundersWrongClockDoesNotAgeTheRestoredMessages(t *testing.T) {
	original := start(t, "--backup-to="+servertest.BackupDir).withFiles(2)
	testkit.Must(t, original.Stop())
	c := servertest.NewCluster(t, 3, servertest.Options{Args: []string{cluster.IgnorePriorities}})
	founder, other := c.Machine(c.Nodes[0]), c.Machine(c.Nodes[1])
	founder.SetDisk(restoredFrom(original, backup.Target{}).Disk())
	founder.SkewClock(365 * 24 * time.Hour)
	c.Start(c.Nodes...)
	c.Lead(c.Nodes[1])
	other.Connect(t).MustProduce(t, "t", 0, []byte("x"))
	if lead := time.UnixMilli(int64(other.Broker().NowMs())).Sub(original.Now()); lead > time.Hour {
		t.Errorf("the log's time is %v ahead of the original's clock", lead)
	}
}

func TestTopicsThatAreEvictedTogetherDoNotHoldEachOtherUp(t *testing.T) {
	c, n := startCluster(t)
	topics := []string{"a", "b", "c", "d"}
	for _, topic := range topics {
		n.create(topic, 1)
		n.produce(topic, 0, 10)
		n.limit(topic, engine.TierSettings{UploadMs: 1, LocalMs: uint64(time.Hour.Milliseconds())})
		n.awaitUploaded(topic)
	}
	n.bucket.intercept(func(_ context.Context, _, _ string, do func() error) error {
		time.Sleep(20 * time.Millisecond) // so that the questions would overlap
		return do()
	})
	c.Pass(2 * time.Hour)
	for _, topic := range topics {
		n.await(topic, "it is evicted", func(st tier.Status) bool { return st.Evicted })
	}
	if strings.Contains(n.Log(), "eviction is held up") {
		t.Error(n.Log())
	}
}

// Nobody asks a leader, so no answer of its own would end the report.
func TestAMemberThatLeadsWithTheRightStoreEndsItsReport(t *testing.T) {
	c, n := startCluster(t)
	n.evicted(1)
	s := c.Machine(c.Nodes[1])
	testkit.Eventually(t, "it reports a problem", func() bool {
		return s.Tiers().CanRead(t.Context(), "t/absent.parquet") != nil && s.Tiers().StoreProblem() != ""
	})
	c.Lead(c.Nodes[1])
	(&node{s, t, n.bucket, s.Connect(t)}).mustGoOn(10)
	if problem := s.Tiers().StoreProblem(); problem != "" {
		t.Error(problem)
	}
}

func TestAFailoverDoesNotWaitForTheStoreButACopyOfTheClusterDoes(t *testing.T) {
	testkit.Slow(t)
	c, n := startCluster(t)
	s := c.Machine(c.Nodes[1])
	testkit.Eventually(t, "both have seen who leads", func() bool {
		return len(s.Broker().Status().LeaderChanges) > 0 && len(n.Broker().Status().LeaderChanges) > 0
	})
	n.evicted(1)
	c.Lead(c.Nodes[1])
	n = &node{s, t, n.bucket, s.Connect(t)}
	n.mustGoOn(10)
	if puts := n.bucket.count("put claim"); puts != 2 {
		t.Errorf("%d claims, so one was a request", puts)
	}

	for _, member := range c.Nodes { // so that no process has seen the last leader
		c.Crash(member)
	}
	c.Start(c.Nodes[0], c.Nodes[2])
	s = c.Machine(c.Leader())
	(&node{s, t, n.bucket, s.Connect(t)}).mustGoOn(20)
	if puts := n.bucket.count("put claim"); puts < 4 {
		t.Errorf("%d claims, so there was no request", puts)
	}
}
