package integration

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/tenant"
)

// What retention and deletions have decided holds on every node, and outlives leaders and crashes.

// topicDescription is what a node says of a topic.
type topicDescription struct {
	ID         int
	Partitions []struct {
		Floor     uint64 `json:"earliest_offset"`
		Next      uint64 `json:"next_offset"`
		Bytes     uint64
		Messages  uint64
		Retention struct {
			TTLMs    uint64 `json:"ttl_ms"`
			MaxBytes uint64 `json:"max_bytes"`
		}
	} `json:"partition_list"`
}

// hundredLines is a body for produce-ndjson.
var hundredLines = strings.Repeat(`"`+strings.Repeat("x", 200)+"\"\n", 100)

// agree waits until all running nodes describe the topic "big" alike, and as wanted. Then it compares what they have at
// the floors, and checks that they have nothing below.
func (c testCluster) agree(what string, want func(*topicDescription) bool) (d topicDescription) {
	c.t.Helper()
	running := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *cluster.Node) bool { return !n.Running() })
	testkit.Eventually(c.t, what, func() bool {
		for i, n := range running {
			var now topicDescription
			r, err := c.Ask(n, "GET", "/broker/topics/big", nil)
			if err != nil || r.Status != 200 || r.JSON(&now) != nil || !want(&now) ||
				(i > 0 && !reflect.DeepEqual(now, d)) {
				return false
			}
			d = now
		}
		return true
	})
	for partition, p := range d.Partitions {
		var first []testkit.Message
		for i, n := range running {
			client := c.Machine(n).Connect(c.t)
			var page testkit.Page
			testkit.Eventually(c.t, n.ID+" serves its floor", func() bool { // it refuses during an election
				var err error
				page, err = client.Consume("big", partition, p.Floor, "&limit=5")
				return err == nil
			})
			if i == 0 {
				first = page.Messages
			}
			if (p.Next > p.Floor && (page.Count == 0 || page.Messages[0].Offset != p.Floor)) ||
				!reflect.DeepEqual(page.Messages, first) {
				c.t.Fatalf("%s at the floor %d: %+v; the first node has %+v", n.ID, p.Floor, page, first)
			}
			mustBeginAt(c.t, client, "big", partition, p.Floor)
		}
	}
	return d
}

// mustBeginAt checks that a read below the floor is refused, and told where that is.
func mustBeginAt(t *testing.T, c *testkit.Client, topic string, partition int, floor uint64) {
	t.Helper()
	if floor == 0 {
		return
	}
	var r testkit.Response
	var err error
	testkit.Eventually(t, "a response other than no_leader", func() bool {
		r, err = c.Get(fmt.Sprintf("/broker/consume/%s/g/%d?offset=%d", topic, partition, floor-1))
		return r.ErrorCode() != "no_leader"
	})
	if err != nil || r.Status != 410 || !bodyHas(r, fmt.Sprintf(`"earliest_offset":%d,`, floor)) {
		t.Fatalf("below the floor %d: %s, %v", floor, &r, err)
	}
}

func TestRetentionOutlivesLeaders(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, notForwarding)
	c.MustDo("POST", "/broker/topics", `{"name":"big","partitions":2}`)
	produce := func() {
		for i := range 40 {
			c.MustDo("POST", fmt.Sprint("/broker/topics/big/produce-ndjson?partition=", i%2), hundredLines)
		}
	}
	produce()
	const most = 150_000
	c.MustDo("POST", "/broker/retention", `{"topic":"big","partition":1,"max_bytes":9000000000}`)
	c.MustDo("POST", "/broker/retention", fmt.Sprintf(`{"topic":"*","max_bytes":%d}`, most))
	before := c.agree("the partition is small", func(d *topicDescription) bool {
		return d.Partitions[0].Bytes <= most && d.Partitions[0].Floor > 0 && d.Partitions[1].Floor == 0
	})
	c.MustDo("POST", "/broker/delete-before", `{"topic":"big","partition":1,"before_offset":77}`)

	leader := c.Leader()
	c.powerCut(leader)
	produce()
	after := c.agree("the partition is small again under another leader", func(d *topicDescription) bool {
		return d.Partitions[0].Bytes <= most && d.Partitions[0].Floor > before.Partitions[0].Floor &&
			d.Partitions[1].Floor == 77
	})
	c.MustDo("POST", "/broker/topics/big/partitions", `{"partitions":3}`)
	c.Produce("big", 2, []byte("v"))
	c.Start(leader)
	c.agree("the old leader knows", func(d *topicDescription) bool {
		return len(d.Partitions) == 3 && d.Partitions[0].Floor >= after.Partitions[0].Floor &&
			d.Partitions[2].Next == 1 &&
			d.Partitions[2].Retention.MaxBytes == most && d.Partitions[1].Retention.MaxBytes == 9_000_000_000
	})

	c.Do("DELETE", "/broker/topics/big", nil) // 404 if it had to be sent again
	c.Produce("big", 1, []byte("anew"))
	fresh := func(d *topicDescription) bool { return d.ID > before.ID && d.Partitions[1].Next == 1 }
	c.agree("the new topic", fresh)
	c.Stop(c.Nodes...)
	c.Start(c.Nodes...)
	c.agree("the new topic after a restart", fresh)
}

// A single node that loses power while floors move and topics come and go has, after its start, what it had confirmed.
func TestRetentionSurvivesAPowerCut(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	u := &tenant.Tenant{TB: t, Addr: s.Addr}
	for round := range testkit.BriefOrLong(3, 10) {
		for range 5 {
			u.Must("POST", "/broker/topics/kept/produce-ndjson?partition=0", hundredLines)
			u.Must("POST", "/broker/topics/brief/produce-ndjson?partition=0", hundredLines)
		}
		u.Must("POST", "/broker/topics/kept/partitions", fmt.Sprintf(`{"partitions":%d}`, 9+round))
		floor := 500*round + 123
		if r := deleteBefore(u, "kept", floor); !bodyHas(r, fmt.Sprintf(`"deleted_count":%d,`, min(floor, 500))) {
			t.Fatal(&r)
		}
		u.Must("POST", "/broker/retention", fmt.Sprintf(`{"topic":"kept","ttl_ms":%d}`, 1e9+round))
		u.Must("DELETE", "/broker/topics/brief", "")
		want := u.Must("GET", "/broker/topics/kept", "").Body
		testkit.Must(t, s.PowerCut())
		s.Start()
		if got := u.Must("GET", "/broker/topics/kept", "").Body; !bytes.Equal(got, want) {
			t.Fatalf("after the start\n%s\nbefore\n%s", got, want)
		}
		if r := u.Ask("GET", "/broker/topics/brief", nil); r.Status != 404 {
			t.Fatalf("a deleted topic: %s", &r)
		}
		u.Must("GET", fmt.Sprint("/broker/consume/kept/g/0?limit=1&offset=", floor), "")
	}
}

// deleteBefore moves the floor of partition 0.
func deleteBefore(u *tenant.Tenant, topic string, offset int) testkit.Response {
	u.TB.Helper()
	body := fmt.Sprintf(`{"topic":%q,"partition":0,"before_offset":%d}`, topic, offset)
	return u.Must("POST", "/broker/delete-before", body)
}
