package console_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit/reverseproxy"
)

// No dialog saves over a state that it has not shown.

// race is a dialog whose thing another client changes while it is open.
type race struct {
	before    string // requests, as calls takes them
	view      string
	opens     string
	fills     []string // labels and values
	meanwhile string   // requests
	sends     string
	says      string // of the change
	done      string // once it is opened and sent again
}

const (
	pipelineOf = "POST /broker/sql CREATE OR REPLACE PIPELINE p INTO out AS SELECT %s FROM t"
	topicAnew  = "DELETE /broker/topics/u\nPOST /broker/topics/u/produce?partition=0 1"
	scheduleOf = `PUT /broker/schedules/s {"cron":"@daily","topic":"t","value":%q}`
	linkOf     = `PUT /broker/links/l {"remote":"centre","push":"t","key_prefix":%q,"paused":%t}`
	commitOf   = `POST /broker/commit {"topic":%q,"group":"g","partition":0,"offset":%d}`
	madeAnew   = "It was deleted and created again."
)

func confirming(name string) []string { return []string{"Type " + name + " to confirm", name} }

var races = []race{
	{
		before: "POST /broker/topics {\"name\":\"t\",\"partitions\":1}\n" +
			"POST /broker/topics/t/produce-ndjson [1]\n" + fmt.Sprintf(pipelineOf, "a"),
		view: "#/pipelines/p", opens: "Change", meanwhile: fmt.Sprintf(pipelineOf, "b"),
		sends: "Replace the definition", says: "SELECT b FROM t", done: "Pipeline p is changed.",
	},
	{
		opens: "Pause", meanwhile: "DELETE /broker/pipelines/p\n" + fmt.Sprintf(pipelineOf, "b"),
		sends: "Pause the pipeline", says: madeAnew, done: "Pipeline p is paused.",
	},
	{
		opens: "Resume", meanwhile: fmt.Sprintf(pipelineOf, "c"),
		sends: "Resume the pipeline", says: "SELECT c FROM t", done: "Pipeline p is resumed.",
	},
	{
		opens: "Delete", fills: confirming("p"), meanwhile: fmt.Sprintf(pipelineOf, "d"),
		sends: "Delete the pipeline", says: "SELECT d FROM t", done: "Pipeline p is deleted.",
	},
	{
		view: "#/topics", opens: "Retention by pattern", fills: []string{"Pattern", "x*", "Keep for", "7"},
		meanwhile: `POST /broker/retention {"pattern":"x*","max_bytes":5000000}`,
		sends:     "Save", says: "no time limit, 5,000,000 bytes", done: "Retention of x* is changed.",
	},
	{
		before: "POST /broker/topics/u/produce?partition=0 1",
		view:   "#/topics/u", opens: "Change retention", fills: []string{"Keep for", "7"},
		meanwhile: `POST /broker/retention {"topic":"u","max_bytes":9000000}`,
		sends:     "Save", says: "9,000,000 bytes", done: "Retention of u is changed.",
	},
	{
		opens: "Add partitions", fills: []string{"Partitions in all", "20"},
		meanwhile: `POST /broker/topics/u/partitions {"partitions":10}`,
		sends:     "Add", says: "The number of partitions is now: 10", done: "u has 20 partitions now.",
	},
	{
		opens: "Delete old messages", fills: []string{"Delete before", "end"}, meanwhile: topicAnew,
		sends: "Delete the messages", says: madeAnew, done: "Deleted 1 message",
	},
	{
		opens: "Change tiering", meanwhile: topicAnew, sends: "Start", says: madeAnew, done: "u is now tiered.",
	},
	{
		opens: "Change the interval", fills: []string{"Upload within (minutes)", "5"},
		meanwhile: `PUT /broker/topics/u/tier {"upload_ms":120000}`,
		sends:     "Save", says: "120,000 ms", done: "The upload interval of u is changed.",
	},
	{
		opens: "Change what stays on disk", meanwhile: `PUT /broker/topics/u/tier {"local_bytes":7000000}`,
		sends: "Save", says: "7,000,000 bytes", done: "What stays on disk of u is changed.",
	},
	{
		opens: "Change tiering", meanwhile: `PUT /broker/topics/u/tier {"local_bytes":0}`,
		sends: "Stop", says: "no size limit", done: "u is no longer tiered.",
	},
	{
		opens: "Delete", fills: confirming("u"), meanwhile: "PUT /broker/queues/u/late {}",
		sends: "Delete the topic", says: "The list of its queues is now: late", done: "Topic u is deleted.",
	},
	{
		before: `POST /broker/topics {"name":"c","partitions":1}`,
		view:   "#/topics/c", opens: "Change compaction", fills: confirming("c"),
		meanwhile: "DELETE /broker/topics/c\n" + `POST /broker/topics {"name":"c","partitions":1}`,
		sends:     "Compact the topic", says: madeAnew, done: "c is now compacted.",
	},
	{
		before: fmt.Sprintf(commitOf, "t", 0) + "\n" + fmt.Sprintf(commitOf, "c", 0),
		view:   "#/groups/g", opens: "Reset offsets", fills: []string{"Topic", "t"},
		meanwhile: fmt.Sprintf(commitOf, "t", 1),
		sends:     "Reset", says: "The offset in t/0 is now: 1", done: "The offsets of g are reset.",
	},
	{
		opens: "Remove a topic", fills: []string{"Topic", "t"}, meanwhile: fmt.Sprintf(commitOf, "t", 1),
		sends: "Delete its offsets", says: "t/0 is now: 1", done: "Its offsets in that topic are deleted.",
	},
	{
		opens: "Delete", fills: confirming("g"), meanwhile: fmt.Sprintf(commitOf, "t", 1),
		sends: "Delete the group", says: "t/0 is now: 1", done: "Group g is deleted.",
	},
	{
		before: "PUT /broker/queues/t/q {}",
		view:   "#/queues/t/q", opens: "Change settings", fills: []string{"Lease (seconds)", "90"},
		meanwhile: `PUT /broker/queues/t/q {"max_attempts":17}`,
		sends:     "Save", says: "is now: 17", done: "The settings are changed.",
	},
	{
		opens: "Pause", meanwhile: `PUT /broker/queues/t/q {"max_attempts":18}`,
		sends: "Pause it", says: "is now: 18", done: "The queue is paused.",
	},
	{
		opens: "Purge", fills: confirming("q"), meanwhile: `PUT /broker/queues/t/q {"max_attempts":19}`,
		sends: "Purge it", says: "is now: 19", done: "Cancelled 1 job.",
	},
	{
		before: fmt.Sprintf(scheduleOf, "a"),
		view:   "#/runners/s", opens: "Run now", meanwhile: fmt.Sprintf(scheduleOf, "b"),
		sends: "Produce its message", says: "The value is now: b", done: "The message is produced.",
	},
	{
		opens: "Pause", meanwhile: fmt.Sprintf(scheduleOf, "c"),
		sends: "Pause the schedule", says: "The value is now: c", done: "Schedule s is paused.",
	},
	{
		opens: "Delete", fills: confirming("s"), meanwhile: fmt.Sprintf(scheduleOf, "d"),
		sends: "Delete the schedule", says: "The value is now: d", done: "Schedule s is deleted.",
	},
	{
		before: fmt.Sprintf(linkOf, "a", true),
		view:   "#/runners/link/l", opens: "Resume",
		meanwhile: "DELETE /broker/links/l\n" + fmt.Sprintf(linkOf, "b", true),
		sends:     "Resume the link", says: "Key prefix is now: b", done: "Link l is resumed.",
	},
	{
		opens: "Delete", fills: confirming("l"), meanwhile: "DELETE /broker/links/l\n" + fmt.Sprintf(linkOf, "c", true),
		sends: "Delete the link", says: "Key prefix is now: c", done: "Link l is deleted.",
	},
	{
		before: "PUT /v1/stream/a/b first",
		view:   "#/streams/a/b", opens: "Delete", fills: confirming("a/b"),
		meanwhile: "DELETE /v1/stream/a/b\nPUT /v1/stream/a/b",
		sends:     "Delete the stream", says: madeAnew, done: "Stream a/b is deleted.",
	},
	{
		before: "PUT /kv/n/a%2Fb%25 1",
		view:   "#/kv/n/a%2Fb%25", opens: "Change", meanwhile: "PUT /kv/n/a%2Fb%25 2",
		sends: "Write", says: "was changed in the meantime", done: "its CAS is now 3.",
	},
}

