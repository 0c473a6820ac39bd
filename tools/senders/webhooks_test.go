package senders

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

const secret = "whsec_shared-with-the-handler"

// vendor makes deliveries as its documentation describes them.
type vendor struct {
	name      string // as in the guide's table; also its topic, and the handler's path
	signsTime bool
	deliver   func(id, secret string, at int64) (body string, h http.Header)
}

func sign(secret, text string) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(text))
	return fmt.Sprintf("%x", mac.Sum(nil))
}

// The bodies have spaces and escapes that would not survive being decoded and encoded again.
var vendors = []vendor{
	{"GitHub", false, func(id, secret string, _ int64) (string, http.Header) {
		body := `{"action":"opened", "issue":{"number":1347,"title":"Caf\u00e9 ☕"},"repository":{"id":1296269}}`
		return body, http.Header{
			"Content-Type": {"application/json"}, "User-Agent": {"GitHub-Hookshot/044aadd"},
			"X-GitHub-Event": {"issues"}, "X-GitHub-Delivery": {id}, "X-GitHub-Hook-ID": {"292430182"},
			"X-Hub-Signature-256": {"sha256=" + sign(secret, body)},
		}
	}},
	{"Stripe", true, func(id, secret string, at int64) (string, http.Header) {
		body := "{\n  \"id\": \"" + id + "\",\n  \"object\": \"event\",\n  \"type\": \"payment_intent.succeeded\",\n" +
			"  \"data\": {\n    \"object\": {\n      \"id\": \"pi_1\"\n    }\n  }\n}"
		return body, http.Header{
			"Content-Type":     {"application/json; charset=utf-8"},
			"Stripe-Signature": {fmt.Sprintf("t=%d,v1=%s", at, sign(secret, fmt.Sprint(at, ".", body)))},
		}
	}},
	{"Slack", true, func(id, secret string, at int64) (string, http.Header) {
		body := `{"team_id":"T1","api_app_id":"A1","event":{"type":"app_mention","text":"https:\/\/example.com"},` +
			`"type":"event_callback","event_id":"` + id + `","event_time":1798221600}`
		return body, http.Header{
			"Content-Type": {"application/json"}, "X-Slack-Request-Timestamp": {strconv.FormatInt(at, 10)},
			"X-Slack-Signature": {"v0=" + sign(secret, fmt.Sprintf("v0:%d:%s", at, body))},
		}
	}},
}

// ticket makes a topic for a sender, and a URL with the parameters of its row in the guide.
func ticket(t *testing.T, g *cluster.Fixture, sender string) (target string, kept []string) {
	topic := strings.ReplaceAll(sender, " ", "")
	query := fromGuide(t, `\| `+sender+" \\| `(.*)` \\|")
	g.MustDo("POST", "/broker/topics", `{"name":"`+topic+`","partitions":1}`)
	r := g.MustDo("POST", "/broker/tickets",
		`{"method":"POST","ttl_ms":0,"url":"/broker/topics/`+topic+`/produce?`+query+`"}`)
	var issued struct{ URL string }
	testkit.Must(t, r.JSON(&issued))
	values, err := url.ParseQuery(query)
	testkit.Must(t, err)
	return issued.URL, strings.Split(values.Get("keep_headers"), ",")
}

// send returns the body of a 200. It repeats the request during an election, and follows no redirect to a dead leader.
func send(t *testing.T, n *cluster.Node, method, target, body string, h http.Header) (text string) {
	t.Helper()
	testkit.Eventually(t, "a 200 for "+target, func() bool {
		request, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.Addr()+target,
			strings.NewReader(body))
		testkit.Must(t, err)
		request.Header = h
		response, err := http.DefaultTransport.RoundTrip(request)
		testkit.Must(t, err)
		defer response.Body.Close()
		all, err := io.ReadAll(response.Body)
		text = string(all)
		if err != nil || response.StatusCode/100 == 4 {
			t.Fatal(target, response.Status, text, err)
		}
		return response.StatusCode == 200
	})
	return text
}

func stored(t *testing.T, g *cluster.Fixture, topic string) int {
	var page struct{ Count int }
	r := g.MustDo("GET", "/broker/consume/"+topic+"/test/0?offset=0&consistency=leader", "")
	testkit.Must(t, r.JSON(&page))
	return page.Count
}

