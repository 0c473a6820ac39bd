package integration

import (
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/engine"
)

// names gives a request a name of some kind.
type names func(kind string) string

// party is a tenant, which owns a prefix. What it has is made when a request first needs it.
type party struct {
	*walk
	number int
	mark   string // is in all its names and values
	made   map[string]string
}

func (t *party) token() string { return fmt.Sprintf("t%d", t.number) }

func (t *party) prefix() string { return fmt.Sprintf("t.%d.", t.number) }

// name is what the tenant calls a thing. No name begins another, so that one can be told from the rest of a text.
func (t *party) name(kind string) string {
	name := fmt.Sprintf("%s-%s-%d.x", t.mark, kind, t.number)
	if nameKinds[kind].guard == byPrefix {
		return t.prefix() + name
	}
	return name
}

func (t *party) get(kind string) string {
	if _, has := t.made[kind]; !has {
		t.made[kind] = nameKinds[kind].make(t, t.name(kind))
	}
	return t.made[kind]
}

// must sends a request like those of the table, with the tenant's names.
func (t *party) must(format string, args ...any) answer {
	return t.asRoot(route("", fmt.Sprintf(format, args...)), t.get)
}

// nameKind is a kind of name that a request can carry.
type nameKind struct {
	guard guard
	make  func(t *party, name string) string
}

// guard is what happens to a request with another tenant's name. In no case may it see or change what that tenant has.
type guard int

const (
	byPrefix guard = iota // it is refused
	byID                  // the same, for a number that the server has issued
	free                  // it may succeed, like one with a name that nobody uses
	opaque                // the same, for a text that the server has issued
	follows               // no name, but it belongs to the tenant's other names
	ownOnly               // no name: a constant, or a step that prepares the request
)

var nameKinds map[string]nameKind

func init() {
	named := func(_ *party, name string) string { return name }
	constant := func(v string) nameKind { return nameKind{ownOnly, func(*party, string) string { return v }} }
	after := func(g guard, request string) nameKind {
		return nameKind{g, func(t *party, name string) string { t.must(request, name); return name }}
	}
	step := func(requests func(t *party)) nameKind {
		return nameKind{ownOnly, func(t *party, _ string) string { requests(t); return "" }}
	}
	field := func(g guard, request, pattern string) nameKind {
		return nameKind{g, func(t *party, _ string) string { return t.must("%s", request).find(pattern) }}
	}
	const nextOffset = `Stream-Next-Offset: ([\w.-]+)`
	nameKinds = map[string]nameKind{
		"topic":          {byPrefix, makeTopic},
		"topic2":         {byPrefix, makeTopic},
		"topic3":         after(byPrefix, `POST /broker/topics {"name":%q,"partitions":1}`),
		"topicID":        {byID, makeTopicID},
		"idempotencyKey": {free, named},
		"producer":       {opaque, makeProducer},
		"cursor":         field(opaque, "GET /broker/consume/{topic}/g?limit=1", `"cursor":"(.*?)"`),
		"confirm":        field(follows, "GET /broker/delete-topics?pattern={topic}*", `"confirm":"(.*?)"`),
		"feedToken":      field(opaque, "GET /feed/{topic}", `"token":"(.*?)"`),
		"feedCursor":     field(opaque, "GET /feed/{topic}?n=1&cursor0=_first&pagesizehint=1", `"cursor":"(.*?)"`),

		"group": {free, makeGroup},
		"member": after(free,
			`POST /broker/groups/{group}/join {"member":%q,"topics":["{topic}"],"session_ms":300000}`),
		"generation":      field(follows, `POST /broker/groups/{group}/heartbeat {"member":"{member}"}`, generation),
		"kafkaGroup":      {free, makeKafkaGroup},
		"consumerGroup":   {free, makeConsumerGroup},
		"kafkaMember":     {opaque, madeWithKafkaGroup("kafkaMember")},
		"kafkaGeneration": {follows, madeWithKafkaGroup("kafkaGeneration")},
		"receipt":         field(byID, "POST "+queueRoute+"/take?lease_ms=3600000", `"receipt":"(.*?)"`),
		"newQueue":        step(func(t *party) { t.must("DELETE " + queueRoute) }),
		"remote":          {byPrefix, func(t *party, _ string) string { return t.prefix() + "remote" }},
		"endpoint":        step(func(t *party) { t.must("PUT " + queueRoute + pausedPush) }),

		"ns":  {byPrefix, makeNamespace},
		"key": {free, named},

		"stream":       {byPrefix, makeStream},
		"source":       {byPrefix, makeStream},
		"streamOffset": field(opaque, "GET /v1/stream/{stream}", nextOffset),
		"sourceOffset": field(opaque, "GET /v1/stream/{source}", nextOffset),
		"noKey":        step(func(t *party) { t.must("DELETE /kv/{ns}/{key}") }),
		"newStream":    step(func(t *party) { t.must("DELETE /v1/stream/{stream}") }),
		"forkOfForeign": step(func(t *party) {
			t.must("PUT /v1/stream/{stream}?{newStream}\nStream-Forked-From: /v1/stream/%s\nStream-Fork-Offset: -1",
				t.foreign.get("source"))
		}),

		"pipeline": after(byPrefix, `POST /broker/pipelines {"name":%q,"join":`+joined+`,"into":"{topic3}"}`),
		"schedule": after(byPrefix, `PUT /broker/schedules/%s `+leapDays),
		"link":     after(byPrefix, `PUT /broker/links/%s `+pausedLink),
		"subject":  {free, makeSubject},
		"version":  constant("1"),
		"newName":  {ownOnly, named},

		"partition": constant("0"), "page": constant("concepts"), "file": constant("console.css"),
		"schema":   field(ownOnly, "GET /registry/subjects/{subject}/versions/1", `"id":(\d+)`),
		"profile":  constant("threadcreate"),
		"piece":    {ownOnly, makePiece},
		"leader":   {ownOnly, func(t *party, _ string) string { return t.leaderID }},
		"raftAddr": {ownOnly, func(t *party, _ string) string { return t.raftAddr }},
	}
}

