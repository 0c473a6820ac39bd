package kafka

import (
	"runtime"
	"strings"
	"testing"
	"time"
	"unsafe"
	"weak"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/auth"
)

func want[T comparable](t *testing.T, what string, got, wanted T) {
	t.Helper()
	if got != wanted {
		t.Fatalf("%s: %v, want %v", what, got, wanted)
	}
}

func encodeSubscription(topics ...string) []byte {
	return (&kmsg.ConsumerMemberMetadata{Topics: topics}).AppendTo(nil)
}

func joining(id string, topics ...string) *kmsg.JoinGroupRequest {
	return &kmsg.JoinGroupRequest{
		Group: "g", MemberID: id, SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 300_000,
		ProtocolType: consumerProtocol,
		Protocols:    []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: encodeSubscription(topics...)}},
	}
}

// scene is a coordinator whose time is moved by hand.
type scene struct {
	coordinator
	t       *testing.T
	claims  int // that are not released
	expired int // members
}

const firstJoinDelay = time.Minute // which no slow machine lets pass by itself

func newScene(t *testing.T) *scene {
	s := &scene{t: t}
	s.engine = engine.New(engine.Config{})
	s.joinDelay = firstJoinDelay
	s.bytesMax = groupBytesMax
	s.memberBytesMax = requestBytesMax
	s.countExpired = func(n int) { s.expired += n }
	s.BeginTerm()
	s.saving = true // only a test saves
	t.Cleanup(s.close)
	return s
}

func (s *scene) Show(broker.GroupMember) {}
func (s *scene) Release()                { s.claims-- }

func (s *scene) checkCommit(name string, who identity, generation int32, topics []string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.coordinator.checkCommit(name, who, generation, topics)
}

func (s *scene) after(d time.Duration) {
	then := time.Now().Add(d)
	s.check(then, then)
}

func (s *scene) enter(req *kmsg.JoinGroupRequest) <-chan joined {
	return s.enterAs("", req)
}

// tenantOf is that of a token with one prefix.
func tenantOf(prefix string) tenant {
	if prefix == "" {
		return tenant{}
	}
	return tenantWith("read/" + prefix)
}

func tenantWith(grants string) tenant {
	tokens, err := auth.Parse("t@" + grants)
	if err != nil {
		panic(err)
	}
	r := broker.NewRequest(tokens.Find([]byte("t")), auth.Read, broker.Anywhere)
	r.Engine = new(engine.Engine)
	return tenant{r.Tenant(), r.Reach()}
}

func (s *scene) enterAs(prefix string, req *kmsg.JoinGroupRequest) <-chan joined {
	s.claims++
	topics := subscribed(req, prefix)
	joint := new(engine.Engine).JointName(topics)
	return s.join(req, tenantOf(prefix), client{id: "c", topics: topics, jointName: joint, claim: s})
}

func (s *scene) beat(m joined) int16 {
	return groupCode(s.heartbeat("g", identity{id: m.member}, m.generation))
}

func (s *scene) assign(m joined, to ...joined) <-chan synced {
	req := &kmsg.SyncGroupRequest{Group: "g", MemberID: m.member, Generation: m.generation}
	for _, other := range to {
		req.GroupAssignment = append(req.GroupAssignment,
			kmsg.SyncGroupRequestGroupAssignment{MemberID: other.member, MemberAssignment: []byte(other.member)})
	}
	return s.sync(req, tenant{})
}

// ready returns an answer that must be there.
func ready[T any](t *testing.T, answer <-chan T) T {
	t.Helper()
	want(t, "answers", len(answer), 1)
	return <-answer
}

// pair makes a stable group of two.
func (s *scene) pair(first *kmsg.JoinGroupRequest) (a, b joined) {
	one, two := s.enter(first), s.enter(joining("", "t"))
	s.after(firstJoinDelay)
	a, b = ready(s.t, one), ready(s.t, two)
	want(s.t, "members that each is told of", [2]int{len(a.members), len(b.members)}, [2]int{2, 0})
	waiting := s.assign(b)
	want(s.t, "answers before the leader's sync", len(waiting), 0)
	want(s.t, "a commit before it", groupCode(s.checkCommit("g", identity{id: b.member}, b.generation, nil)),
		rebalanceInProgress)
	want(s.t, "the leader's assignment", string(ready(s.t, s.assign(a, a, b)).assignment), a.member)
	want(s.t, "the other's", string(ready(s.t, waiting).assignment), b.member)
	return a, b
}

