package kafka_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/server/servertest"
)

func TestTopicsOfAnotherClusterAreUnknownAndCannotBeCreated(t *testing.T) {
	t.Parallel()
	const leaderNotAvailable, invalidTopic = 5, 17
	r, peers := servertest.NewRouted(t, 1, "shop. a", servertest.Options{}), map[string]peer{}
	for name, c := range r.Clusters {
		addr := listen(t, &c.Nodes[0].Options.Args, "--kafka-listen")
		c.Start(c.Nodes...)
		peers[name] = dial(t, addr)
	}
	r.AwaitSettled()
	main, a := peers["main"], peers["a"]
	want(t, "creation at home", a.create("shop.t", 1), 0)
	want(t, "produce at home", a.produce("shop.t", values("1")).ErrorCode, 0)

	want(t, "creation", main.create("shop.t", 1), invalidTopic)
	want(t, "validation", ask[*kmsg.CreateTopicsResponse](main, &kmsg.CreateTopicsRequest{
		ValidateOnly: true,
		Topics:       []kmsg.CreateTopicsRequestTopic{{Topic: "shop.t", NumPartitions: 1, ReplicationFactor: -1}},
	}).Topics[0].ErrorCode, invalidTopic)
	want(t, "creation by metadata", main.metadata(true, "shop.t").Topics[0].ErrorCode, invalidTopic)
	want(t, "metadata", main.metadata(false, "shop.t").Topics[0].ErrorCode, unknownTopicOrPartition)
	want(t, "produce", main.produce("shop.t", values("2")).ErrorCode, unknownTopicOrPartition)
	want(t, "fetch", main.fetch("shop.t", 0, 0).ErrorCode, unknownTopicOrPartition)
	want(t, "commit", main.commit("g", "shop.t", 1), unknownTopicOrPartition)
	want(t, "topics", len(main.metadata(false).Topics), 0)
	want(t, "messages at home", len(a.valuesIn("shop.t", 0)), 1)

	r.SetRoutes("shop. a\nnew. a", "a")
	want(t, "creation during a handover", a.metadata(true, "new.t").Topics[0].ErrorCode, leaderNotAvailable)
	r.SetRoutes("shop. a\nnew. a")
	r.AwaitSettled()
	want(t, "creation after it", a.metadata(true, "new.t").Topics[0].ErrorCode, 0)
}