// calls sends a request for each line: a method, a target, and perhaps a body.
func calls(t *testing.T, s node, lines string) {
	t.Helper()
	c := s.Connect(t)
	defer c.Close()
	for line := range strings.Lines(lines) {
		parts := strings.SplitN(strings.TrimSpace(line)+" ", " ", 3)
		c.MustDo(t, parts[0], parts[1], strings.TrimSpace(parts[2]))
	}
}

// refuses waits until the open dialog has an error with that part.
func (p *tab) refuses(part string) {
	p.Helper()
	p.until(`document.querySelector("dialog[open] .notice")?.textContent.includes(` + quoted(part) + `)`)
}

// runRaces also counts the page's writes, of which a refused dialog must send none. Only the server judges a key's.
func (p *tab) runRaces(other node) {
	p.run(`const real = fetch;
		window.writes = 0;
		window.fetch = (url, o) => {
			if (o.method !== "GET" && !/\/kv\/|\/search/.test(url) && !o.body?.includes?.("dry_run")) writes++;
			return real(url, o);
		}`)
	for _, r := range races {
		calls(p.T, other, r.before)
		if r.view != "" {
			p.run(`document.querySelector("main").replaceChildren(); location.hash = ` + quoted(r.view))
		}
		open := func() {
			p.press(r.opens)
			p.until(`document.querySelector("dialog[open]")`)
			for i := 0; i < len(r.fills); i += 2 {
				p.fill(r.fills[i], r.fills[i+1])
			}
			p.until(`document.querySelector("dialog[open] [type=submit]:enabled")`)
		}
		open()
		calls(p.T, other, r.meanwhile)
		p.run(`writes = 0`)
		p.press(r.sends)
		p.refuses(r.says)
		if writes := p.ask(`writes`); writes != "0" {
			p.Errorf("%q has sent %s writes before its refusal", r.sends, writes)
		}
		p.press("Cancel")
		open()
		p.press(r.sends)
		p.sees(r.done)
	}
	mustSay(p.T, other, "/broker/retention", `"pattern":"x*","ttl_ms":604800000`)
	mustSay(p.T, other, "/broker/queues/t/q", `"lease_ms":90000`)
	mustSay(p.T, other, "/kv/n/a%2Fb%25", `"value":"Mg=="`)
}