func TestRebalanceDropsWhoDoesNotJoin(t *testing.T) {
	s := newScene(t)
	a, b := s.pair(joining("", "t"))
	want(t, "a member that joins again unchanged", ready(t, s.enter(joining(b.member, "t"))).generation, 1)
	want(t, "a stranger's commit", groupCode(s.checkCommit("g", identity{}, -1, nil)), unknownMemberID)

	third := s.enter(joining("", "t"))
	want(t, "heartbeat", s.beat(b), rebalanceInProgress)
	want(t, "a last commit", s.checkCommit("g", identity{id: b.member}, 1, nil), nil)
	again := s.enter(joining(b.member, "t"))
	want(t, "answers while one is missing", len(again), 0)
	s.after(301 * time.Second)
	c, next := ready(t, third), ready(t, again)
	want(t, "generation and leader", [2]any{c.generation, c.leader}, [2]any{int32(2), b.member})
	want(t, "who was dropped", s.beat(a), unknownMemberID)
	want(t, "an old generation", s.beat(b), illegalGeneration)

	waiting := s.assign(c)
	s.after(602 * time.Second) // the leader never syncs
	want(t, "the sync of the other", groupCode(ready(t, waiting).err), rebalanceInProgress)
	want(t, "the leader", s.beat(next), unknownMemberID)
	want(t, "leave", s.leave("g", identity{id: c.member}), nil)
	want(t, "what is left", [4]int{len(s.groups), s.count, s.bytes, s.claims}, [4]int{})
}

func TestStaticMemberKeepsItsAssignment(t *testing.T) {
	s := newScene(t)
	static := joining("", "t")
	static.InstanceID = new("host-1")
	a, b := s.pair(static)
	back := ready(t, s.enter(static))
	want(t, "it is told to assign", back.leader == back.member, false)
	want(t, "its assignment", string(ready(t, s.assign(back)).assignment), a.member)
	want(t, "the other's heartbeat", s.beat(b), 0)
	former := identity{a.member, static.InstanceID, tenant{}}
	want(t, "its former self", groupCode(s.heartbeat("g", former, 1)), fencedInstanceID)
	want(t, "an operator removes it", s.leave("g", identity{instance: static.InstanceID}), nil)
	want(t, "the other's heartbeat", s.beat(b), rebalanceInProgress)
}

func TestSessionsAndTermsEnd(t *testing.T) {
	s := newScene(t)
	short := joining("", "t")
	short.SessionTimeoutMillis = 100_000
	a, b := s.pair(short)
	s.after(170 * time.Second)
	want(t, "heartbeats", [2]int16{s.beat(a), s.beat(b)}, [2]int16{unknownMemberID, rebalanceInProgress})

	waiting := s.enter(joining("", "t"))
	s.EndTerm()
	want(t, "a join at the end of the term", groupCode(ready(t, waiting).err), notCoordinator)
	want(t, "a commit then", s.checkCommit("g", identity{id: b.member}, 1, nil), broker.ErrNotLeader)
	s.BeginTerm()
	want(t, "a commit after it", groupCode(s.checkCommit("g", identity{id: b.member}, 1, nil)), unknownMemberID)
}

// A member stays for up to half an hour after its connection is gone, and only what it is counted for may stay with it.
func TestMemberDoesNotKeepItsRequest(t *testing.T) {
	request, id := make([]byte, 1<<20), strings.Repeat("c", 32<<10)
	kept := []weak.Pointer[byte]{weak.Make(&request[0]), weak.Make(unsafe.StringData(id))}
	req := joining("", "t")
	req.Protocols[0].Metadata = request[:10]
	req.Protocols[0].UnknownTags.Set(9, request[10:])
	m := newMember(req, tenant{}, client{id: id})
	runtime.GC()
	want(t, "request and client id are kept", [2]bool{kept[0].Value() != nil, kept[1].Value() != nil}, [2]bool{})
	runtime.KeepAlive(m)
}

// Java decodes its member id, and could not send half a character back.
func TestALongClientIDIsCutBetweenCharacters(t *testing.T) {
	m := newMember(joining("", "t"), tenant{}, client{id: strings.Repeat("é", clientIDMax)})
	want(t, "the id", m.client.id, strings.Repeat("é", clientIDMax/2))
}

// A node that was paused could not hear the heartbeats.
func TestAPauseEndsNoSession(t *testing.T) {
	s := newScene(t)
	a, _ := s.pair(joining("", "t"))
	s.check(time.Now(), time.Now().Add(time.Hour))
	want(t, "a heartbeat after the pause", s.beat(a), 0)
}

