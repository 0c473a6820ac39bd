package kafka_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/engine"
	"ayder/kafka"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

const inconsistentGroupProtocol, unknownMemberID = 23, 25

// tenants is a server on which the tokens "shop" and "bank" have a topic each, and both call their group "g".
type tenants struct {
	server
	t *testing.T
}

func runTenants(t *testing.T, o servertest.Options) tenants {
	o.Env = []string{"RF_BEARER_TOKENS=root:shop@read+write+admin/shop.:bank@read+write+admin/bank."}
	s := tenants{run(t, o), t}
	for _, topic := range []string{"shop.a", "bank.a"} {
		want(t, "creation", s.as("root").create(topic, 1), 0)
	}
	return s
}

func (s tenants) as(token string) peer {
	p := dial(s.t, s.kafka)
	want(s.t, "login", p.logIn(token), 0)
	return p
}

func (s tenants) http(token string, status int, method, path, body string) string {
	s.t.Helper()
	c := s.Connect(s.t)
	defer c.Close()
	c.Header = strings.Replace(c.Header, "Bearer dev", "Bearer "+token, 1)
	r, err := c.Do(method, "/broker"+path, []byte(body))
	testkit.Must(s.t, err)
	want(s.t, fmt.Sprint(token, " ", method, " ", path, " ", r.String()), r.Status, status)
	return string(r.Body)
}

func (s tenants) joinHTTP(token string, status int, member string, topics ...string) string {
	s.t.Helper()
	return s.http(token, status, "POST", "/groups/g/join",
		fmt.Sprintf(`{"member":%q,"session_ms":300000,"topics":["%s"]}`, member, strings.Join(topics, `","`)))
}

// joinKafka joins a member that stays however slow the machine is.
func (s tenants) joinKafka(token string, topics ...string) *kmsg.JoinGroupResponse {
	p, req := s.as(token), kafka.Joining("", topics...)
	req.InstanceID, req.RebalanceTimeoutMillis = new("host"), 60_000
	return ask[*kmsg.JoinGroupResponse](p, req)
}

func TestTenantsShareAGroupNameOverHTTP(t *testing.T) {
	testkit.Slow(t)
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		s := runTenants(t, o)
		s.joinHTTP("bank", 200, "w", "bank.a")
		alone := s.http("bank", 200, "GET", "/groups/g", "")
		s.http("shop", 404, "GET", "/groups/g", "")
		s.http("shop", 409, "POST", "/groups/g/heartbeat", `{"member":"w"}`)
		s.http("shop", 200, "POST", "/groups/g/leave", `{"member":"w"}`)
		s.http("shop", 200, "POST", "/groups/g/reset", `{"topic":"shop.a","to":"latest"}`)
		s.http("shop", 200, "DELETE", "/groups/g", "")
		s.joinHTTP("shop", 200, "w", "shop.a")
		want(t, "the other's group", s.http("bank", 200, "GET", "/groups/g", ""), alone)

		both := s.joinHTTP("root", 200, "w", "bank.a", "shop.a")
		want(t, "who links them takes no partition: "+both, strings.Contains(both, `"assigned":[]`), true)
		testkit.Must(t, s.Stop())
		s.Start()
		seen := s.http("shop", 200, "GET", "/groups/g", "") + s.http("shop", 200, "GET", "/groups", "") +
			s.http("shop", 200, "GET", "/groups/g/poll?member=w", "")
		want(t, "it names a foreign topic: "+seen, strings.Contains(seen, "bank"), false)
		want(t, "members", strings.Count(s.http("root", 200, "GET", "/groups/g", ""), "session_ms"), 3)
	})
}

func TestEachProtocolSeesTheOthersMembers(t *testing.T) {
	t.Parallel()
	s := runTenants(t, servertest.Options{Args: []string{"--loops", "4", noJoinDelay}})
	s.joinHTTP("bank", 200, "w", "bank.a")
	want(t, "a commit under HTTP members", s.as("root").commit("g", "bank.a", 0), unknownMemberID)
	want(t, "a join beside them", s.joinKafka("root", "bank.a").ErrorCode, inconsistentGroupProtocol)

	m := s.joinKafka("shop", "shop.a")
	want(t, "a join on another topic", m.ErrorCode, 0)
	want(t, "HTTP shows it", strings.Contains(s.http("shop", 200, "GET", "/groups/g", ""), m.MemberID), true)
	want(t, "to another tenant", strings.Contains(s.http("bank", 200, "GET", "/groups/g", ""), m.MemberID), false)
	s.http("bank", 200, "POST", "/groups/g/leave", `{"member":"w"}`)
	want(t, "the other's commit", s.as("bank").commit("g", "bank.a", 0), 0)
	s.http("bank", 200, "DELETE", "/groups/g", "")
	s.joinHTTP("root", 409, "w", "shop.a")
	s.http("root", 409, "POST", "/commit", `{"topic":"shop.a","group":"g","partition":0,"offset":0}`)
	s.http("root", 409, "POST", "/groups/g/reset", `{"topic":"shop.a","to":"latest"}`)
	s.http("root", 409, "DELETE", "/groups/g", "")

	ask[*kmsg.LeaveGroupResponse](s.as("shop"),
		&kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.MemberID}}})
	s.joinHTTP("root", 200, "w", "shop.a")
}

