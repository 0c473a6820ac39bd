package kafka_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/kafkawire"
)

type fetched = kmsg.FetchResponseTopicPartition

// beginFetch sends a fetch with a rack, and returns a function that awaits the answer. A disconnection has the code -1.
func (p peer) beginFetch(rack, topic string, offset int64, waitMs int32) func() fetched {
	req := fetching(topic, 0, offset, waitMs)
	req.Rack = rack
	_, _ = p.Write(encode(req))
	return func() fetched {
		resp, err := kafkawire.Receive[*kmsg.FetchResponse](p, req)
		if err != nil {
			return fetched{ErrorCode: -1}
		}
		return resp.Topics[0].Partitions[0]
	}
}

func (p peer) fetchIn(rack, topic string, offset int64) fetched {
	return p.beginFetch(rack, topic, offset, 0)()
}

func (c behindNAT) id(n *cluster.Node) int32 { return int32(slices.Index(c.Nodes, n) + 1) }

// answered compares an answer's code, preferred replica (nil: none) and values.
func (c behindNAT) answered(what string, got fetched, code int16, to *cluster.Node, values ...string) error {
	var read []string
	for _, r := range recordsOf(c.TB, got.RecordBatches) {
		read = append(read, string(r.Value))
	}
	id := int32(-1)
	if to != nil {
		id = c.id(to)
	}
	return differs(what, fmt.Sprint(got.ErrorCode, got.PreferredReadReplica, read), fmt.Sprint(code, id, values))
}

func TestRacks(t *testing.T) {
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{Env: []string{"RF_BEARER_TOKENS=dev:shop@read/shop."}})
	c.Produce("t", 0, []byte("x"))
	c.MustDo("POST", "/broker/topics", `{"name":"fast","partitions":1,"mode":"rocket"}`)
	as := func(token string, n *cluster.Node) peer {
		p := c.dial(n)
		want(t, "login", p.logIn(token), 0)
		return p
	}
	withLeader(c.Cluster, func(leader *cluster.Node) error {
		near, far := c.Others(leader)[0], c.Others(leader)[1]
		l := as("dev", leader)
		f := as("dev", near)
		rack := near.ID
		back := func(what string, got fetched) error { return c.answered(what, got, notLeaderOrFollower, leader) }
		anywhere := func() int32 { return as("dev", leader).fetchIn("any", "t", 0).PreferredReadReplica }
		return errors.Join(
			c.answered("no rack", l.fetchIn("", "t", 0), 0, nil, "x"),
			c.answered("an unknown rack", l.fetchIn("moon", "t", 0), 0, nil, "x"),
			c.answered("the leader's rack", l.fetchIn(leader.ID, "t", 0), 0, nil, "x"),
			c.answered("a rocket topic", l.fetchIn(rack, "fast", 0), 0, nil),
			c.answered("past the end", l.fetchIn(rack, "t", 9), offsetOutOfRange, nil),
			c.answered("no right", as("shop", leader).fetchIn(rack, "t", 0), topicAuthorizationFailed, nil),
			c.answered("a follower's rack", l.beginFetch(rack, "t", 0, 60_000)(), 0, near),
			c.answered("a consumer that comes back", l.fetchIn(rack, "t", 0), 0, nil, "x"),
			differs("the product of two consumers' nodes", anywhere()*anywhere(), c.id(near)*c.id(far)),

			c.answered("the follower", f.fetchIn(rack, "t", 0), 0, nil, "x"),
			c.answered("no rack there", f.fetchIn("", "t", 0), notLeaderOrFollower, nil),
			back("another rack there", f.fetchIn(far.ID, "t", 0)),
			back("a rocket topic there", f.fetchIn(rack, "fast", 0)),
			back("an unknown topic there", f.fetchIn(rack, "none", 0)),
			back("past the end there", f.fetchIn(rack, "t", 9)),
			back("no right there", as("shop", near).fetchIn(rack, "t", 0)),
		)
	})
}

