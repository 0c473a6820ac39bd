package integration

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
	"ayder/test/testkit/cluster"
)

// TLS towards clients and between nodes. A reload takes over what is good, and what is not changes nothing.

const (
	tookHTTPS    = "certificate for clients reloaded"
	refusedHTTPS = "certificate for clients not reloaded"
	tookNodes    = "certificates between nodes reloaded"
	refusedNodes = "certificates between nodes not reloaded"
)

// mustReload reloads a server, which must log the outcome.
func mustReload(t *testing.T, s *servertest.Server, outcome string) {
	t.Helper()
	before := strings.Count(s.Log(), outcome)
	s.Reload()
	if strings.Count(s.Log(), outcome) == before {
		t.Fatalf("the log does not say %q", outcome)
	}
}

// serialOf is the serial number of the certificate that the server shows. It closes the connection.
func serialOf(t *testing.T, c *tls.Conn) string {
	t.Helper()
	defer c.Close()
	testkit.Must(t, c.Handshake())
	return c.ConnectionState().PeerCertificates[0].SerialNumber.String()
}

// concatenate writes the contents of files to another one, which may be among them.
func concatenate(t *testing.T, to string, from ...string) {
	t.Helper()
	var all []byte
	for _, path := range from {
		text, err := os.ReadFile(path)
		testkit.Must(t, err)
		all = append(all, text...)
	}
	testkit.Must(t, os.WriteFile(to, all, 0o600))
}

func TestCertificateForClientsIsReadAgain(t *testing.T) {
	t.Parallel()
	eachBackend(t, func(t *testing.T, o servertest.Options) {
		ca, addr := certstest.New(t), ""
		o.Args, addr = ca.HTTPSFlags("server")
		s := servertest.Start(t, o)
		shown := func() string {
			c, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true})
			testkit.Must(t, err)
			return serialOf(t, c)
		}
		first := shown()
		ca.Issue("server")
		mustReload(t, s, tookHTTPS)
		second := shown()
		if second == first {
			t.Error("the new certificate is not shown")
		}

		ca.Issue("other")
		certFile, keyFile := ca.CertFile("server"), ca.KeyFile("server")
		for name, spoil := range map[string]func(){
			"no key":          func() { concatenate(t, keyFile, certFile) },
			"another's key":   func() { concatenate(t, keyFile, ca.KeyFile("other")) },
			"no certificate":  func() { concatenate(t, certFile) },
			"one not there":   func() { testkit.Must(t, os.Remove(certFile)) },
			"an expired pair": func() { ca.IssueExpired("server") },
		} {
			spoil()
			mustReload(t, s, refusedHTTPS)
			if shown() != second {
				t.Errorf("%s: another certificate is shown", name)
			}
			ca.Issue("server")
		}
		if r := ca.Post("https://"+addr+"/broker/topics/t/produce?partition=0", "after"); r.Status != 200 {
			t.Error(&r)
		}
		mustReload(t, s, tookHTTPS)
		if shown() == second {
			t.Error("the good certificate after bad ones is not shown")
		}
	})
}

// visit opens a TLS connection to a node's Raft port. It shows cert even if that does not fit what the node asks for.
func (c testCluster) visit(n *cluster.Node, cert tls.Certificate) *tls.Conn {
	return tls.Client(c.DialRaft(n), &tls.Config{
		InsecureSkipVerify:   true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil },
	})
}

// The cluster changes to another authority without a restart. First all trust both, then all show certificates of the
// new one, and then the old one is trusted no more.
func TestAuthorityIsReplacedWithoutARestart(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := newThree(t, servertest.Options{})
	ca := certstest.New(t)
	next := certstest.New(t)
	ca.Secure(c.Nodes...)
	c.Start(c.Nodes...)
	first, want := c.Nodes[0], c.more("rotate", nil, 5)
	old, err := tls.LoadX509KeyPair(ca.CertFile("n2"), ca.KeyFile("n2"))
	testkit.Must(t, err)
	before := serialOf(t, c.visit(first, old))
	reloadAll := func() {
		t.Helper()
		for _, n := range c.Nodes {
			mustReload(t, c.Machine(n), tookNodes)
		}
		want = c.more("rotate", want, 3)
	}

	concatenate(t, ca.File()+".old", ca.File())
	concatenate(t, ca.File(), next.File()) // too early: the node's own certificate would not be trusted
	mustReload(t, c.Machine(first), refusedNodes)
	if serialOf(t, c.visit(first, old)) != before {
		t.Error("another certificate is shown after a refusal")
	}

	concatenate(t, ca.File(), ca.File()+".old", next.File())
	reloadAll()
	for _, n := range c.Nodes {
		next.Issue(n.ID)
		concatenate(t, ca.CertFile(n.ID), next.CertFile(n.ID))
		concatenate(t, ca.KeyFile(n.ID), next.KeyFile(n.ID))
	}
	reloadAll()
	concatenate(t, ca.File(), next.File())
	reloadAll()
	if serialOf(t, c.visit(first, old)) == before {
		t.Error("the old certificate is shown")
	}
	for refusal, cert := range map[string]tls.Certificate{
		"not signed by this cluster's CA": old, "presented no certificate": {},
	} {
		// TLS 1.3 tells a client only with the first byte that it reads whether it was let in.
		_, err := c.visit(first, cert).Read(make([]byte, 1))
		if err == nil || !strings.Contains(err.Error(), "remote error") {
			t.Errorf("%s: %v", refusal, err)
		}
		c.WaitLog(first, refusal)
	}

	leader := c.Leader() // its connections are made anew, with what was read
	c.powerCut(leader)
	want = c.more("rotate", want, 3)
	c.Start(leader)
	c.MustAllHold("rotate", 0, want)
}