func TestAGroupsNameIsAnyText(t *testing.T) {
	t.Parallel()
	s := runTenants(t, servertest.Options{Args: []string{"--loops", "4"}})
	names := []string{
		"team/search", `$a "b" \ 100%?#+`, " ", strings.Repeat("é", 124) + "!", "é", engine.KeyOf("é", "shop."),
	}
	path := func(name string) string { return "/groups/" + url.PathEscape(name) }
	for _, name := range names {
		want(t, name, s.as("root").commit(name, "bank.a", 0), 0)
		s.http("shop", 200, "POST", path(name)+"/join", `{"member":"w","session_ms":300000,"topics":["shop.a"]}`)
		s.http("root", 200, "POST", path(name)+"/join", `{"member":"w","session_ms":300000,"topics":["bank.a"]}`)
	}
	for _, stop := range []func() error{s.PowerCut, s.Stop} { // the log, and then a checkpoint
		testkit.Must(t, stop())
		s.Start()
	}
	list, c := s.http("root", 200, "GET", "/groups", ""), s.Connect(t)
	c.Header = strings.Replace(c.Header, "Bearer dev", "Bearer root", 1)
	metrics, err := c.Do("GET", "/metrics", nil)
	testkit.Must(t, err)
	for _, name := range names {
		quoted := fmt.Sprintf("%q", name)
		want(t, name+" in "+list, strings.Contains(list, `"group":`+quoted), true)
		want(t, name+" in the metrics", strings.Contains(string(metrics.Body), "group="+quoted), true)
		want(t, name+": members", strings.Count(s.http("root", 200, "GET", path(name), ""), "session_ms"), 2)
		for _, token := range []string{"shop", "root"} {
			s.http(token, 200, "POST", path(name)+"/leave", `{"member":"w"}`)
		}
		s.http("root", 200, "POST", path(name)+"/reset", `{"topic":"shop.a","to":"latest"}`)
		s.http("root", 200, "GET", "/consume/shop.a/"+url.PathEscape(name)+"/0", "")
		s.http("root", 200, "DELETE", path(name), "")
		s.http("root", 404, "GET", path(name), "")
	}
}

// The letters of the topic "shop" are not for the prefix "shop.", and neither are those who read them.
func TestReadersOfForeignLettersAreHidden(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := runTenants(t, servertest.Options{})
	s.http("root", 200, "POST", "/topics/shop/produce", "v")
	s.http("root", 200, "POST", "/queues/shop/q/take", "")
	m := s.joinKafka("root", "shop.q.dead")
	want(t, "the join", m.ErrorCode, 0)
	d := ask[*kmsg.DescribeGroupsResponse](s.as("shop"), &kmsg.DescribeGroupsRequest{Groups: []string{"g"}})
	want(t, "members that the tenant sees", len(d.Groups[0].Members), 0)
}

// A member may name any topics, and a leader assign anything. One long name would be repeated for every partition.
func TestDescriptionOfAKafkaMemberIsBounded(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := runTenants(t, servertest.Options{})
	topics := make([]string, 70_000)
	for i := range topics {
		topics[i] = fmt.Sprint("shop.", i)
	}
	m := s.joinKafka("shop", topics...)
	assigned := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{
		{Topic: "shop." + strings.Repeat("x", 1000), Partitions: make([]int32, 100)},
		{Topic: "shop.a", Partitions: []int32{0}},
	}}
	want(t, "the sync", ask[*kmsg.SyncGroupResponse](s.as("shop"), &kmsg.SyncGroupRequest{
		Group: "g", MemberID: m.MemberID, Generation: m.Generation,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{
			{MemberID: m.MemberID, MemberAssignment: assigned.AppendTo(nil)},
		},
	}).ErrorCode, 0)
	seen := s.http("shop", 200, "GET", "/groups/g", "")
	want(t, "only the topic is assigned", strings.Contains(seen, `"assigned":[{"topic":"shop.a","partition":0}]`), true)
	want(t, "the topics are cut off", strings.Contains(seen, `"truncated":true`), true)
}

func TestACommitOfNoOffsetChangesNothing(t *testing.T) {
	t.Parallel()
	p := dial(t, run(t, servertest.Options{}).kafka)
	want(t, "creation", p.create("t", 1), 0)
	p.wantOffset("a write", values("a"), 0)
	want(t, "a commit", p.commit("g", "t", 1), 0)
	want(t, "a commit of -1", p.commit("g", "t", -1), 0)
	want(t, "the group's offset", p.committed("g"), "1:")
}

func TestALossWhereAKafkaMemberHasNoCommitIsAWarning(t *testing.T) {
	t.Parallel()
	s := runTenants(t, servertest.Options{Args: []string{noJoinDelay}})
	p := s.as("root")
	want(t, "creation", p.create("t", 2), 0)
	want(t, "a commit in partition 0", p.commit("g", "t", 0), 0)
	want(t, "the join", s.joinKafka("root", "t").ErrorCode, 0)
	s.http("root", 200, "POST", "/topics/t/produce?partition=1", "v")
	s.http("root", 200, "POST", "/delete-before", `{"topic":"t","partition":1,"before_offset":1}`)
	losses, err := s.Broker().Losses()
	testkit.Must(t, err)
	if len(losses) != 1 || losses[0].LostAtMs == 0 || losses[0].UnreadAtMs != 0 {
		t.Errorf("the losses are %+v", losses)
	}
}