// prefixed starts a proxy that serves a node below a path, and returns that address, without its scheme.
func prefixed(t *testing.T, addr string) string {
	const prefix = "/tools/ayder"
	proxy := reverseproxy.Start(t, addr, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if !strings.HasPrefix(r.URL.Path, prefix+"/") && r.URL.Path != "/favicon.ico" {
			t.Errorf("%s was asked for", r.URL)
		}
		http.StripPrefix(prefix, server).ServeHTTP(w, r)
	})
	return strings.TrimPrefix(proxy, "http://") + prefix
}

func TestDialogsBehindAPrefix(t *testing.T) {
	p := newTab(t)
	s := servertest.Start(t, servertest.Options{Env: tokens, Args: []string{"--tier-to", servertest.TierDir}})
	p.open(prefixed(t, s.Addr), "dev", "#/schemas")
	p.runRaces(s)
	p.mustBeClean()
}

func TestDialogsOnAFollower(t *testing.T) {
	p := newTab(t)
	c := startCluster(t, "AYDER_TIER_TO="+servertest.TierDir)
	p.open(c.Nodes[1].Addr(), "dev", "#/schemas")
	p.sees("follower · ready")
	p.runRaces(c.Machine(c.Nodes[0]))
	p.mustBeClean()
}

// The pages that only read, and the editors, which send their changes without a dialog.
func TestEveryViewOnAFollowerBehindAPrefix(t *testing.T) {
	p := newTab(t)
	c := startCluster(t)
	leader := c.Machine(c.Nodes[0])
	furnish(t, leader)
	p.open(prefixed(t, c.Nodes[1].Addr()), "dev", "#/schemas")
	p.run(`sessionStorage.setItem("ayder.namespaces", '["settings"]')`)
	for _, v := range views {
		p.shown(v)
		const errors = `[...document.querySelectorAll("main .notice:not(.info)")].filter((n) => n.checkVisibility())`
		if said := p.ask(errors + `.map((n) => n.textContent)`); said != "" {
			t.Errorf("%s says %s", v.hash, said)
		}
	}
	p.view("#/produce/fresh")
	p.fill("Value", `{"n":41}`)
	p.run(`document.querySelector("form.panel").requestSubmit()`)
	p.sees("offset 0. Durable")
	p.view("#/sql/fresh")
	p.sql("SELECT n + 1 AS n FROM fresh")
	p.column("Rows", 1, "42")
	p.sql("CREATE PIPELINE more INTO larger AS SELECT n + 2 AS n FROM fresh")
	p.sees("to larger")
	p.press("Show its rows")
	p.sees(`{"n":43}`)

	p.view("#/cluster")
	p.press("Remove " + c.Nodes[2].ID)
	p.fill("Type "+c.Nodes[2].ID+" to confirm", c.Nodes[2].ID)
	c.Begin(c.Nodes[3])
	post(t, leader, "/ha/membership/add",
		fmt.Sprintf(`{"node_id":%q,"advertise_addr":%q}`, c.Nodes[3].ID, c.Nodes[3].RaftAddr()))
	p.row(c.Nodes[3].ID, "learner")
	p.press("Remove the node")
	p.refuses("Node " + c.Nodes[3].ID + " is now: a learner")
	p.mustBeClean()
}