func TestANodeWithAnothersCertificateDoesNotStart(t *testing.T) {
	t.Parallel()
	c, ca := newThree(t, servertest.Options{}), certstest.New(t)
	ca.Secure(c.Nodes...)
	concatenate(t, ca.CertFile("n3"), ca.CertFile("n1"))
	concatenate(t, ca.KeyFile("n3"), ca.KeyFile("n1"))
	if err := c.Launch(c.Nodes[2]); err == nil || !strings.Contains(err.Error(), "not the node") {
		t.Error(err)
	}
}

// mustExpireIn checks the gauge, to the hour, and that there was a warning with these words.
func mustExpireIn(t *testing.T, s *servertest.Server, use string, hours time.Duration, words string) {
	t.Helper()
	r, err := s.Connect(t).Get("/metrics")
	m := regexp.MustCompile(`ayder_certificate_expiry_timestamp_seconds{use="` + use + `"} (\S+)`).FindSubmatch(r.Body)
	if m == nil {
		t.Fatalf("no gauge for %s: %v", use, err)
	}
	end, _ := strconv.ParseFloat(string(m[1]), 64)
	if left := time.Until(time.Unix(int64(end), 0)); left.Round(time.Hour) != hours*time.Hour {
		t.Errorf("%s expires in %v, want %d hours", use, left, hours)
	}
	if !strings.Contains(s.Log(), words+`: renew it" use=`+use) {
		t.Errorf("the log does not say that %s %s", use, words)
	}
}

func TestExpiryOfTheHTTPSCertificateIsTold(t *testing.T) {
	t.Parallel()
	const notice = 30 * 24 * time.Hour
	ca := certstest.NewFor(t, 3*notice)
	flags, _ := ca.HTTPSFlags("server")
	ca.IssueExpired("server")
	s := servertest.Start(t, servertest.Options{Args: flags})
	mustExpireIn(t, s, "https", -2, "has expired")
	for _, valid := range []time.Duration{notice + time.Hour, 5 * time.Hour} {
		ca.IssueFor("server", time.Now(), valid)
		mustReload(t, s, tookHTTPS)
	}
	mustExpireIn(t, s, "https", 5, "expires soon")
	if n := strings.Count(s.Log(), "expires soon"); n != 1 {
		t.Errorf("%d warnings, but only one certificate had less than a month", n)
	}
}

func TestExpiryOfANodesCertificatesIsTold(t *testing.T) {
	t.Parallel()
	c := newThree(t, servertest.Options{})
	n := c.Nodes[1]
	certstest.New(t).Secure(n)
	c.Begin(n)
	mustExpireIn(t, c.Machine(n), "node", 23, "expires soon")
	mustExpireIn(t, c.Machine(n), "authority", 48, "expires soon")
}

// A client that speaks TLS is never sent to a plain port. It is redirected over TLS to a leader that serves that, and
// refused while another one leads.
func TestRedirectsOverTLS(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachBackend(t, func(t *testing.T, o servertest.Options) {
		o.Args, o.Env = notForwarding.Args, notForwarding.Env
		c, ca := newThree(t, o), certstest.New(t)
		plain := c.Nodes[0]
		leader := c.Nodes[1]
		follower := c.Nodes[2]
		const target = "/broker/topics/secure/produce?partition=0&key=a%20b"
		leaderHTTPS, url := ca.ServeHTTPS(leader), "https://"+ca.ServeHTTPS(follower)+target
		c.Start(c.Nodes...)
		c.Under(leader, func() error {
			r, want := ca.Post(url, "x"), "https://"+leaderHTTPS+target
			if r.Status != 307 || r.Header.Get("Location") != want || !bodyHas(r, leaderHTTPS) {
				return fmt.Errorf("%s, Location %q, want %q", &r, r.Header.Get("Location"), want)
			}
			if r := ca.Post(want, "over TLS"); r.Status != 200 || !bodyHas(r, `"durable":true`) {
				return fmt.Errorf("at the leader: %s", &r)
			}
			r, err := c.Ask(follower, "POST", target, []byte("x"))
			if err != nil || r.Header.Get("Location") != "http://"+leader.Addr()+target {
				return fmt.Errorf("a plain client: %s, Location %q, %w", &r, r.Header.Get("Location"), err)
			}
			if s, err := c.Status(follower); err != nil || s.Leader == nil || s.Leader.HTTPS != leaderHTTPS {
				return fmt.Errorf("/metrics_ha: %+v, %w", s, err)
			}
			return nil
		})
		c.Under(plain, func() error {
			r := ca.Post(url, "x")
			if r.Status != 503 || r.Header.Get("Location") != "" || !bodyHas(r, "leader_without_tls", "https_port") {
				return fmt.Errorf("a leader without TLS: %s, Location %q", &r, r.Header.Get("Location"))
			}
			return nil
		})
		c.Holds(follower, "secure", 0, 1)
	})
}

func TestPlainHTTPAtThePortForTLS(t *testing.T) {
	t.Parallel()
	args, addr := certstest.New(t).HTTPSFlags("server")
	servertest.Start(t, servertest.Options{Args: args})
	r, err := http.Get("http://" + addr + "/ready")
	testkit.Must(t, err)
	defer r.Body.Close()
	if body, err := io.ReadAll(r.Body); r.StatusCode != 400 || !strings.Contains(string(body), "needs_tls") {
		t.Errorf("%s: %s, %v", r.Status, body, err)
	}
}
