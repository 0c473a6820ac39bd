package integration

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/jwttest"
)

// rulesOfTheWalk has two rules for each set of roles. With "only", a JWT has those roles for its subject's names, and
// the other roles for all names. With "but", it has those roles only for names that nobody uses.
func rulesOfTheWalk() (rules string) {
	rules = ticketSecret + groupRulesOfTheWalk
	for _, roles := range roleSets {
		others := slices.DeleteFunc([]string{"read", "write", "admin"}, func(role string) bool {
			return strings.Contains(roles, role)
		})
		rest := "read=unused"
		if len(others) > 0 {
			rest = strings.Join(others, "+") + "/*"
		}
		rules += fmt.Sprintf("jwt walk only=%s %s/t.{sub}.,%s\n", roles, roles, rest)
		rules += fmt.Sprintf("jwt walk but=%s %s/unused.,%s\n", roles, roles, rest)
	}
	return rules
}

func (t *party) jwt(claim, roles string) string {
	return t.issuer.Sign(strconv.Itoa(t.number), jwttest.Claims{claim: roles})
}

var ownName = regexp.MustCompile(`own-\w+-\d+\.x`)

// grants calls an entry with JWTs that have several grants. A role must count only for the names of its own grant.
func (w *walk) grants(e expectation) {
	if e.needs == anybody {
		return
	}
	needs := strings.Replace(e.needs, someToken, "read+write+admin", 1)
	if e.is(wholeServer) {
		w.want(denied, w.try(w.own.jwt("only", needs), e, nil))
		return
	}
	foreign, guarded := w.foreignNames(e)
	if guarded {
		if got := w.try(w.own.jwt("only", needs), e, foreign); got.outcome == served {
			fail("%s", got)
		}
	}
	for role := range strings.SplitSeq(e.needs, "+") {
		if role == someToken {
			break
		}
		got := w.try(w.own.jwt("but", role), e, nil)
		unsent := func(name string) bool { return !strings.Contains(got.request, name) }
		if (guarded && got.outcome == served) || (got.changed && len(foreign) > 0) ||
			slices.ContainsFunc(ownName.FindAllString(got.all, -1), unsent) {
			fail("without %s for its names: %s", role, got)
		}
	}
	// This comes last, because what a call that is served sets off may move the log a moment later.
	w.want(served, w.try(w.own.jwt("only", needs), e, nil))
}

// bearer is a client with a token.
type bearer struct {
	*testkit.Client
	t *testing.T
}

func connectWith(t *testing.T, addr, token string) bearer {
	c := bearer{testkit.Connect(t, addr), t}
	c.use(token)
	return c
}

func (c bearer) use(token string) {
	c.Header = "Host: localhost\r\nAuthorization: Bearer " + token + "\r\n"
}

// expect makes a request, which is a method, a target and perhaps a body, and returns the response's body.
func (c bearer) expect(status int, request string) string {
	c.t.Helper()
	method, target, body, _ := route("", request).parts(nil)
	r, err := c.Do(method, target, []byte(body))
	testkit.Must(c.t, err)
	if r.Status != status {
		c.t.Fatalf("%s: %s, want %d", request, &r, status)
	}
	return string(r.Body)
}

func (c bearer) expectText(status int, request, text string) {
	c.t.Helper()
	if body := c.expect(status, request); !strings.Contains(body, text) {
		c.t.Errorf("%s: %s, want %s", request, body, text)
	}
}

