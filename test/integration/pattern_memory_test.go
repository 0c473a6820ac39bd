package integration

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"ayder/client"
	"ayder/cmd/ayder/cli"
	"ayder/test/testkit"
)

// startTenantTest has the tokens ann and bob, each with all rights to the names that begin with its own and a dot.
func startTenantTest(t *testing.T, args ...string) (operator, ann, bob patternTest) {
	file := filepath.Join(t.TempDir(), "tokens")
	const tokens = "dev\nann@read+write+admin/ann.;name=ann\nbob@read+write+admin/bob.;name=bob\n"
	testkit.Must(t, os.WriteFile(file, []byte(tokens), 0o600))
	p, _ := startPatternTest(t, append(args, "--bearer-tokens-file="+file)...)
	return p, patternTest{t, p.addr, "ann"}, patternTest{t, p.addr, "bob"}
}

// command returns all that a command has printed, and its exit status.
func (p patternTest) command(input, line string) string {
	var said strings.Builder
	args := append(strings.Fields(line), "--server", p.addr, "--token", p.token)
	streams := cli.Streams{In: strings.NewReader(input), Out: &said, Err: &said}
	status := cli.Run(p.Context(), args, func(string) string { return "" }, streams)
	return fmt.Sprint(said.String(), "status ", status)
}

func TestOneTokensStreamsLeaveRoomForOthers(t *testing.T) {
	p, ann, bob := startTenantTest(t, "--memory-limit=128MiB")
	ann.do(`POST /broker/topics {"name":"ann.0","partitions":1000}`, "!error")
	bob.do(`POST /broker/topics {"name":"bob.0","partitions":190}`, "!error")
	theirs := bob.tail("pattern=bob.*", "")
	var pages []func(string) string
	for range 8 {
		pages = append(pages, ann.tail("pattern=ann.*", ""))
	}
	p.do("GET /admin/problems", "!stream_memory")
	ann.do("GET /broker/consume?pattern=ann.*", "overloaded", "share")
	p.do("GET /admin/problems", "stream_memory", "by the token ann")
	bob.do("GET /admin/problems", "!stream_memory")

	ann.do(`POST /broker/topics {"name":"ann.1","partitions":100}`, "!error")
	ann.do("POST /broker/topics/ann.1/produce grown", "!error")
	for _, read := range pages {
		read("grown")
	}
	bob.put("bob.1", `"hot"`)
	theirs("hot")
	bob.do("GET /broker/consume?pattern=bob.*&until=end", "hot")

	for n := 2; n < 10; n++ {
		ann.do(fmt.Sprintf(`POST /broker/topics {"name":"ann.%d","partitions":1000}`, n), "!error")
	}
	bob.put("bob.2", `"still"`)
	theirs("still")
	ann.do("GET /broker/consume?pattern=ann.*", "limit_reached", "8192 partitions", "matches 10 and 9100")
}

func TestAMemberWithPlainPollsIsNoFault(t *testing.T) {
	p, _ := startPatternTest(t, "--memory-limit=128MiB")
	for n := range 3 {
		p.do(fmt.Sprintf(`POST /broker/topics {"name":"t.%d","partitions":1000}`, n), "!error")
	}
	var joined struct{ Generation int }
	testkit.Must(t, json.Unmarshal([]byte(p.do(`POST /broker/groups/g/join {"member":"m","pattern":"t.*"}`)), &joined))
	p.do(fmt.Sprint("GET /broker/groups/g/poll?member=m&after=start&generation=", joined.Generation), `!"page"`)
	p.do("GET /admin/problems", `"kind":"series_memory","severity":"notice"`, "!stream_memory")
}

func TestGroupsWhosePatternsAreNotStoredAreNoFault(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	p, _ := startPatternTest(t)
	const storedMax, joiners = 10_000, 50
	const join = `POST /broker/groups/g%d/join {"member":"m","pattern":"t.*","session_ms":300000}`
	var joining sync.WaitGroup
	for first := range joiners {
		joining.Go(func() {
			for n := first; n < storedMax; n += joiners {
				p.do(fmt.Sprintf(join, n))
			}
		})
	}
	joining.Wait()
	p.do(`POST /broker/groups/g0/leave {"member":"m"}`) // Its pattern stays.
	p.do(fmt.Sprintf(join, storedMax))
	p.do("GET /admin/problems", `"kind":"unchecked","severity":"notice"`, "no room to store", "!group_full")
}

func TestPatternCanExcludeADeadLetterTopic(t *testing.T) {
	p, _ := startPatternTest(t)
	p.put("o.eu", `"order"`)
	p.put("o.dlq", `"letter"`)
	p.do(`PUT /broker/queues/o.eu/q {"dead_letter_topic":"o.dlq"}`, "o.*,-o.dlq")
	p.do(`PUT /broker/queues/o.eu/q {"dead_letter_topic":"o.dead"}`, "!warning")
	p.do(`PUT /broker/queues/o.eu/q {"dead_letter_topic":"letters"}`, "!warning")
	p.do("GET /broker/consume?pattern=o.*&until=end", "order", "letter")
	p.do("GET /broker/consume?pattern=o.*,-x,-*.dl*,-*.dead&until=end", "order", "!letter")
	p.do(`POST /broker/groups/g/join {"pattern":"o.*,-o.dlq"}`, "o.eu", `!"o.dlq"`)
	p.sql(`SELECT count(*) FROM "o.*,-o.dlq"`, `"count(*)":1`)
	for _, bad := range []string{"o.*,", "o.*,-", "o.*,o.dlq", ",-o.*", "o.eu,-o.*"} {
		p.do("GET /broker/consume?pattern="+bad, "bad_topic")
	}

	library, err := client.New(p.addr, client.Options{Token: "dev"})
	testkit.Must(t, err)
	defer library.Close()
	var got string
	for r, err := range library.NewConsumer(client.Group{Name: "h", Pattern: "o.*,-o.dlq", UntilEnd: true}).
		Records(t.Context()) {
		testkit.Must(t, err)
		got += string(r.Value)
	}
	p.has(got, "order", "!letter")
}

func TestUnmatchedPatternGetsAHint(t *testing.T) {
	p, ann, _ := startTenantTest(t)
	p.put("orders-eu", "1")
	p.do(`POST /broker/groups/g/join {"pattern":"orders-.*"}`, "not a regular expression", `\"orders-*\"`)
	p.do(`POST /broker/groups/h/join {"pattern":"orders-*"}`, "orders-eu", "!warning")
	ann.do(`POST /broker/groups/i/join {"pattern":"*"}`, "matches no topic")
	p.do("GET /broker/consume?pattern=orders.%3E", "bad_topic", "the only wildcard is *")
	p.has(p.command("", "consume --pattern orders-.*"), "not a regular expression")
	p.has(p.command("", "consume --pattern orders-*"), "!warning")
}
