package kafka_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

func (p peer) idOf(topic string) [16]byte {
	p.t.Helper()
	return p.metadata(false, topic).Topics[0].TopicID
}

func fetchingByID(id [16]byte, partition int32, offset int64, waitMs int32) *kmsg.FetchRequest {
	req := fetching("", partition, offset, waitMs)
	req.Topics[0].TopicID = id
	return req
}

func TestFetchByID(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{"--loops", "4"}})
	p, waiting := dial(t, s.kafka), dial(t, s.kafka)
	fill := func(topic, value string) [16]byte {
		want(t, "creation", p.create(topic, 1), 0)
		p.wantOffset("a write", values(value), 0)
		return p.idOf(topic)
	}
	// fetch returns the error or the values for each of the topics.
	fetch := func(version int16, ids ...[16]byte) (all string) {
		req := fetching("", 0, 0, 0)
		req.Version, req.Topics = version, nil
		for _, id := range ids {
			req.Topics = append(req.Topics, fetchingByID(id, 0, 0, 0).Topics...)
		}
		for i, topic := range ask[*kmsg.FetchResponse](p, req).Topics {
			want(t, "the id", topic.TopicID, ids[i])
			all += "|" + listed(t, topic.Partitions[0])
		}
		return all
	}
	old := fill("t", "old")
	for version := int16(13); version <= 18; version++ {
		want(t, "among unknown ids", fetch(version, [16]byte{}, old, [16]byte{1}), "|error 100|0:old |error 100")
	}
	beyond := ask[*kmsg.FetchResponse](p, fetchingByID(old, 1, 0, 0))
	want(t, "an unknown partition", beyond.Topics[0].Partitions[0].ErrorCode, unknownTopicOrPartition)

	poll := fetchingByID(old, 0, 1, 60_000)
	waiting.send(poll)
	s.Connect(t).MustDo(t, "DELETE", "/broker/topics/t", "")
	ended := receive[*kmsg.FetchResponse](waiting, poll)
	want(t, "a long poll", ended.Topics[0].Partitions[0].ErrorCode, unknownTopicID)
	want(t, "a topic that is made anew", fetch(18, old, fill("t", "new")), "|error 100|0:new ")
}

// Java gives each of them an empty name, and cannot read an error for one. Other clients give none.
func TestMetadataByID(t *testing.T) {
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{})
	c.Produce("a", 0, []byte("x"))
	c.Produce("b", 0, []byte("x"))
	withLeader(c.Cluster, func(leader *cluster.Node) (err error) {
		l, req := c.dial(leader), &kmsg.MetadataRequest{}
		for _, id := range [][16]byte{l.idOf("a"), l.idOf("b"), {1}} {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: new(""), TopicID: id})
		}
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{TopicID: [16]byte{2}})
		for _, n := range c.Nodes {
			resp, failed := try[*kmsg.MetadataResponse](c.dial(n), req)
			if failed != nil {
				return failed
			}
			got := ""
			for _, topic := range resp.Topics {
				got += fmt.Sprint(" ", topic.ErrorCode)
				if topic.Topic != nil {
					got += ":" + *topic.Topic
				}
			}
			err = errors.Join(err, differs(n.ID, got, " 0:a 0:b 100"))
		}
		return err
	})
}

// A follower that has yet to hear of a topic must not call its id unknown: franz-go would give the topic up.
func TestRackAndTopicIDs(t *testing.T) {
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{})
	c.Produce("t", 0, []byte("x"))
	withLeader(c.Cluster, func(leader *cluster.Node) error {
		follower, id := c.Others(leader)[0], c.dial(leader).idOf("t")
		fetch := func(n *cluster.Node, id [16]byte) fetched {
			req := fetchingByID(id, 0, 0, 0)
			req.Rack = follower.ID
			resp, err := try[*kmsg.FetchResponse](c.dial(n), req)
			if err != nil {
				return fetched{ErrorCode: -1}
			}
			return resp.Topics[0].Partitions[0]
		}
		return errors.Join(
			c.answered("the leader", fetch(leader, id), 0, follower),
			c.answered("the follower", fetch(follower, id), 0, nil, "x"),
			c.answered("an unknown id there", fetch(follower, [16]byte{1}), notLeaderOrFollower, leader),
			c.answered("and at the leader", fetch(leader, [16]byte{1}), unknownTopicID, nil))
	})
}

func TestTopicIDsOutlastARestart(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	id := p.idOf("t")
	altered := ask[*kmsg.IncrementalAlterConfigsResponse](p, altering("t", "segment.ms=1000"))
	want(t, "a config, which is stored with the id", altered.Resources[0].ErrorCode, 0)
	for _, stop := range []func() error{s.PowerCut, s.Stop} { // the log, and then a checkpoint
		testkit.Must(t, p.Close()) // a stop would wait for it
		testkit.Must(t, stop())
		s.Start()
		p = dial(t, s.kafka)
		want(t, "the id", p.idOf("t"), id)
	}
}

// A consumer may keep running while its server starts again on an empty directory.
func TestTopicIDsOfAnotherLog(t *testing.T) {
	t.Parallel()
	first := func(topic string, byWrite bool) (peer, [16]byte) {
		s := run(t, servertest.Options{})
		p := dial(t, s.kafka)
		if byWrite {
			s.Connect(t).MustDo(t, "POST", "/broker/topics/"+topic+"/produce", "x")
		} else {
			want(t, "creation", p.create(topic, 1), 0)
		}
		return p, p.idOf(topic)
	}
	for _, byWrite := range []bool{false, true} {
		_, old := first("orders", byWrite)
		for topic, code := range map[string]int16{"payments": unknownTopicID, "orders": 0} {
			p, _ := first(topic, byWrite)
			resp := ask[*kmsg.FetchResponse](p, fetchingByID(old, 0, 0, 0))
			want(t, "the old id, where the first topic is "+topic, resp.Topics[0].Partitions[0].ErrorCode, code)
		}
	}
}

func TestTopicsKeepTheIDsOfAnOldRelease(t *testing.T) {
	if testing.Short() {
		t.Skip("builds two programs")
	}
	older := proc.V03.Binary(t)
	t.Parallel()
	c := cluster.Prepare(t, 3, proc.Options{Bin: older})
	old, addrs := c.Nodes[2], map[*cluster.Node]string{}
	for _, n := range c.Nodes {
		addrs[n] = listen(t, &n.Options.Args, "--kafka-listen")
	}
	c.Start(c.Nodes...)
	c.Produce("t", 0, []byte("x"))
	var id [16]byte
	testkit.Eventually(t, "the older node has the topic", func() bool {
		resp, err := try[*kmsg.MetadataResponse](dial(t, addrs[old]), &kmsg.MetadataRequest{})
		if err == nil && len(resp.Topics) == 1 {
			id = resp.Topics[0].TopicID
		}
		return id != [16]byte{}
	})
	c.Crash(c.Nodes...)
	for _, n := range c.Nodes {
		n.Options.Bin = proc.Binary(t)
	}
	c.Start(c.Nodes...)
	for _, n := range c.Nodes {
		testkit.Eventually(t, n.ID+" gives the id of the older release", func() bool {
			resp, err := try[*kmsg.MetadataResponse](dial(t, addrs[n]), &kmsg.MetadataRequest{})
			return err == nil && len(resp.Topics) == 1 && resp.Topics[0].TopicID == id
		})
	}
}
