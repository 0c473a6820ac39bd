package integration

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

const (
	pushGroup    = "/broker/queues/jobs/g"
	pushEndpoint = pushGroup + "/push"
)

// pushed is a request that a receiver has got.
type pushed struct {
	*http.Request
	body []byte
}

// signedWith ignores the timestamp, since tests let days pass.
func (p pushed) signedWith(secret string) bool {
	w, err := webhooks.NewWebhook(secret)
	return err == nil && w.VerifyIgnoringTimestamp(p.body, p.Header) == nil
}

// pushFigures has what the descriptions of an endpoint and of a group say.
type pushFigures struct {
	State, Reason, Secret string
	Failures              int
	InFlight              int `json:"in_flight"`
	Totals                struct{ Acked, Dead, Delivered int }
}

// pushRig is a server with the topic "jobs", and a receiver as its remote "r".
type pushRig struct {
	*servertest.Server
	t        *testing.T
	c        *testkit.Client
	dir      string
	flags    []string // that name the files in dir
	receiver *httptest.Server
	got      chan pushed // drops what does not fit
}

// startReceiver returns a rig that has no server yet.
func startReceiver(t *testing.T, respond func(http.ResponseWriter, pushed)) *pushRig {
	r := &pushRig{t: t, dir: t.TempDir(), got: make(chan pushed, 1000)}
	r.receiver = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		body, _ := io.ReadAll(request.Body)
		select {
		case r.got <- pushed{request, body}:
		default:
		}
		if respond != nil {
			respond(w, pushed{request, body})
		}
	}))
	t.Cleanup(r.receiver.Close)
	flags, err := testkit.PushFlags(r.dir, "r "+r.receiver.URL+"/hooks/")
	testkit.Must(t, err)
	r.flags = flags
	return r
}

func startPush(t *testing.T, respond func(http.ResponseWriter, pushed), args ...string) *pushRig {
	r := startReceiver(t, respond)
	r.Server = servertest.Start(t, servertest.Options{Args: append(r.flags, args...)})
	r.c = r.Connect(t)
	testkit.Must(t, r.c.CreateTopic("jobs", 1))
	return r
}

func (r *pushRig) do(method, target, body string) (f pushFigures) {
	r.t.Helper()
	testkit.Must(r.t, r.c.Call(method, target, []byte(body), &f))
	return f
}

func (r *pushRig) produce(jobs int, value string) {
	for ; jobs > 0; jobs -= 1000 {
		r.do("POST", "/broker/topics/jobs/produce-ndjson", strings.Repeat(value+"\n", min(jobs, 1000)))
	}
}

func (r *pushRig) next() pushed {
	r.t.Helper()
	testkit.Eventually(r.t, "a request", func() bool { return len(r.got) > 0 })
	return <-r.got
}

// await waits until a response has all the texts.
func (r *pushRig) await(target string, texts ...string) {
	r.t.Helper()
	for _, text := range texts {
		var got testkit.Response
		if !testkit.Within(testkit.HangGuard, func() bool {
			got, _ = r.c.Get(target)
			return bytes.Contains(got.Body, []byte(text))
		}) {
			r.t.Fatalf("%s lacks %s: %s", target, text, &got)
		}
	}
}

func (r *pushRig) refuses(body, want string) {
	r.t.Helper()
	got, err := r.c.Do("PUT", pushEndpoint, []byte(body))
	if err != nil || got.Status != 400 || !bytes.Contains(got.Body, []byte(want)) {
		r.t.Errorf("%s: %s %v, want %s", body, &got, err, want)
	}
}

func (r *pushRig) rewrite(file, text string) {
	testkit.Must(r.t, os.WriteFile(filepath.Join(r.dir, file), []byte(text), 0o600))
	r.Reload()
}