const generation = `"generation":(\d+)`

func makeTopic(t *party, name string) string {
	t.must(`POST /broker/topics {"name":%q,"partitions":1}`, name)
	t.must("POST /broker/topics/%s/produce-ndjson?partition=0 "+`{"n":1,"v":"%s"}`, name, t.mark)
	t.must(`POST /broker/topics/%s/produce?key=%s&idempotency_key=%s {"n":2,"v":%q}`,
		name, t.name("key"), t.name("idempotencyKey"), t.mark)
	return name
}

func makeTopicID(t *party, _ string) string {
	got := t.asRoot(request("", 0, func(n names) kmsg.Request {
		return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(n("topic"))}}}
	}), t.get)
	return got.find(`"TopicID":(\[.*?\])`)
}

func makeProducer(t *party, _ string) string {
	id := strconv.Itoa(7_000_000_000 + t.number)
	t.asRoot(request("", 0, func(n names) kmsg.Request { return produceRequest(n("topic"), id, 0) }), t.get)
	return id
}

// makeGroup makes a consumer group with an offset, and a queue group.
func makeGroup(t *party, name string) string {
	t.must(`POST /broker/commit {"topic":"{topic}","group":%q,"partition":0,"offset":1}`, name)
	t.must("PUT /broker/queues/{topic}/%s", name)
	return name
}

func makeKafkaGroup(t *party, name string) string {
	got := t.asRoot(request("", 0, func(n names) kmsg.Request { return joinRequest(name, n("topic")) }), t.get)
	member, generation := got.find(`"MemberID":"(.*?)"`), got.find(`"Generation":(\d+)`)
	t.made["kafkaMember"], t.made["kafkaGeneration"] = member, generation
	t.asRoot(request("", 0, func(n names) kmsg.Request {
		assignment := (&kmsg.ConsumerMemberAssignment{
			Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: n("topic"), Partitions: []int32{0}}},
		}).AppendTo(nil)
		return &kmsg.SyncGroupRequest{
			Group: name, MemberID: member, Generation: generationOf(n),
			GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{
				{MemberID: member, MemberAssignment: assignment},
			},
		}
	}), t.get)
	return name
}

// makeConsumerGroup makes one of Kafka's newer protocol.
func makeConsumerGroup(t *party, name string) string {
	t.asRoot(request("", 0, func(n names) kmsg.Request { return consumerJoinRequest(name, n("topic")) }), t.get)
	return name
}

func madeWithKafkaGroup(kind string) func(*party, string) string {
	return func(t *party, _ string) string { t.get("kafkaGroup"); return t.made[kind] }
}

// makeNamespace puts all tenants' keys into one bucket, whose changes a watch reads.
func makeNamespace(t *party, name string) string {
	for n := 0; ; n++ {
		if ns := name + strconv.Itoa(n); engine.KVBucketOf([]byte(ns)) == 0 {
			t.must("PUT /kv/%s/{key} %s-value", ns, t.mark)
			return ns
		}
	}
}

func makeStream(t *party, name string) string {
	t.must("PUT /v1/stream/%s/a %q"+asJSON, name, t.mark)
	return name + "/a"
}

// makeSubject makes a subject with a version and a level.
func makeSubject(t *party, name string) string {
	name = t.prefix() + name
	t.must("POST /registry/subjects/%s/versions %s", name, someSchema)
	t.must(`PUT /registry/config/%s {"compatibility":"FULL"}`, name)
	return name
}

func makePiece(t *party, _ string) string {
	list := t.must("GET /admin/backup")
	return list.find(`"name":"(.*?)"`) + "@" + list.find(`"name":".*?","id":"(.*?)"`)
}

// views show a tenant all that it has.
var views = []expectation{
	route("", "GET /broker/topics"),
	route("", "GET /broker/topics/{topic}"),
	route("", "GET /broker/groups"),
	route("", "GET /broker/groups/{group}"),
	route("", "GET /broker/queues"),
	route("", "GET /broker/pipelines"),
	route("", "GET /broker/schedules"),
	route("", "GET /broker/links"),
	route("", "GET /broker/streams"),
	route("", "GET /registry/subjects"),
	route("", "GET /registry/config/{subject}"),
	route("", "GET /kv/{ns}"),
	request("", 0, describeRequest),
	// This is a duplicate for as long as nobody has fenced the producer.
	request("", 0, func(n names) kmsg.Request { return produceRequest(n("topic"), n("producer"), 0) }),
}