func TestRackOfAZone(t *testing.T) {
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{Args: []string{"--kafka-rack=west"}})
	round := 0
	withLeader(c.Cluster, func(leader *cluster.Node) error {
		round++
		topic, follower := fmt.Sprint("t", round), c.Others(leader)[0]
		c.Produce(topic, 0, []byte("a"))
		c.MustAllHold(topic, 0, [][]byte{[]byte("a")})
		atEnd := c.dial(follower).beginFetch("west", topic, 1, 60_000)
		ahead := c.dial(follower).beginFetch("west", topic, 2, 60_000)
		c.Produce(topic, 0, []byte("b"))
		err := c.answered("a long poll", atEnd(), 0, nil, "b")
		c.Produce(topic, 0, []byte("c"))
		return errors.Join(err, c.answered("a consumer that was ahead", ahead(), 0, nil, "c"))
	})
	testkit.Eventually(t, "all racks in the metadata", func() bool { // a new leader learns them as it connects
		inWest := 0
		for _, b := range c.dial(c.Leader()).metadata(false).Brokers {
			if b.Rack != nil && *b.Rack == "west" {
				inWest++
			}
		}
		return inWest == len(c.Nodes)
	})
}

// A follower that has not applied the deletion yet must not serve the old topic for the new one.
func TestRackAndARecreatedTopic(t *testing.T) {
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{})
	round := 0
	withLeader(c.Cluster, func(leader *cluster.Node) error {
		round++
		topic, follower := fmt.Sprint("t", round), c.Others(leader)[0]
		c.Produce(topic, 0, []byte("old"))
		c.MustAllHold(topic, 0, [][]byte{[]byte("old")})
		release := c.stall(follower)
		defer release()
		c.Do("DELETE", "/broker/topics/"+topic, nil)
		c.Produce(topic, 0, []byte("new"))
		err := c.answered("the leader", c.dial(leader).fetchIn(follower.ID, topic, 0), 0, nil, "new")
		got := c.dial(follower).fetchIn(follower.ID, topic, 0)
		if got.ErrorCode == notLeaderOrFollower {
			return err
		}
		return errors.Join(err, c.answered("the follower", got, 0, nil, "new"))
	})
}

// stall makes a node's disk hang until release is called. It ends by itself too, in case that node comes to lead.
func (c behindNAT) stall(n *cluster.Node) (release func()) {
	over := make(chan struct{})
	c.Machine(n).Disk().Pace(func(int) { <-over })
	release = sync.OnceFunc(func() { close(over) })
	time.AfterFunc(8*time.Second, release)
	return release
}

func TestRackWhoseFollowerIsStuck(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{ // an attempt needs seconds without an election
		Args: []string{"--raft-heartbeat-ms=1000", "--raft-election-ms=1000", "--raft-lease-ms=900"},
	})
	c.Produce("t", 0, []byte("x"))
	c.MustAllHold("t", 0, [][]byte{[]byte("x")})
	withLeader(c.Cluster, func(leader *cluster.Node) error {
		follower := c.Others(leader)[0]
		p := c.dial(follower)
		if err := c.answered("at first", p.fetchIn(follower.ID, "t", 0), 0, nil, "x"); err != nil {
			return err
		}
		defer c.stall(follower)()
		c.Produce("other", 0, []byte("x"))
		c.dial(leader).fetchIn(follower.ID, "t", 0) // the leader measures lag only while it has such consumers
		return errors.Join(
			c.answered("a long poll", p.beginFetch(follower.ID, "t", 1, 8000)(), notLeaderOrFollower, leader),
			c.answered("the leader", c.dial(leader).fetchIn(follower.ID, "t", 0), 0, nil, "x"))
	})
}

func TestRackWhoseFollowerIsCutOff(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{})
	c.Produce("t", 0, []byte("x"))
	follower := c.Others(c.Leader())[0]
	p := c.dial(follower)
	waiting := p.beginFetch(follower.ID, "t", 1, 60_000)
	c.Isolate(follower)
	want(t, "a long poll", waiting().ErrorCode, notLeaderOrFollower)
	testkit.Eventually(t, "it is disconnected", func() bool { return p.fetchIn(follower.ID, "t", 1).ErrorCode == -1 })
	testkit.Eventually(t, "the leader serves the rack", func() bool {
		return len(c.dial(c.Leader(follower)).fetchIn(follower.ID, "t", 0).RecordBatches) > 0
	})
}

func TestRackWhoseFollowerHasAFailedDisk(t *testing.T) {
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{})
	c.Produce("t", 0, []byte("x"))
	c.MustAllHold("t", 0, [][]byte{[]byte("x")})
	follower := c.Others(c.Leader())[0]
	p := c.dial(follower)
	p.fetchIn(follower.ID, "t", 0)
	c.Machine(follower).Disk().FailWrite(1)
	c.Produce("t", 0, []byte("y"))
	testkit.Eventually(t, "the consumer is sent away", func() bool {
		got := p.fetchIn(follower.ID, "t", 1)
		return got.ErrorCode == -1 || got.PreferredReadReplica > 0
	})
}
