package integration

import (
	"testing"
	"time"

	ayder "ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// What a node says to readers when it lacks some of the log.

func TestANodeThatIsRestartedHalfFilledDeniesNothing(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c, fourth := startThreeOfFour(t, servertest.Options{})
	c.ProduceCounted("history", 0, 200, 20_000)
	c.MustDo("PUT", "/kv/n/k", "v")
	c.SlowLine(fourth, time.Millisecond, 2<<20)
	c.Begin(fourth)
	c.change("add", fourth)
	testkit.Eventually(t, "the new node has some of the log", func() bool {
		return c.Machine(fourth).Broker().Applied() > 10
	})
	c.Isolate(fourth)
	c.Stop(fourth)
	c.Begin(fourth)
	c.await(fourth, "/health", 200)
	// On a slow machine it may have got everything.
	r, err := c.Ask(fourth, "GET", "/kv/n/k", nil)
	if err != nil || (r.Status != 200 && r.ErrorCode() != "no_leader") {
		t.Errorf("%s, %v", &r, err)
	}

	c.SlowLine(fourth, 0, 1<<30)
	c.Heal()
	c.await(fourth, "/kv/n/k?max_age_ms=1h", 200)
	c.WaitReady(fourth)
	c.Isolate(fourth)
	c.Stop(fourth)
	c.Begin(fourth)
	c.await(fourth, "/broker/topics/history", 200)
	if r, err := c.Ask(fourth, "GET", "/broker/topics", nil); err != nil || r.Header.Get("Ayder-Age-Ms") != "unknown" {
		t.Errorf("after a restart without a leader: %v, %v", r.Header, err)
	}
}

func TestAWatchLeavesAFollowerThatIsCutOff(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, keepingTheLeader)
	follower := c.Follower()
	others := c.Others(follower)
	c.MustAllHold("t", 0, c.more("t", nil, 1))
	ctx, library := library(t, nil, follower.Addr(), others[0].Addr(), others[1].Addr())
	next, _ := pulling(t, library.KV("n").Watch(ctx, ""))
	for next().Kind != ayder.Synced {
	}
	c.Isolate(follower)
	c.await(follower, "/kv/n/k?max_age_ms=100", 503, "no_leader")
	c.await(follower, "/broker/consume/t/g/0?offset=1&wait_ms=1000", 503, "is behind")
	if r, err := c.Ask(c.Leader(follower), "PUT", "/kv/n/k", []byte("v")); err != nil || r.Status != 200 {
		t.Fatal(&r, err)
	}
	for next().Key != "k" {
	}
	c.await(follower, "/kv/n/k", 404)
}
