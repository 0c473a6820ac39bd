package integration

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/jwttest"
	"ayder/test/testkit/kafkawire"
)

// groupRulesOfTheWalk let a JWT view its tenant's topics. Only "own" may use the tenant's groups.
const groupRulesOfTheWalk = `jwt walk groups=server view
jwt walk groups=none view/t.{sub}.
jwt walk groups=other view/t.{sub}.,group/unused.
jwt walk groups=elsewhere view/t.{sub}.,group/unused.,read/t.{sub}.unused.
jwt walk groups=own view/t.{sub}.,group/own-
`

var (
	groupKinds = []string{"group", "kafkaGroup", "consumerGroup"}

	// groupState matches the names of groups and members, and the offset that makeGroup commits.
	groupState = regexp.MustCompile(`own-(\w*[gG]roup|member)-\d+\.x|"(committed_offset|Offset)":1\b|"MemberID":"[^"]+`)
)

// groups wants a token that may only view, or that has other groups, to change nothing and to learn nothing of the
// groups of its topics. With a grant for those groups, it can do all that read can.
func (w *walk) groups(e expectation) {
	if e.is(wholeServer) {
		if got := w.try(w.own.jwt("groups", "server"), e, nil); got.changed {
			fail("view has changed something: %s", got)
		}
		return
	}
	if e.is(listing) {
		for _, kind := range append([]string{"member", "endpoint"}, groupKinds...) {
			w.own.get(kind)
		}
		w.state = ""
	}
	inGroup := slices.ContainsFunc(e.kinds(), func(kind string) bool { return slices.Contains(groupKinds, kind) })
	needsGroup := inGroup && !e.is(groupOptional)
	for _, groups := range []string{"none", "other", "elsewhere"} {
		got := w.try(w.own.jwt("groups", groups), e, nil)
		unsent := func(text string) bool { return !strings.Contains(got.request, text) }
		switch {
		case got.changed || slices.ContainsFunc(groupState.FindAllString(got.text, -1), unsent):
			fail("groups=%s has changed something, or seen a group: %s", groups, got)
		case groups == "elsewhere": // Like a tenant, it may use any name for the groups of its other topics.
		case needsGroup, groups == "none" && e.entry() == "POST /broker/atomic":
			w.want(denied, got)
		case e.needs == "read":
			w.want(served, got)
		}
		if !inGroup && !e.is(listing) {
			return
		}
	}
	if e.needs != "read" {
		return
	}
	got := w.try(w.own.jwt("groups", "own"), e, nil)
	w.want(served, got)
	if e.is(listing) && groupState.MatchString(w.try(w.own.token(), e, nil).text) != groupState.MatchString(got.text) {
		fail("the list lacks the token's groups: %s", got)
	}
}

// sharedTopic is a server whose topic news is read by end users, and by a service in the group mailer.
type sharedTopic struct {
	*servertest.Server
	t      *testing.T
	kafka  string
	file   *tokenFile
	issuer *jwttest.Issuer

	root, service bearer
}

func startSharedTopic(t *testing.T) *sharedTopic {
	s := &sharedTopic{t: t, issuer: jwttest.New(t, "users")}
	s.file = newTokenFile(t, "dev@read+write+admin\n"+ticketSecret+s.issuer.Line("i", true)+`
		mailer@view=news,group=mailer;name=mailer
		shipper@write=logs;name=shipper
		old@read;name=old;expires=2001-01-01
		jwt i sub=* view+write+group/user.{sub}.,view=news;name=users`)
	o := servertest.Options{Env: s.file.env()}
	s.kafka = listenForKafka(t, &o.Args)
	s.Server = servertest.Start(t, o)
	s.root, s.service = connectWith(t, s.Addr, "dev"), connectWith(t, s.Addr, "mailer")
	s.root.expect(201, `POST /broker/topics {"name":"news","partitions":1}`)
	for range 3 {
		s.root.expect(200, "POST /broker/topics/news/produce {}")
	}
	return s
}