func TestDeliveriesAreStoredOnceAndPassTheVendorsChecks(t *testing.T) {
	need(t, "node_modules/stripe")
	t.Parallel()
	port, err := testkit.FreePort()
	testkit.Must(t, err)
	handler := spawn(t, os.Environ(), "node", "handler.mjs", strconv.Itoa(port), secret)
	await := func(line string) {
		t.Helper()
		testkit.Eventually(t, "the handler says "+line, func() bool {
			return strings.Contains(handler.Log(), line+"\n")
		})
	}
	await("listening")
	g := cluster.Run(t, 3, proc.Options{Args: testkit.MustPushFlags(t, fmt.Sprintf("app http://127.0.0.1:%d/", port))})
	hooks := map[string]string{}
	for _, v := range vendors {
		target, kept := ticket(t, g, v.name)
		list, _ := json.Marshal(kept)
		hooks[v.name] = target
		g.MustDo("PUT", "/broker/queues/"+v.name+"/handler/push",
			fmt.Sprintf(`{"remote":"app","path":%q,"unchanged_headers":%s}`, v.name, list))
	}
	deliver := func(to *cluster.Node, v vendor, id, secret string, age int64) string {
		body, h := v.deliver(v.name+"-"+id, secret, time.Now().Unix()-age)
		return send(t, to, "POST", hooks[v.name], body, h)
	}

	const count = 5
	leader := g.Leader()
	for _, v := range vendors {
		for i := range count {
			deliver(g.Nodes[i%3], v, strconv.Itoa(i), secret, 1)
		}
	}
	g.Crash(leader)
	survivors := g.Others(leader)
	for _, v := range vendors {
		for i := range count { // with a new signature, as a repeat has
			got := deliver(survivors[i%2], v, strconv.Itoa(i), secret, 0)
			if !strings.Contains(got, `"duplicate":true`) {
				t.Errorf("a repeat of %s: %s", v.name, got)
			}
		}
		deliver(survivors[0], v, "last", secret, 0) // which only the new leader can push
	}
	for _, v := range vendors {
		for i := range count {
			await(fmt.Sprintf("accepted %s-%d", v.name, i))
		}
		await("accepted " + v.name + "-last")
		if n := stored(t, g, v.name); n != count+1 {
			t.Errorf("%d deliveries of %s are stored as %d messages", count+1, v.name, n)
		}
	}
	if strings.Contains(handler.Log(), "refused") {
		t.Fatal("the handler has refused a delivery")
	}

	// The libraries do check: the secret, and where the guide says so the age.
	for _, v := range vendors {
		deliver(survivors[0], v, "late", secret, 400)
		if !v.signsTime {
			await("accepted " + v.name + "-late")
			deliver(survivors[0], v, "forged", "another secret", 0)
		}
		await("refused /" + v.name)
	}
}

func TestHandshakesAsTheVendorsDocumentThem(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	g := cluster.Run(t, 3, proc.Options{})
	const graphToken = "Validation: Testing client application reachability for subscription Request-Id: 25b4"
	for _, c := range []struct{ sender, method, added, body, want string }{
		{"Slack", "POST", "", `{"token":"Jhj5","challenge":"3eZbrw1a","type":"url_verification"}`, "3eZbrw1a"},
		{"Meta", "GET", "&hub.mode=subscribe&hub.challenge=1158201444&hub.verify_token=any", "", "1158201444"},
		{"Microsoft Graph", "POST", "&validationToken=" + url.QueryEscape(graphToken), "", graphToken},
	} {
		target, _ := ticket(t, g, c.sender)
		for _, n := range g.Nodes {
			if got := send(t, n, c.method, target+c.added, c.body, http.Header{}); got != c.want {
				t.Errorf("%s gets %q", c.sender, got)
			}
		}
		send(t, g.Follower(), "POST", target, `{"event_id":"1","challenge":"an event's own"}`, http.Header{})
		if n := stored(t, g, strings.ReplaceAll(c.sender, " ", "")); n != 1 {
			t.Errorf("%s has %d messages after one event", c.sender, n)
		}
	}
}
