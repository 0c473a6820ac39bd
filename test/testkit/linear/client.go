package linear

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/audit"
)

// caller is one client's access to the cluster, for one goroutine. It keeps a connection per node, follows redirects,
// and classifies every response as applied, certainly not applied, or unknown. It errs towards "unknown": only
// responses that guarantee no effect count as refused, because the audit holds the server to that.
//
//	no connection, 429, 507, 503 but leadership_lost    refused
//	200, 201                                            ok
//	412, 416; 404 and 409 of a condition                declined, with the state it was judged by
//	409 diverged                                        refused: a commit soon after a restore
//	404 on a follower                                   refused: it has not heard of the topic yet
//	500, 504, 503 leadership_lost, a broken connection  unknown
//	409 uncertain                                       unknown: an earlier attempt may have been stored
//	anything else                                       unknown, and a fault
type caller struct {
	conns  map[string]*testkit.Client
	shun   map[string]time.Time // a node that did not answer is left alone until then
	faults *audit.Faults
}

func newCaller(f *audit.Faults) *caller {
	return &caller{conns: make(map[string]*testkit.Client), shun: make(map[string]time.Time), faults: f}
}

func (c *caller) close() {
	for _, conn := range c.conns {
		conn.Close()
	}
}

// connect returns the connection to a node.
func (c *caller) connect(address string) (*testkit.Client, error) {
	if conn := c.conns[address]; conn != nil {
		return conn, nil
	}
	conn, err := testkit.Dial(address)
	if err != nil {
		return nil, err
	}
	conn.Timeout = requestWait
	c.conns[address] = conn
	return conn, nil
}

func (c *caller) drop(address string) {
	if conn := c.conns[address]; conn != nil {
		conn.Close()
		delete(c.conns, address)
	}
}

// ask sends one request to a node and follows redirects. The answer is valid unless the outcome is refused or
// unknown.
func (c *caller) ask(address, method, target string, body []byte) (testkit.Response, outcome) {
	return c.askWith("", address, method, target, body)
}

// askWith is ask with further header lines.
func (c *caller) askWith(header, address, method, target string, body []byte) (testkit.Response, outcome) {
	for range redirectsMax {
		conn, err := c.connect(address)
		if err != nil {
			return testkit.Response{}, outcomeRefused
		}
		usual := conn.Header
		conn.Header += header
		r, err := conn.Do(method, target, body)
		conn.Header = usual
		if err != nil {
			c.drop(address)
			c.shun[address] = time.Now().Add(shunFor)
			return r, outcomeUnknown
		}
		if strings.EqualFold(r.Header.Get("Connection"), "close") {
			c.drop(address)
		}
		if r.Status != 307 {
			return r, c.judge(address, target, &r)
		}
		if address, err = redirectAddr(&r, target); err != nil {
			c.faults.Addf("redirect of %s: %v", target, err)
			return r, outcomeRefused
		}
	}
	return testkit.Response{}, outcomeRefused // nodes that send one another the client: no leader for the moment
}

// judge tells what an answer means.
func (c *caller) judge(address, target string, r *testkit.Response) outcome {
	switch {
	case r.Status == 200 || r.Status == 201:
		return outcomeOK
	case r.Status == 409 && r.ErrorCode() == codeUncertain:
		return outcomeUnknown
	case r.Status == 412 || r.Status == 416 || (r.Status == 409 && r.ErrorCode() == "position_mismatch") ||
		(r.Status == 409 && strings.HasPrefix(target, "/broker/atomic")) ||
		(strings.HasPrefix(target, "/kv/") && (r.Status == 404 || r.Status == 409)):
		return outcomeFailed
	case r.Status == 503 && r.ErrorCode() != "leadership_lost", r.Status == 429, r.Status == 507,
		r.ErrorCode() == "diverged":
		return outcomeRefused
	case r.Status == 404 && !strings.Contains(target, "produce"):
		return outcomeRefused
	case r.Status != 500 && r.Status != 503 && r.Status != 504:
		c.faults.Addf("%s answers %s with %s", address, target, r)
	}
	return outcomeUnknown
}

// redirectAddr is the address of the node that a redirect names. It must name the same resource.
func redirectAddr(r *testkit.Response, target string) (string, error) {
	location := r.Header.Get("Location")
	u, err := url.Parse(location)
	if err != nil || u.Scheme != "http" || u.Host == "" {
		return "", fmt.Errorf("location %q", location)
	}
	if u.RequestURI() != target {
		return "", fmt.Errorf("location %q is not for %q", location, target)
	}
	return u.Host, nil
}