func (s *sharedTopic) user(name string) bearer {
	return connectWith(s.t, s.Addr, s.issuer.Sign(name, nil))
}

// askKafka returns the response as text.
func (s *sharedTopic) askKafka(token string, version int16, req kmsg.Request) string {
	conn, err := net.Dial("tcp", s.kafka)
	testkit.Must(s.t, err)
	defer conn.Close()
	testkit.Must(s.t, conn.SetDeadline(time.Now().Add(testkit.HangGuard)))
	login, err := kafkaLogIn(conn, token)
	testkit.Must(s.t, err)
	if login.ErrorCode != 0 {
		return *login.ErrorMessage
	}
	req.SetVersion(version)
	resp, err := kafkawire.Ask[kmsg.Response](conn, req)
	testkit.Must(s.t, err)
	return fmt.Sprintf("%+v", resp)
}

func commitOfNews(group string) string {
	return fmt.Sprintf(`{"topic":"news","group":%q,"partition":0,"offset":2}`, group)
}

// commitsOfNews is an atomic request for n groups.
func commitsOfNews(prefix string, n int) string {
	ops := make([]string, n)
	for i := range ops {
		ops[i] = `{"commit":` + commitOfNews(fmt.Sprint(prefix, i)) + "}"
	}
	return `POST /broker/atomic {"ops":[` + strings.Join(ops, ",") + "]}"
}

func TestTwoUsersAndAServiceShareATopic(t *testing.T) {
	t.Parallel()
	s := startSharedTopic(t)
	ann, bob := s.user("ann"), s.user("bob")
	s.service.expect(200, `POST /broker/groups/mailer/join {"member":"m","topics":["news"],"session_ms":300000}`)
	ann.expect(200, "POST /broker/commit "+commitOfNews("user.ann.page"))
	for _, group := range []string{"mailer", "user.ann.page"} {
		bob.expectText(403, "POST /broker/commit "+commitOfNews(group), "no access to group")
		bob.expect(403, `POST /broker/groups/`+group+`/leave {"member":"m"}`)
	}
	bob.expectText(200, "GET /broker/groups", `"groups":[]`)
	s.service.expectText(200, "GET /broker/groups/mailer/poll?member=m", `"count":3`)
	for c, count := range map[bearer]string{ann: `"count":1`, bob: `"count":3`} { // only Ann has that group's offset
		const url = "/broker/consume/news/user.ann.page"
		c.expectText(200, "GET "+url, count)
		ticket := answer{all: c.expect(200, `POST /broker/tickets {"url":"`+url+`"}`)}.find(`"url":"(.*?)"`)
		connectWith(t, s.Addr, "unused").expectText(200, "GET "+ticket, count)
	}
	got := s.askKafka(s.issuer.Sign("ann", nil), 9, joinRequest("user.ann.idle")) + // without topics
		s.askKafka("mailer", 9, joinRequest("mailer"))
	if strings.Count(got, "ErrorCode:0") != 2 {
		t.Error(got)
	}

	s.root.expect(201, "PUT /broker/queues/news/mailer {}")
	receipt := answer{all: s.service.expect(200, "POST /broker/queues/news/mailer/take")}.find(`"receipt":"(.*?)"`)
	s.service.expect(200, "POST /broker/queues/news/mailer/reject?receipt="+receipt)
	testkit.Eventually(t, "the dead letter", func() bool {
		return strings.Contains(s.service.expect(200, "GET /broker/topics"), "news.mailer.dead")
	})
	bob.expect(403, "GET /broker/consume/news.mailer.dead/page")
	got = bob.expect(200, "GET /broker/topics") + bob.expect(200, "GET /metrics") +
		s.root.expect(200, "GET /admin/problems")
	if strings.Contains(got, "mailer") || strings.Contains(got, `"kind":"shared_groups"`) {
		t.Error(got)
	}

	bob.Header += "Ayder-Link: edge\r\n"
	bob.expect(200, "POST /broker/topics/news/link-read {}")
	s.root.expectText(200, "GET /broker/edges", `"edges":[]`)

	s.file.replace("view=news;name=users", "read=news;name=users")
	s.Reload()
	s.root.expectText(200, "GET /admin/problems", "(users) gives every user read=news")
	bob.expect(200, "POST /broker/commit "+commitOfNews("mailer"))
}