func TestPushSendsTheMessageAndSurvivesAPowerCut(t *testing.T) {
	t.Parallel()
	r := startPush(t, nil)
	secret := r.do("PUT", pushEndpoint, `{"remote":"r","path":"paid?a=b"}`).Secret
	r.do("POST", "/broker/topics/jobs/produce-ndjson?envelope=1",
		`{"key":"a b","value":{"n":1},"headers":{"Authorization":"x","bad":"a\r\nHost: b","b:d":"c"}}`)
	p := r.next()
	for name, want := range map[string]string{
		"Content-Type": "application/json", "Ayder-Attempt": "1", "Ayder-Key": "a%20b", "Ayder-Topic": "jobs",
		"X-Ayder-H-Authorization": "x", "Authorization": "", "X-Ayder-H-Bad": "",
	} {
		if got := p.Header.Get(name); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	if p.RequestURI != "/hooks/paid?a=b" || string(p.body) != `{"n":1}` || !p.signedWith(secret) {
		t.Errorf("%v %s", p.Request, p.body)
	}
	r.await(pushGroup, `"acked":1`, `"max_attempts":80`)
	r.await("/metrics", `ayder_push_requests_total{result="delivered"} 1`, "ayder_push_open_requests 0")

	r.PowerCut()
	r.Start()
	r.c = r.Connect(t)
	for _, value := range [][]byte{bytes.Repeat([]byte{0xff}, 900<<10), {}} {
		r.c.MustProduce(t, "jobs", 0, value)
		if p := r.next(); !bytes.Equal(p.body, value) || !p.signedWith(secret) {
			t.Errorf("%d of %d bytes with %v", len(p.body), len(value), p.Header)
		}
	}
}

func TestPushSendsACloudEventAsOne(t *testing.T) {
	t.Parallel()
	r := startPush(t, nil)
	r.do("PUT", pushEndpoint, `{"remote":"r","content_type":"text/plain","pass_headers":true}`)
	r.do("POST", "/broker/topics/jobs/produce-ndjson?envelope=1", `{"value":"a,b","headers":{`+
		`"content-type":"text/csv","ce_specversion":"1.0","ce_id":"7","ce_source":"/shop","ce_type":"paid"}}`)
	p := r.next()
	request := &http.Request{Header: p.Header, Body: io.NopCloser(bytes.NewReader(p.body))} // p's is still the server's
	e, err := cehttp.NewEventFromHTTPRequest(request)
	if err != nil || e.Validate() != nil || e.ID() != "7" || e.DataContentType() != "text/csv" {
		t.Error(e, err)
	}
}

func TestPushThatHangsOrIsGoneIsAProblem(t *testing.T) {
	t.Parallel()
	r := startPush(t, func(w http.ResponseWriter, p pushed) {
		if p.URL.Path == "/hooks/hang" {
			<-p.Context().Done()
		}
		w.WriteHeader(http.StatusGone)
	})
	r.produce(1, "1")
	r.do("PUT", pushGroup+"2", `{"backoff_ms":3600000,"backoff_max_ms":3600000}`)
	r.do("PUT", pushGroup+"2/push", `{"remote":"r","path":"hang","timeout_ms":200}`)
	r.do("PUT", pushEndpoint, `{"remote":"r"}`)
	r.await("/admin/problems", "jobs/g has halted")
	testkit.Eventually(t, "the hang is listed", func() bool {
		got, _ := r.c.Get("/admin/problems")
		if f := r.do("GET", pushGroup+"2/push", ""); f.Failures > 0 && !strings.Contains(f.Reason, "timeout_ms") {
			r.Pass(time.Hour) // the machine was too slow to connect
		}
		return bytes.Contains(got.Body, []byte("jobs/g2 is failing"))
	})

	testkit.Must(t, r.Stop())
	r.Start()
	r.c = r.Connect(t)
	r.await("/admin/problems", "jobs/g has halted", "410 Gone")
	r.do("PUT", pushEndpoint, `{"paused":true}`)
	if got, _ := r.c.Get("/admin/problems"); bytes.Contains(got.Body, []byte("halted")) {
		t.Errorf("after its owner has paused it: %s", &got)
	}
}

// No case has a job, so nothing is dialled even if a definition is accepted.
func TestPushRefusesWhatCannotWork(t *testing.T) {
	t.Parallel()
	r := startPush(t, nil)
	own := `{"url":"https://` + r.receiver.Listener.Addr().String() + `"`
	for body, want := range map[string]string{
		`{}`: "remote or url", own + `,"remote":"r"}`: "remote or url", own + `,"path":"a"}`: "path goes with",
		own + "}": "--push-public", `{"remote":"other"}`: "--remotes-file", `{"remote":"r","path":"../a"}`: "path must",
		`{"remote":"r","concurrency":0}`: "concurrency", `{"remote":"r","timeout_ms":900001}`: "timeout_ms",
		`{"paused":true}`: "remote or url", `{"remote":"other","paused":true}`: "--remotes-file",
		`{"remote":"r","rate":-1}`: "rate", `{"remote":"r","content_type":"json"}`: "content_type",
	} {
		r.refuses(body, want)
	}
	r.await(pushGroup, "unknown_queue")
	startPush(t, nil, "--push-public").refuses(own+"}", "not public")
	startPush(t, nil, "--signing-key-file=").refuses(`{"remote":"r"}`, "--signing-key-file")
}

func TestPushKeepsItsIDAndHidesResponses(t *testing.T) {
	t.Parallel()
	r := startPush(t, func(w http.ResponseWriter, p pushed) {
		if p.Header.Get("X-Ayder-H-Ayder-Dead-Reason") == "" {
			conn, _, _ := http.NewResponseController(w).Hijack()
			fmt.Fprint(conn, map[string]string{
				"1": "HTTP/1.1 500 private\r\n\r\nprivate", "2": "private\r\n",
			}[p.Header.Get("Ayder-Attempt")])
			conn.Close()
		}
	})
	r.do("PUT", pushGroup, `{"max_attempts":2,"backoff_ms":3600000}`)
	r.do("PUT", pushEndpoint, `{"remote":"r"}`)
	r.produce(1, "1")
	r.await(pushEndpoint, `"reason":"HTTP 500 Internal Server Error"`)
	r.await(pushGroup, `"delayed":1`)
	r.Pass(2 * time.Hour)
	r.await(pushGroup, `"dead_letters":1`)
	r.await("/broker/consume/jobs.g.dead/me/0", `"nacked: the connection ended without a valid response"`)
	r.do("POST", pushGroup+"/redrive", "")
	r.await(pushGroup, `"acked":1`)
	r.produce(1, "1")
	id := func() string { return r.next().Header.Get("webhook-id") }
	first := id()
	retry := id()
	redriven := id()
	other := id()
	if first != retry || first != redriven || first == other {
		t.Error(first, retry, redriven, other)
	}
}

func TestPushWaitsWhenTold(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	r := startPush(t, func(w http.ResponseWriter, _ pushed) {
		w.Header().Set("Retry-After", "1800")
		w.WriteHeader([]int{410, 429, 200}[min(requests.Add(1), 3)-1])
	})
	rests := func(after int32) {
		t.Helper()
		r.await(pushGroup, `"in_flight":0`)
		r.Pass(5 * time.Minute)
		if testkit.Within(50*time.Millisecond, func() bool { return requests.Load() != after }) {
			t.Fatalf("%d requests, want %d", requests.Load(), after)
		}
	}
	r.produce(3, "1")
	r.do("PUT", pushEndpoint, `{"remote":"r","concurrency":1,"paused":true}`)
	rests(0)
	r.do("PUT", pushEndpoint, `{"paused":false}`)
	r.await(pushEndpoint, "410 Gone", `"state":"paused"`)
	rests(1)
	r.await("/admin/problems", "the push jobs/g has halted")
	if got := r.do("PUT", pushEndpoint, `{"paused":false}`); got.State == "paused" {
		t.Error(got)
	}
	r.await(pushEndpoint, "Retry-After")
	rests(2)
	_, again := r.next(), r.next().Header
	if again.Get("Ayder-Offset") != "0" || again.Get("Ayder-Attempt") != "1" {
		t.Error("after 410:", again)
	}
	r.Pass(30 * time.Minute)
	r.await(pushGroup, `"acked":3`)
	r.await(pushEndpoint, `"state":"running"`)

	r.do("PUT", pushEndpoint, `{"rate":0.001}`)
	r.produce(2, "1")
	r.await(pushGroup, `"acked":4`)
	rests(6)
	r.Pass(15 * time.Minute)
	r.await(pushGroup, `"acked":5`)
}

func TestPushFollowsItsFilesAndRotatesSecrets(t *testing.T) {
	t.Parallel()
	r, jobs := startPush(t, nil), 0
	send := func() pushed {
		jobs++
		r.produce(1, "1")
		r.await(pushGroup, fmt.Sprint(`"acked":`, jobs))
		return r.next()
	}
	old := r.do("PUT", pushEndpoint, `{"remote":"r"}`).Secret
	secret := r.do("PUT", pushEndpoint, `{"rotate_secret":true}`).Secret
	if p := send(); !p.signedWith(old) || !p.signedWith(secret) {
		t.Error("after a rotation:", p.Header)
	}
	r.Pass(25 * time.Hour)
	if p := send(); p.signedWith(old) || !p.signedWith(secret) {
		t.Error("a day later:", p.Header)
	}

	r.rewrite("remotes", "")
	r.await(pushEndpoint, `"state":"failing"`, "--remotes-file")
	r.rewrite("remotes", "r "+r.receiver.URL+"/moved")
	r.rewrite("remotes", "other http://127.0.0.1:443\nr "+r.receiver.URL+"/moved")
	r.rewrite("remotes", "broken")
	r.rewrite("key", "short")
	if p := send(); p.RequestURI != "/moved" || !strings.Contains(r.Log(), "line 1: want") ||
		!strings.Contains(r.Log(), "port 443") {
		t.Error(p.RequestURI)
	}

	r.rewrite("key", strings.Repeat("other", 8))
	r.await(pushEndpoint, `"state":"failing"`, "--signing-key-file")
	r.refuses(`{"remote":"r"}`, "rotate_secret")
	if secret := r.do("PUT", pushEndpoint, `{"rotate_secret":true}`).Secret; !send().signedWith(secret) {
		t.Error("the new key does not sign")
	}
}

func TestPushEndsWithItsGroup(t *testing.T) {
	t.Parallel()
	r := startPush(t, nil)
	for _, paused := range []bool{false, true} {
		for _, deleted := range []string{pushEndpoint, pushGroup, "/broker/topics/jobs"} {
			r.do("PUT", pushEndpoint, fmt.Sprintf(`{"remote":"r","paused":%v}`, paused))
			r.do("DELETE", deleted, "")
			testkit.Must(t, r.c.CreateTopic("jobs", 1))
			r.do("PUT", pushGroup, "")
			if got, _ := r.c.Get(pushEndpoint); got.ErrorCode() != "unknown_push" {
				t.Errorf("after deleting %s: %s", deleted, &got)
			}
			r.Pass(time.Second)
			r.await("/broker/runners", `"runners":[]`)
		}
	}
}

// A server with 128 MiB has room for 64 requests, of which one endpoint gets half.
func TestPushThatHangsLeavesRoomForOthers(t *testing.T) {
	t.Parallel()
	hang := make(chan struct{})
	r := startPush(t, func(_ http.ResponseWriter, p pushed) {
		if p.URL.Path == "/hooks/hang" {
			select {
			case <-hang:
			case <-t.Context().Done():
			}
		}
	}, "--memory-limit=128MiB")
	r.produce(200, "1")
	r.do("PUT", pushEndpoint, `{"remote":"r","path":"hang","concurrency":256,"timeout_ms":900000}`)
	r.await(pushGroup, `"in_flight":32,`)
	r.await(pushEndpoint, "memory for open requests")
	r.do("PUT", pushGroup+"2/push", `{"remote":"r","path":"hang","concurrency":3,"timeout_ms":900000}`)
	r.do("PUT", pushGroup+"3/push", `{"remote":"r","concurrency":256}`)
	r.await(pushGroup+"3", `"acked":200`)
	r.await("/metrics", "ayder_push_open_requests 35\n")
	close(hang)
	r.await(pushGroup, `"acked":200`)
}

func TestPushCommands(t *testing.T) {
	t.Parallel()
	r := startPush(t, nil)
	r.do("PUT", "/broker/schedules/yearly", `{"cron":"0 0 1 1 *","topic":"jobs","value":"1"}`)
	for _, c := range [][2]string{
		{"set jobs g --remote r --request-timeout 2s --rate 0.5 --paused", `2000,"rate":0.5,"paused":true`},
		{"set jobs g --public-url " + r.receiver.URL, "--push-public"},
		{"set jobs g --pass-headers", `"pass_headers":true`},
		{"set jobs g --unchanged-headers a,b", `"unchanged_headers":["a","b"]`},
		{"set jobs g --unchanged-headers host", "a message may not set host"},
		{"set jobs g --unchanged-headers=", `"paused":true}`},
		{"list -o table", "jobs/g"},
		{"describe jobs g -o table", "whsec_"},
		{"delete jobs g", `{"ok":true}`},
	} {
		out, _ := clitest.Run(t, r.Addr, "", strings.Fields("push "+c[0])...)
		if !strings.Contains(out, c[1]) || strings.Contains(out, "yearly") {
			t.Errorf("%s: %s", c[0], out)
		}
	}
}