func TestReadOneTopicAndWriteAnother(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, `dev
		billing@read=orders,write=invoices;name=billing
		shipping@read=orders,write=parcels
		builder@read+admin=orders,write+admin=invoices,read+admin=own
		blind@admin=orders,read+write+admin=own`)
	s := servertest.Start(t, servertest.Options{Env: file.env()})
	as := func(token string) bearer { return connectWith(t, s.Addr, token) }
	root := as("dev")
	billing, builder := as("billing"), as("builder")
	for _, topic := range []string{"orders", "invoices", "parcels"} {
		root.expect(201, `POST /broker/topics {"name":"`+topic+`","partitions":1}`)
	}
	root.expect(200, "POST /broker/topics/orders/produce {}")
	billing.expectText(403, "POST /broker/topics/orders/produce {}", "lacks the write role for topic")
	billing.expect(403, "POST /broker/queues/orders/g/take") // its dead letters would be a write

	step := func(to string) string {
		return `POST /broker/atomic?idempotency_key=order-0 {"ops":[{"produce":{"topic":"` + to + `","value":1}},` +
			`{"commit":{"topic":"orders","group":"g","partition":0,"offset":1}}]}`
	}
	billing.expect(403, step("orders"))
	billing.expect(200, step("invoices"))
	as("shipping").expect(200, step("parcels"))
	file.replace("billing@read=orders,write=invoices", "billing@read=orders,write=invoices,read+write/a")
	s.Reload()
	billing.expect(200, step("invoices"))
	for _, topic := range []string{"invoices", "parcels"} { // the key is each service's own, and has stayed so
		root.expectText(200, "GET /broker/topics/"+topic, `"next_offset":1`)
	}

	pipeline := `POST /broker/pipelines {"name":"p","query":{"source":{"topic":%q}},"into":%q}`
	builder.expect(403, fmt.Sprintf(pipeline, "invoices", "orders"))
	builder.expect(403, fmt.Sprintf(pipeline, "orders", "own"))
	as("blind").expect(403, fmt.Sprintf(pipeline, "orders", "own"))
	builder.expect(201, fmt.Sprintf(pipeline, "orders", "invoices"))
	billing.expect(403, "GET /broker/pipelines/p")
	builder.expect(200, "DELETE /broker/pipelines/p")

	builder.expect(201, "PUT /broker/queues/orders/g {}")
	as("blind").expect(403, `PUT /broker/queues/orders/g {"dead_letter_topic":"own"}`)
	builder.expect(200, `PUT /broker/queues/orders/g {"dead_letter_topic":"invoices"}`)

	billing.expect(200, "POST /registry/subjects/invoices-value/versions "+someSchema)
	billing.expect(403, "POST /registry/subjects/orders-value/versions "+someSchema)
	billing.expectText(200, "GET /registry/subjects", "[]")
	as("shipping").expect(403, "POST /registry/subjects/other/versions "+someSchema)
}

func TestExactGrantsHaveTheirOwnImports(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, "dev\norders@write=logs,read+write=orders\nbills@group/g.,view+write=bills")
	s := servertest.Start(t, servertest.Options{Env: file.env()})
	const proto = ` {"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; `
	for topic, field := range map[string]string{"orders": "int64", "bills": "string"} { // which are not compatible
		c, money := connectWith(t, s.Addr, topic), proto+"message Money { "+field+` cents = 1; }"}`
		c.expect(200, "POST /registry/subjects/money.proto/versions"+money)
		c.expectText(200, "POST /registry/subjects/money.proto"+money, `"version":1`)
		c.expect(200, "POST /registry/subjects/"+topic+"-value/versions"+proto+
			`import \"money.proto\"; message Order { Money total = 1; }",`+
			`"references":[{"name":"money.proto","subject":"money.proto","version":1}]}`)
		c.expectText(200, "GET /registry/subjects", fmt.Sprintf(`["%s-imports/money.proto","%[1]s-value"]`, topic))
		c.expect(403, "POST /registry/subjects/other-value/versions"+money)
	}
}

func TestListOfStreamsWithSeveralGrants(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Env: newTokenFile(t, "dev\nt@read/d/,read=a,write/b,read/d").env()})
	root, c := connectWith(t, s.Addr, "dev"), connectWith(t, s.Addr, "t")
	for _, path := range []string{"a", "a/1", "b", "d/1", "d/2", "d2", "e"} {
		root.expect(201, "PUT /v1/stream/"+path)
	}
	for query, want := range map[string]string{
		"": "a d/1 d/2 d2", "prefix=d/": "d/1 d/2", "prefix=a/": "", "limit=1": "a", "limit=2&after=a": "d/1 d/2",
	} {
		var got []string
		body := c.expect(200, "GET /broker/streams?"+query)
		for _, m := range regexp.MustCompile(`"path":"(.*?)"`).FindAllStringSubmatch(body, -1) {
			got = append(got, m[1])
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %s, want %s", query, body, want)
		}
	}
}