func TestAUserCannotUseUpTheGroups(t *testing.T) {
	t.Parallel()
	s := startSharedTopic(t)
	ann, bob := s.user("ann"), s.user("bob")
	ann.expect(409, commitsOfNews("user.ann.", 33))
	ann.expect(200, commitsOfNews("user.ann.", 32))
	ann.expect(200, "POST /broker/commit "+commitOfNews("user.ann.0"))
	ann.expectText(409, "POST /broker/commit "+commitOfNews("user.ann.x"), "at most 32 groups")
	ann.expect(409, `POST /broker/groups/user.ann.x/commit {"offsets":[{"topic":"news","partition":0,"offset":1}]}`)
	ann.expect(409, `POST /broker/groups/user.ann.x/join {"topics":["news"],"start":"latest"}`)
	for _, metadata := range []string{"", "text"} {
		req := commitRequest("user.ann.x", "news", "", -1).(*kmsg.OffsetCommitRequest)
		req.Topics[0].Partitions[0].Metadata = &metadata
		if got := s.askKafka(s.issuer.Sign("ann", nil), 8, req); !strings.Contains(got, "ErrorCode:44") {
			t.Error(got)
		}
	}
	ann.expect(200, "POST /broker/topics/user.ann.jobs/produce {}")
	ann.expectText(403, "POST /broker/queues/user.ann.jobs/user.ann.q/take", "does not create one")
	bob.expect(200, "POST /broker/commit "+commitOfNews("user.bob.a"))

	for i := range 10 {
		s.root.expect(200, commitsOfNews(fmt.Sprintf("user.%d.", i), 750))
	}
	bob.expectText(409, "POST /broker/commit "+commitOfNews("user.bob.b"), "no more of end users")
	s.service.expect(200, "POST /broker/commit "+commitOfNews("mailer"))
}

func TestRefusalsNameTheToken(t *testing.T) {
	t.Parallel()
	s := startSharedTopic(t)
	s.service.expect(403, "POST /broker/topics/news/produce {}")
	s.user("ann").expect(403, "POST /broker/commit "+commitOfNews("mailer")) // the same host and code
	connectWith(t, s.Addr, "old").expect(401, "GET /broker/topics")
	s.askKafka("old", 0, &kmsg.MetadataRequest{})
	s.askKafka("mailer", 9, joinRequest("other", "news"))
	s.askKafka("mailer", 4, fetchRequest("logs", [16]byte{}))
	s.askKafka("shipper", 0, &kmsg.FindCoordinatorRequest{})
	for range 3 {
		s.Pass(40 * time.Second)
		s.askKafka("shipper", 9, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("news")}}})
	}
	s.root.expectText(200, "GET /admin/problems", "writes to the topic news were refused")
	for _, line := range []string{
		`HTTP.*news/produce.*token="?mailer@`, `HTTP.*group.*token="?users\(ann\)@`, `HTTP.*expired.*token="?old@`,
		`Kafka.*expired.*token="?old@`, `Kafka.*group ."other.*token="?mailer@`, `Kafka.*logs.*token="?mailer@`,
		`Kafka.*FindCoordinator.*token="?shipper@`, `Kafka.*news.*token="?shipper@`,
	} {
		if !regexp.MustCompile(line).MatchString(s.Log()) {
			t.Errorf("the log has no line like %s", line)
		}
	}
}
