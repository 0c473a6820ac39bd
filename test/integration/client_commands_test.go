package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
)

// refuses checks a command's exit status and a part of its error.
func (u typist) refuses(command string, code int, why string) {
	u.t.Helper()
	out, got := clitest.Run(u.t, u.addr, "", strings.Fields(command)...)
	if got != code || !strings.Contains(out, why) {
		u.t.Errorf("%s: exit status %d, want %d and %q: %s", command, got, code, why, out)
	}
}

// shows checks what a terminal shows against a regular expression.
func (u typist) shows(command, pattern string) {
	u.t.Helper()
	if out := u.terminal(command); !regexp.MustCompile(pattern).MatchString(out) {
		u.t.Errorf("%s shows %q, want %s", command, out, pattern)
	}
}

// meanwhile starts a command, and returns where its output arrives when it has ended.
func (u typist) meanwhile(command string) <-chan string {
	done := make(chan string, 1)
	go func() {
		out, _ := clitest.Run(u.t, u.addr, "", strings.Fields(command)...)
		done <- out
	}()
	return done
}

func TestClientFormats(t *testing.T) {
	u := newTypist(t)
	u.pipe(`{"key":"k","value":"%k","ts_ms":5,"headers":{"b":"2","a":"1"}}`+"\n"+
		`{"value":"\u001b[2J\u202e","ts_ms":6}`, "produce t --envelope --partition 3")
	mustBeSameLines(t, u.pipe("", `consume t --format %t/%p@%o,%T\t%K:%k\x00%S:%s|%h|100%%\\n\n`),
		"t/3@0,5\t1:k\x002:%k|b=2,a=1|100%\\n\nt/3@1,6\t-1:\x007:\x1b[2J\u202e||100%\\n\n")
	u.shows("consume t --limit 1 -o json", `"headers":{"b":"2","a":"1"}`)
	u.shows("consume t --limit 1 --format %d", `^19\S+T\S+\.005`)
	u.shows("consume t -o table", `^PARTITION OFFSET TIME KEY VALUE 3 0 19.* k %k 3 1 .* - "\\x1b\[2J\\u202e"$`)
	mustBeSameLines(t, u.pipe("", "consume t -o table --limit 1"), u.pipe("", "consume t --format table --limit 1"))
	u.pipe(`{"value":"","header_pairs":[["a","MQ=="],["a","Mg=="],["a","/w=="]]}`, "produce repeated --envelope")
	u.shows("consume repeated --format %h", "^a=1,a=2,a_b64=/w==$")
	u.refuses("consume t --format %z", 2, "no %z")
	u.refuses("consume t --format %s%", 2, "no %;")
	u.refuses(`consume t --format %s\q`, 2, `no \q`)
}

func TestClientShowsUnitsOnATerminal(t *testing.T) {
	u := newTypist(t)
	u.pipe("", "topic create t --partitions 1 --ttl 36h")
	u.pipe(strings.Repeat("x", 3072), "produce t")
	u.pipe("", "queue take t g")
	u.shows("topic list", "TTL MAX_BYTES MESSAGES BYTES t 1 sealed 1.5d unset 1 3(.1)?KiB$")
	u.shows("topic describe t", "ttl 1.5d, max_bytes unset .* 3(.1)?KiB$")
	u.shows("queue describe t g", "LEASE MAX_ATTEMPTS .* 30s 5 1s 5m ")
	if piped := u.pipe("", "topic list"); !regexp.MustCompile(`sealed +129600000 +0 +1 +3\d{3}\n`).MatchString(piped) {
		t.Errorf("a script gets %s", piped)
	}
}

func TestClientSearches(t *testing.T) {
	u := newTypist(t)
	u.pipe(`{"key":"a","value":{"id":7,"to":"Köln"}}`+"\n"+`{"key":"b","value":{"id":"7"},"headers":{"h":"v"}}`+"\n"+
		`{"key":"c","value_b64":"/w=="}`+"\n"+strings.Repeat(`{"key":"x","value":"hay"}`+"\n", 1100),
		"produce t --envelope --partition 1")
	for flags, keys := range map[string]string{
		"Köln": "a", "KÖLN": "", "KÖLN -i": "a", "--key B -i": "b", "--field id=7": "ba", "--field id=7 --oldest": "ab",
		"7 --header h=v": "b", "Köln --partition 0": "", "hay": strings.Repeat("x", 50),
		"--limit 0": strings.Repeat("x", 1100) + "cba", "--limit 1003 --oldest": "abc" + strings.Repeat("x", 1000),
	} {
		if got := u.pipe("", "search t --format %k "+flags); got != keys {
			t.Errorf("%s finds %q, want %q", flags, got, keys)
		}
	}
	mustBeSameLines(t, u.pipe("", "search t --oldest --limit 3 -o json"), u.pipe("", "consume t --limit 3 -o json"))
	u.shows("search t hay --limit 1", "^PARTITION .* x hay stopped at --limit 1")
	u.shows("search t needle", "^no message matches$")
	u.shows("search t --field id=007", `"id" has the wrong type in 1 of`)
	u.pipe(`{"id":7}`, "produce numbers")
	u.refuses("search numbers --field id=007", 1, "no value of id is usable")
	u.refuses("search t --field id", 2, "NAME=VALUE")
	u.refuses("search t --key \xff", 2, "not UTF-8")
	u.refuses("search none", 4, "unknown_topic")
}