// Its own copy may lack what another client has just changed, so a follower does not judge by that.
func TestNoChangeIsCheckedAgainstAFollowersOwnCopy(t *testing.T) {
	p := newTab(t)
	c := startCluster(t, "RF_HA_FORWARD=0")
	post(t, c.Machine(c.Nodes[0]), "/broker/topics", `{"name":"t","partitions":1}`)
	p.open(c.Nodes[1].Addr(), "dev", "#/topics/t")
	p.sees("in 1 partition")
	p.press("Add partitions")
	p.hold("/partitions")
	p.press("Add")
	p.refuses("Nothing was changed: this node is not the leader")
	p.mustBeClean()
}

func TestADeadLetterThatWasGivenBackIsNotDiscarded(t *testing.T) {
	p, s := newTab(t), server(t)
	deadLetter(t, s)
	p.open(s.Addr, "dev", "#/queues/jobs/mail")
	p.fill("Show", "dead")
	p.sees("Retry")
	p.press("Discard")
	p.sees("Yes, discard")
	post(t, s, "/broker/queues/jobs/mail/redrive", "")
	p.press("Yes, discard")
	p.refuses("no longer a dead letter")
	mustSay(t, s, "/broker/queues/jobs/mail", `"cancelled":0`)
}

func TestAPageSaysOnlyThatItsThingIsGone(t *testing.T) {
	p, s := newTab(t), server(t)
	furnish(t, s)
	post(t, s, "/broker/commit", `{"topic":"orders","group":"idle","partition":0,"offset":2}`)
	for _, c := range []struct{ view, shows, path string }{
		{"#/pipelines/copy", "running", "/broker/pipelines/copy"},
		{"#/groups/idle", "nobody has joined", "/broker/groups/idle"},
		{"#/queues/jobs/mail", "Give dead letters back", "/broker/queues/jobs/mail"},
		{"#/runners/nightly", "Next tick", "/broker/schedules/nightly"},
		{"#/runners/link/up", "Last contact", "/broker/links/up"},
		{"#/streams/chat/1", "hello", "/v1/stream/chat/1"},
		{"#/topics/orders", "in 2 partitions", "/broker/topics/orders"},
	} {
		p.open(s.Addr, "dev", c.view)
		p.sees(c.shows)
		calls(t, s, "DELETE "+c.path)
		p.until(`document.querySelector("main .notice").checkVisibility() &&
			![...document.querySelectorAll("main :is(button, .tile, .panel)")].some((n) => n.checkVisibility())`)
	}
	post(t, s, "/broker/topics", `{"name":"orders","partitions":3}`)
	p.sees("in 3 partitions")
}
