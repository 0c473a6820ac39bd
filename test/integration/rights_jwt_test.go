package integration

import (
	"encoding/json"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/jwttest"
	"ayder/test/testkit/kafkawire"
)

type tokenFile struct {
	t          *testing.T
	path, text string
}

func newTokenFile(t *testing.T, text string) *tokenFile {
	f := &tokenFile{t: t, path: filepath.Join(t.TempDir(), "tokens")}
	f.replace("", text)
	return f
}

func (f *tokenFile) env() []string { return []string{"AYDER_BEARER_TOKENS_FILE=" + f.path} }

func (f *tokenFile) replace(old, with string) {
	f.text = strings.Replace(f.text, old, with, 1)
	testkit.Must(f.t, os.WriteFile(f.path, []byte(f.text), 0o600))
}

const ticketSecret = "ticket-secret 0123456789abcdefghijklmnop\n"

// usersOf gives each subject of an issuer its own names.
func usersOf(t *testing.T, issuer *jwttest.Issuer) *tokenFile {
	return newTokenFile(t, "dev@read+write+admin\n"+ticketSecret+issuer.Line("i", false)+
		"jwt i sub=* read+write/user.{sub}.,read=news;name=users\n")
}

// kafkaLogIn uses OAUTHBEARER for a JWT, and else PLAIN.
func kafkaLogIn(conn net.Conn, token string) (*kmsg.SASLAuthenticateResponse, error) {
	mechanism, message := "PLAIN", "\x00\x00"+token
	if strings.HasPrefix(token, "eyJ") {
		mechanism, message = "OAUTHBEARER", "n,,\x01auth=Bearer "+token+"\x01\x01"
	}
	_, err := kafkawire.Ask[kmsg.Response](conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism})
	if err != nil {
		return nil, err
	}
	return kafkawire.Ask[*kmsg.SASLAuthenticateResponse](conn,
		&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte(message)})
}

// listen opens an event stream. Its result waits for the stream's end.
func (c bearer) listen(target string) (awaitEnd func()) {
	c.t.Helper()
	c.Header += "Accept: text/event-stream\r\n"
	testkit.Must(c.t, c.Send(c.AppendRequest(nil, "GET", target, nil)))
	testkit.Must(c.t, c.Conn.SetReadDeadline(time.Now().Add(testkit.HangGuard)))
	status := make([]byte, len("HTTP/1.1 200"))
	if _, err := io.ReadFull(c.Conn, status); err != nil || string(status) != "HTTP/1.1 200" {
		c.t.Fatalf("%s: %s, %v", target, status, err)
	}
	return func() {
		c.t.Helper()
		if _, err := io.ReadAll(c.Conn); err != nil {
			c.t.Errorf("%s has not ended: %v", target, err)
		}
	}
}

type signedURL struct {
	URL       string
	ExpiresMs int64 `json:"expires_ms"`
}

// ticket asks for one that lasts for ever.
func (c bearer) ticket(url string) (signed signedURL) {
	c.t.Helper()
	body := c.expect(200, `POST /broker/tickets {"ttl_ms":0,"url":"`+url+`"}`)
	testkit.Must(c.t, json.Unmarshal([]byte(body), &signed))
	return signed
}

func TestJWTsKeepTheOrderOfRequests(t *testing.T) {
	t.Parallel()
	issuer := jwttest.Start(t)
	s := servertest.Start(t, servertest.Options{Env: usersOf(t, issuer).env()})
	root, c := connectWith(t, s.Addr, "dev"), connectWith(t, s.Addr, "")
	root.expect(201, `POST /broker/topics {"name":"user.ann.t","partitions":1}`)
	ann := func() string { return issuer.Sign("ann", jwttest.Claims{"pad": strings.Repeat("x", 4000)}) }
	first := ann()
	var all []byte
	for _, token := range []string{first, "dev", ann(), first[:len(first)-4], issuer.Sign("anna", nil), first, ann()} {
		c.use(token)
		all = c.AppendRequest(all, "POST", "/broker/topics/user.ann.t/produce", []byte("v"))
	}
	testkit.Must(t, c.Send(all))
	testkit.Must(t, c.Conn.CloseWrite())
	for _, want := range []string{
		`"offset":0`, `"offset":1`, `"offset":2`, "signature is wrong", "no access", `"offset":3`, `"offset":4`,
	} {
		if r, err := c.Receive("POST"); err != nil || !strings.Contains(string(r.Body), want) {
			t.Fatalf("%s, %v, want %s", &r, err, want)
		}
	}
	if log := s.Log(); !strings.Contains(log, "signature is wrong") || strings.Contains(log, "eyJ") {
		t.Error(log)
	}
}

