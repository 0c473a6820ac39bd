package kafka_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/record"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// While a member runs 0.1.0, the log gets nothing that it could not apply, and all else is served.
func TestClusterWithAMemberOfAnOldRelease(t *testing.T) {
	if testing.Short() {
		t.Skip("builds two programs")
	}
	older := proc.V01.Binary(t)
	t.Parallel()
	c := cluster.Prepare(t, 3, proc.Options{})
	old := c.Nodes[2]
	old.Options.Bin = older
	addr := listen(t, &c.Nodes[0].Options.Args, "--kafka-listen")
	c.Nodes[0].Options.Args = append(c.Nodes[0].Options.Args, noJoinDelay)
	listen(t, &c.Nodes[1].Options.Args, "--kafka-listen")
	c.Start(c.Nodes...)
	p := dial(t, addr)
	testkit.Eventually(t, "the first node leads", func() bool { return p.metadata(false).ControllerID == 1 })
	want(t, "creation", p.create("t", 1), 0)
	id := ask[*kmsg.InitProducerIDResponse](p, &kmsg.InitProducerIDRequest{}).ProducerID
	first, null := from(id, 0, values("c")), batchOf(record.Record{Null: true})
	want(t, "an idempotent write", p.produce("t", first).ErrorCode, notEnoughReplicas)
	want(t, "a null value", p.produce("t", null).ErrorCode, notEnoughReplicas)
	p.wantOffset("a plain write", values("a", "b"), 0)
	want(t, "a commit", p.commit("g", "t", 2), 0)
	want(t, "a commit that goes back", p.commit("g", "t", 1), 0)
	member, err := p.enter(600_000)
	testkit.Must(t, err)
	http := testkit.Connect(t, old.Addr())
	testkit.Eventually(t, "the older member has applied it all", func() bool {
		var page testkit.Page
		r, err := http.Get("/broker/consume/t/g/0")
		testkit.Must(t, err)
		return r.JSON(&page) == nil && page.Committed == 1 && len(page.Messages) == 1
	})

	c.Stop(old)
	testkit.Must(t, old.Options.CheckData())
	want(t, "an idempotent write while it is down", p.produce("t", first).ErrorCode, notEnoughReplicas)
	old.Options.Bin = proc.Binary(t)
	c.Begin(old)
	testkit.Eventually(t, "the write is taken after the upgrade", func() bool {
		return p.produce("t", first).ErrorCode == 0
	})
	testkit.Eventually(t, "the member of before gets into the log", func() bool {
		r, err := c.Ask(old, "GET", "/broker/groups/g", nil)
		return err == nil && strings.Contains(string(r.Body), member.MemberID)
	})
	p.wantOffset("a null value", null, 3)
	want(t, "values", fmt.Sprint(p.valuesIn("t", 0)), "[a b c ]")
}

// A leader of 0.2.0 takes no forwarded requests, so a follower sends its clients on. In the other direction the
// follower still forwards to the advertised address.
func TestForwardingToAndFromAnOldRelease(t *testing.T) {
	if testing.Short() {
		t.Skip("builds two programs")
	}
	older := proc.V02.Binary(t)
	t.Parallel()
	c := cluster.Prepare(t, 3, proc.Options{Args: []string{cluster.IgnorePriorities, patient}})
	old, upgraded := c.Nodes[0], c.Nodes[1]
	old.Options.Bin = older
	addrs := map[*cluster.Node]string{}
	for _, n := range c.Nodes {
		addrs[n] = listen(t, &n.Options.Args, "--kafka-listen")
	}
	c.Start(c.Nodes...)
	c.Under(old, func() error {
		p := dial(t, addrs[upgraded])
		named := p.metadata(true, "t").ControllerID
		_, err := try[kmsg.Response](p, &kmsg.MetadataRequest{})
		return errors.Join(differs("the leader", named, 1), differs("the client is disconnected", err != nil, true))
	})
	c.Under(upgraded, func() error {
		return differs("creation by the older follower", dial(t, addrs[old]).metadata(true, "t").Topics[0].ErrorCode, 0)
	})
	c.Under(upgraded, func() error { // the older follower serves no fetches, so it never has its turn
		for range 2 {
			if dial(t, addrs[upgraded]).fetchIn("any", "t", 0).PreferredReadReplica == 1 {
				return errors.New("a consumer is sent to the older follower")
			}
		}
		return nil
	})
}
