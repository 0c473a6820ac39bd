package certstest

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ayder/internal/authority"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// CA is an authority in a temporary directory. Its certificates are for the loopback address.
type CA struct {
	Dir string

	tb        testing.TB
	authority *authority.Authority
}

// New makes an authority that is valid for two days.
func New(tb testing.TB) *CA { return NewFor(tb, 48*time.Hour) }

// NewFor makes an authority that is valid for so long.
func NewFor(tb testing.TB, valid time.Duration) *CA {
	tb.Helper()
	dir := tb.TempDir()
	a, err := authority.Create(dir, valid, false)
	testkit.Must(tb, err)
	return &CA{dir, tb, a}
}

// File is the path of the authority's own certificate.
func (ca *CA) File() string { return authority.CAFile(ca.Dir) }

// CertFile is the path of the certificate of id.
func (ca *CA) CertFile(id string) string { return authority.CertFile(ca.Dir, id) }

// KeyFile is the path of the key of id.
func (ca *CA) KeyFile(id string) string { return authority.KeyFile(ca.Dir, id) }

// Issue makes or replaces a certificate, which expires in 23 hours.
func (ca *CA) Issue(id string) { ca.IssueFor(id, time.Now().Add(-time.Hour), 24*time.Hour) }

// IssueExpired makes or replaces a certificate, which expired two hours ago.
func (ca *CA) IssueExpired(id string) { ca.IssueFor(id, time.Now().Add(-3*time.Hour), time.Hour) }

// IssueFor makes or replaces a certificate with the given period.
func (ca *CA) IssueFor(id string, from time.Time, valid time.Duration) {
	ca.tb.Helper()
	_, err := ca.authority.Issue(authority.Node{
		ID: id, Hosts: []string{testkit.Loopback}, From: from, Valid: valid, Replace: true,
	})
	testkit.Must(ca.tb, err)
}

// HTTPSFlags issues a certificate, and returns the flags of a single server that shows it at addr.
func (ca *CA) HTTPSFlags(id string) (flags []string, addr string) {
	ca.tb.Helper()
	ca.Issue(id)
	addr = testkit.MustFreeAddr(ca.tb)
	return []string{"--tls-cert", ca.CertFile(id), "--tls-key", ca.KeyFile(id), "--tls-listen", addr}, addr
}

// ServeHTTPS has a node serve HTTPS at addr too. Only its own node list names the port, so the others must learn it.
func (ca *CA) ServeHTTPS(n *cluster.Node) (addr string) {
	ca.tb.Helper()
	ca.Issue(n.ID)
	port, err := testkit.FreePort()
	testkit.Must(ca.tb, err)
	self := *n
	self.HTTPSPort = port
	n.Members = slices.Clone(n.Members)
	n.Members[slices.Index(n.Members, n)] = &self
	n.Options.Env = append(n.Options.Env, "RF_TLS_CERT="+ca.CertFile(n.ID), "RF_TLS_KEY="+ca.KeyFile(n.ID))
	return net.JoinHostPort(n.Host, strconv.Itoa(port))
}

// Secure has nodes speak TLS with each other.
func (ca *CA) Secure(nodes ...*cluster.Node) {
	ca.tb.Helper()
	for _, n := range nodes {
		ca.Issue(n.ID)
		n.UseTLS(ca.Dir)
	}
}

// Pool has the authority's certificate, as its file is now.
func (ca *CA) Pool() *x509.CertPool {
	ca.tb.Helper()
	text, err := os.ReadFile(ca.File())
	testkit.Must(ca.tb, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	return roots
}

// Post sends a request with the dev token over a connection of its own, trusting only this authority. It follows no
// redirect.
func (ca *CA) Post(url, body string) testkit.Response {
	ca.tb.Helper()
	client := &http.Client{
		Timeout:       testkit.HangGuard,
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool()}, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	request, err := http.NewRequest("POST", url, strings.NewReader(body))
	testkit.Must(ca.tb, err)
	request.Header.Set("Authorization", "Bearer dev")
	r, err := client.Do(request)
	testkit.Must(ca.tb, err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	testkit.Must(ca.tb, err)
	return testkit.Response{Proto: r.Proto, Status: r.StatusCode, Header: map[string][]string(r.Header), Body: text}
}