func TestTenantsShareAGroupName(t *testing.T) {
	s := newScene(t)
	static := func(topic string) *kmsg.JoinGroupRequest {
		req := joining("", topic)
		req.InstanceID = new("host-1")
		return req
	}
	one, two := s.enterAs("shop.", static("shop.a")), s.enterAs("bank.", static("bank.a"))
	beside := s.enter(joining("", "bank.a"))
	s.after(firstJoinDelay)
	shop, bank := ready(t, one), ready(t, two)
	want(t, "members that each leader is told of", [2]int{len(shop.members), len(bank.members)}, [2]int{1, 2})
	want(t, "the leader of one without a prefix", ready(t, beside).leader, bank.member)
	impostor := identity{id: bank.member, tenant: tenantOf("shop.")}
	want(t, "a heartbeat in another's name", s.heartbeat("g", impostor, 1), errUnknownMember)
	want(t, "a leave", s.leave("g", impostor), errUnknownMember)

	s.enter(joining("", "bank.a", "shop.a"))
	want(t, "groups once a member links them", s.count, 1)
	s.EndTerm()
	want(t, "claims", s.claims, 0)
}

func TestATenantLeavesCapacityForOthers(t *testing.T) {
	s := newScene(t)
	s.bytesMax = 100 * memberBytes
	for range 100 {
		s.enterAs("shop.", joining("", "shop.a"))
	}
	want(t, "its next join", ready(t, s.enterAs("shop.", joining("", "shop.a"))).err, errGroupsFull)
	want(t, "refusals of another's", len(s.enterAs("bank.", joining("", "bank.a"))), 0)
}

// A member that waits has no session, and the others wait for it. So no wait may outlast its group.
func TestLinkingGroupsEndsTheirWaits(t *testing.T) {
	s := newScene(t)
	s.enterAs("shop.", joining("", "shop.a"))
	s.enter(joining("", "bank.a"))
	follower := s.enter(joining("", "bank.a"))
	s.after(firstJoinDelay)
	s.enterAs("shop.", joining("", "shop.a")) // one group prepares a rebalance
	syncing := s.assign(ready(t, follower))   // and the other completes one
	both := s.enter(joining("", "bank.a", "shop.a"))
	s.after(time.Hour)
	want(t, "members once the silent ones are gone", len(ready(t, both).members), 1)
	want(t, "the sync", ready(t, syncing).err, errRebalance)
}

func TestOnlyAMemberLinksGroups(t *testing.T) {
	s := newScene(t)
	shop, bank := s.enterAs("shop.", joining("", "shop.a")), s.enterAs("bank.", joining("", "bank.a"))
	asking := joining("", "bank.a", "shop.a")
	asking.Version = 4
	want(t, "who only asks for an id", groupCode(ready(t, s.enter(asking)).err), memberIDRequired)
	s.after(firstJoinDelay)
	want(t, "members that one tenant is told of", len(ready(t, shop).members), 1)
	want(t, "and the other", len(ready(t, bank).members), 1)
}

func TestLinkingGroupsShowsATenantNothingForeign(t *testing.T) {
	s := newScene(t)
	shop := s.enterAs("shop.", joining("", "shop.a"))
	s.enter(joining("", "bank.a", "shop.b"))
	s.enter(joining("", "shop.a", "shop.b"))
	s.after(firstJoinDelay)
	want(t, "members that the tenant is told of", len(ready(t, shop).members), 0)
}

// Tokens with several grants can be one tenant, and yet reach different topics.
func TestOneTenantWithDifferentRights(t *testing.T) {
	s := newConsumerScene(t, map[string]uint32{"secret": 1, "t": 1})
	narrow, wide := tenantWith("read=t"), tenantWith("read=t,read=secret")
	p := s.addConsumer("id", "secret", "t")
	p.who.tenant = wide
	want(t, "the join", s.serve(p.request(), p.who).err, nil)
	if _, m := s.consumerOf("g", identity{"id", nil, narrow}); m != nil || len(s.list(inAllGroups(narrow))) > 0 {
		t.Error("a token finds a member whose topics it does not reach")
	}
	want(t, "groups of the token that does", len(s.list(inAllGroups(wide))), 1)
}

func inAllGroups(t tenant) func(string) (tenant, bool) {
	return func(string) (tenant, bool) { return t, true }
}