func TestPipelinesCountUnusableValues(t *testing.T) {
	u := newTypist(t)
	u.pipe(`{"n":1,"s":"1"}`, "produce t")
	for name, definition := range map[string]string{
		"query": `{"source":{"topic":"t"},"filter":[{"field":"s","op":"gt","value":0}]}`,
		"join":  `{"left":{"topic":"t"},"right":{"topic":"t"},"on":{"left_key":"n","right_key":"s"}}`,
	} {
		u.pipe("", "topic create "+name)
		u.pipe(fmt.Sprintf(`{"name":%q,"into":%[1]q,%[1]q:%s}`, name, definition), "pipeline create -")
		testkit.Eventually(t, "a warning of the "+name, func() bool {
			return strings.Contains(u.terminal("pipeline describe "+name), `"s" has the wrong type in 1 of`)
		})
	}
}

func TestClientMakesTickets(t *testing.T) {
	u := newTypist(t)
	hook := strings.TrimSpace(u.pipe("", "ticket -X post /broker/topics/t/produce?key=k"))
	r, err := http.Post(hook, "text/plain", strings.NewReader("hello"))
	testkit.Must(t, err)
	r.Body.Close()
	u.shows("consume t --format %k=%s", "^k=hello$")
	u.shows("ticket /kv/a/b --ttl 0 -o json", `"expires_ms":null`)
	u.refuses("ticket -X DELETE /broker/topics/t", 1, "does not accept a ticket")
}

func TestClientStreams(t *testing.T) {
	u := newTypist(t)
	u.pipe("", "stream create chat/1? --type application/json --ttl 1h")
	u.pipe("", "stream create log")
	followed := u.meanwhile("stream read chat/1? -f")
	u.pipe("[{\n\"a\": 1},2]", "stream append chat/1?")
	u.pipe("", "stream append chat/1? 3")
	u.pipe("\xff\r\n", "stream append log")
	mustBeSameLines(t, u.pipe("", "stream read log"), "\xff\r\n")
	u.pipe("", "stream close chat/1?")
	mustBeSameLines(t, <-followed, "{\"a\":1}\n2\n3\n")
	u.refuses("stream append chat/1? 4", 5, "closed")
	u.shows("stream list chat/", `EXPIRES chat/1\? application/json 2 true 2\d{3}-\S+ \S+$`)
	u.pipe("", "stream delete chat/1?")
	u.shows("stream list", "EXPIRES log text/plain 1 false -$")
	u.refuses("stream append chat/1? 4", 4, "unknown_stream")
}

func TestClientJoinsAGroup(t *testing.T) {
	u := newTypist(t)
	u.pipe("", "topic create t --partitions 2")
	const member = "consume t --group g --join --limit 1"
	first, second := u.meanwhile(member), u.meanwhile(member)
	clitest.Await(t, u.addr, []string{"group", "list"}, 0, `"members":2`, `"stable"`)
	u.pipe("a", "produce t --partition 0")
	u.pipe("b", "produce t --partition 1")
	if got := []string{<-first, <-second}; !slices.Contains(got, "a\n") || !slices.Contains(got, "b\n") {
		t.Errorf("the members printed %q", got)
	}
	u.pipe(`{"key":"k","null":true}`+"\n"+`{"value":""}`+"\n"+`{"value":"left"}`, "produce t --envelope --partition 0")
	want := u.pipe("", "consume t --group g --limit 2 -o json")
	mustBeSameLines(t, u.pipe("", "consume t --group g --join --limit 2 -o json"), want)
	u.shows("group list", "g empty 0 2 1 0 t$")
	u.refuses("consume t --join", 2, "needs --group")
	u.refuses(member+" --key k", 2, "--join and --key")
}

func TestClientBench(t *testing.T) {
	u := newTypist(t)
	var report struct {
		Tests []struct {
			Clients, Messages int
			P99               int `json:"p99_us"`
		}
	}
	out := u.pipe("", "bench --duration 1h --size 1KB --max-bytes 10KB --writers 3 -o json")
	testkit.Must(t, json.Unmarshal([]byte(out), &report))
	shape := ""
	for _, r := range report.Tests {
		shape += fmt.Sprintf("%d %t, ", r.Clients, r.P99 > 0)
		if r.Messages < 10 || r.Messages >= 10+r.Clients {
			t.Errorf("--max-bytes allows 10 messages, and those under way: %+v", r)
		}
	}
	mustBeSameLines(t, shape, "1 true, 3 true, 4 false, 4 false, ")
	u.shows("topic list", "BYTES$")
	u.refuses("bench --size 0", 2, "above 0")
}