func TestSubjectsKeepTheirMembersApart(t *testing.T) {
	t.Parallel()
	issuer := jwttest.Start(t)
	s := servertest.Start(t, servertest.Options{Env: usersOf(t, issuer).env()})
	connectWith(t, s.Addr, "dev").expect(201, `POST /broker/topics {"name":"news"}`)
	ann, bob := connectWith(t, s.Addr, issuer.Sign("ann", nil)), connectWith(t, s.Addr, issuer.Sign("bob", nil))
	ann.expect(200, `POST /broker/groups/g/join {"member":"m","topics":["news"],"session_ms":300000}`)
	bob.expectText(409, `POST /broker/groups/g/heartbeat {"member":"m"}`, "unknown_member")
	ann.expect(200, `POST /broker/groups/g/heartbeat {"member":"m"}`)
}

func TestRotationAndAnIssuerThatIsDown(t *testing.T) {
	t.Parallel()
	issuer := jwttest.Start(t)
	s := servertest.Start(t, servertest.Options{Env: usersOf(t, issuer).env()})
	fresh := func() bearer { return connectWith(t, s.Addr, issuer.Sign("ann", nil)) }
	old, oldToken := fresh(), issuer.Sign("ann", nil)
	old.expect(200, "PUT /kv/user.ann.n/k v")
	awaitEnd := connectWith(t, s.Addr, oldToken).listen("/kv/user.ann.n?watch=1")
	issuer.Rotate()
	issuer.Rotate()
	fresh().expect(200, "GET /kv/user.ann.n/k")
	awaitEnd()
	old.expectText(401, "GET /kv/user.ann.n/k", "withdrawn")

	down := jwttest.Start(t)
	down.SetDown(true)
	s = servertest.Start(t, servertest.Options{Env: usersOf(t, down).env()})
	connectWith(t, s.Addr, down.Sign("ann", nil)).expectText(503, "GET /broker/token", "cannot be fetched")
	connectWith(t, s.Addr, "dev").expectText(200, "GET /admin/problems", "cannot fetch the keys of the issuer i")
}

func TestNothingOutlivesItsCredential(t *testing.T) {
	t.Parallel()
	issuer, end := jwttest.Start(t), time.Now().Add(time.Hour).Truncate(time.Second)
	file := usersOf(t, issuer)
	file.replace("", "soon@read/user.;name=intern;expires="+end.UTC().Format(time.RFC3339)+"\n")
	o := servertest.Options{Env: file.env()}
	kafka := listenForKafka(t, &o.Args)
	s := servertest.Start(t, o)
	root, short := connectWith(t, s.Addr, "dev"), issuer.Sign("ann", jwttest.Claims{"exp": end.Unix()})
	root.expect(201, `POST /broker/topics {"name":"user.ann.t","partitions":1}`)
	root.expectText(200, "GET /admin/problems", "its token 1 (intern) expires on")

	const target = "/broker/consume/user.ann.t/g/0"
	ticket := connectWith(t, s.Addr, short).ticket(target)
	if ticket.ExpiresMs != end.UnixMilli() {
		t.Errorf("the ticket lasts until %d", ticket.ExpiresMs)
	}
	ends := []func(){connectWith(t, s.Addr, "").listen(ticket.URL)}
	var polls []bearer
	var peers []net.Conn
	for _, token := range []string{short, "soon", short} {
		ends = append(ends, connectWith(t, s.Addr, token).listen(target))
		poll := connectWith(t, s.Addr, token)
		testkit.Must(t, poll.Send(poll.AppendRequest(nil, "GET", target+"?wait_ms=30000", nil)))
		peer := testkit.Connect(t, kafka).Conn
		if r, err := kafkaLogIn(peer, token); err != nil || r.SessionLifetimeMillis < 1 ||
			r.SessionLifetimeMillis > time.Hour.Milliseconds() {
			t.Fatalf("%+v, %v", r, err)
		}
		polls, peers = append(polls, poll), append(peers, peer)
	}
	testkit.Eventually(t, "the polls wait", func() bool {
		return strings.Contains(root.expect(200, "GET /metrics"), "\nayder_long_polls_waiting 3\n")
	})
	s.SetClock(end.Add(-50 * time.Millisecond))
	file.replace("", "\n")
	s.Reload() // so that the timers are set by the new time
	for _, poll := range polls {
		poll.Timeout = 20 * time.Second // less than it has asked to wait
		if r, err := poll.Receive("GET"); err != nil || r.Status != 200 {
			t.Errorf("a long poll: %s, %v", &r, err)
		}
	}
	for _, awaitEnd := range ends {
		awaitEnd()
	}
	s.SetClock(end)
	for _, poll := range polls {
		poll.expectText(401, "GET "+target, "has expired")
	}
	connectWith(t, s.Addr, "").expectText(401, "GET "+ticket.URL, "has expired")
	_, err := kafkaLogIn(peers[2], issuer.Sign("ann", nil))
	testkit.Must(t, err)
	for i, peer := range peers {
		if _, err := kafkawire.Ask[kmsg.Response](peer, &kmsg.MetadataRequest{}); (err == nil) != (i == 2) {
			t.Errorf("Kafka's connection %d: %v", i, err)
		}
	}
}

