package tier_test

import (
	"strings"
	"testing"
	"time"

	"ayder/backup/objstore"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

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