func TestJWTsThroughFollowersAndRoutes(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	issuer := jwttest.Start(t)
	r := servertest.StartRouted(t, 2, "user. users", servertest.Options{Env: usersOf(t, issuer).env()})
	ann := issuer.Sign("ann", nil)
	ticket := connectWith(t, r.Clusters["main"].Nodes[0].Addr(), ann).ticket("/kv/user.ann.n/k?consistency=leader")
	for _, c := range r.Clusters {
		for _, n := range c.Nodes {
			testkit.Eventually(t, "the JWT and its ticket are served at "+n.Addr(), func() bool {
				put, err := connectWith(t, n.Addr(), ann).Do("PUT", "/kv/user.ann.n/k", []byte("v"))
				testkit.Must(t, err)
				got, err := connectWith(t, n.Addr(), "").Get(ticket.URL)
				testkit.Must(t, err)
				if put.Status/100 == 4 || (put.Status == 200 && got.Status/100 == 4) {
					t.Fatalf("%s, and then %s", &put, &got)
				}
				return put.Status == 200 && got.Status == 200
			})
			connectWith(t, n.Addr(), ann).expect(403, "PUT /kv/user.anna.n/k v")
		}
	}
}

func TestRefusedCallsWithJWTsAreAudited(t *testing.T) {
	t.Parallel()
	issuer, end := jwttest.New(t, "i"), time.Now().Add(time.Hour)
	const bobsRule = "jwt i sub=bob admin\n"
	file := newTokenFile(t, issuer.Line("i", true)+"jwt i sub=ann read;name=users\n"+bobsRule)
	o := servertest.Options{Env: file.env()}
	kafka := listenForKafka(t, &o.Args)
	s := servertest.Start(t, o)
	ann := issuer.Sign("ann", jwttest.Claims{"exp": end.Unix()})
	newAuditedClient(t, s.Addr, ann).leaves(s.Log, "DELETE /broker/topics/t",
		"outcome=refused token=users(ann)@read @ … topic=t error=forbidden")

	peers := map[string]net.Conn{}
	for name, token := range map[string]string{"users(ann)@read": ann, "none": issuer.Sign("bob", nil)} {
		peers[name] = testkit.Connect(t, kafka).Conn
		if r, err := kafkaLogIn(peers[name], token); err != nil || r.ErrorCode != 0 {
			t.Fatalf("%+v, %v", r, err)
		}
	}
	s.SetClock(end)
	file.replace(bobsRule, "")
	s.Reload()
	for name, peer := range peers {
		_, err := kafkawire.Ask[kmsg.Response](peer, &kmsg.DeleteTopicsRequest{TopicNames: []string{"t"}})
		lines := auditLines(s.Log(), "outcome=refused token="+name+" client="+peer.LocalAddr().String(), "DeleteTopics")
		if err == nil || len(lines) != 1 {
			t.Errorf("%s: %v, %q", name, err, lines)
		}
	}
}
