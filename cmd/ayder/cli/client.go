package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	ayder "ayder/client"
	"ayder/internal/pemfile"
	"ayder/internal/textfile"
)

// call is one request.
type call struct {
	method  string
	path    string // escaped
	query   url.Values
	body    []byte
	header  map[string]string
	repeat  bool          // a second time would change nothing
	autoKey bool          // the library makes an idempotency key, unless query has one
	asks    bool          // a POST that changes nothing the first time either
	wait    time.Duration // how long the server may be silent on purpose

	base ayder.Request // has the other fields; one that the library's worker has made has some that only it knows
}

func (q *call) writes() bool { return q.method != http.MethodGet && !q.asks }

type responseError = ayder.Error

var errUncertain = ayder.ErrUncertain

// refusal is the answer that err stands for, or an empty one.
func refusal(err error) responseError {
	if e, ok := errors.AsType[*responseError](err); ok {
		return *e
	}
	return responseError{}
}

// explainOldServer wraps a refusal with this code, which the call gets only from an old server.
func explainOldServer(err error, code string) error {
	if refusal(err).Code == code {
		return fmt.Errorf("%w: %w", ayder.ErrOldServer, err)
	}
	return err
}

// client is package client as the flags set it up. A command may change the settings until its first call.
type client struct {
	servers  []*url.URL
	options  ayder.Options
	cluster  string        // that every call is for; empty: the server decides
	minBatch uint64        // that reads must see; 0: none
	retry    time.Duration // how long to go on trying
	budget   *ayder.Budget // if set, all calls share that time
	failFast atomic.Bool
	warnings []string // about the settings

	once sync.Once
	api  *ayder.Client
	err  error // from making api
}

// newClient returns a client for comma-separated server URLs; caFile may be empty.
func newClient(servers, token, caFile string, retry time.Duration, notice func(string, ...any)) (*client, error) {
	tell := func(format string) func(error) {
		return func(err error) {
			if servers == serverDefault { // With an address that is set, a retry is more likely a failover.
				err = withHint(err)
			}
			notice(format, err)
		}
	}
	options := ayder.Options{Token: token, OnRetry: tell("trying again: %v"), OnWarning: withoutRepeats(tell("%v"))}
	c := &client{retry: retry, options: options}
	var err error
	if c.servers, err = ayder.ParseServers(servers); err != nil {
		return nil, usagef("--server %v", err)
	}
	if caFile != "" {
		if strings.Count(servers, "://") < len(c.servers) {
			c.warnings = append(c.warnings,
				"a server has no scheme, so the token goes in clear text despite --ca; write https://")
		}
		c.options.TLS, err = c.trusting(caFile)
	}
	return c, err
}

// useTokenFile has the token come from a file, unless path is empty.
func (c *client) useTokenFile(path string) {
	if path != "" {
		c.options.Token, c.options.TokenFunc = "", tokenFromFile(path)
	}
}

// withoutRepeats leaves out repeated warnings of a dropped path, since a command may have several clients of one
// server. It also leaves out that a producer has stopped, which the command reports as its error.
func withoutRepeats(warn func(error)) func(error) {
	var told sync.Map
	return func(err error) {
		if text := err.Error(); strings.HasPrefix(text, "ignoring the path") {
			if _, again := told.LoadOrStore(text, true); again {
				return
			}
		} else if errors.Is(err, ayder.ErrStopped) {
			return
		}
		warn(err)
	}
}

func (c *client) trusting(caFile string) (*tls.Config, error) {
	pem, err := pemfile.Read(textfile.OS, caFile)
	if err != nil {
		return nil, usagef("--ca: %v", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, usagef("--ca %s holds no certificate in PEM format", caFile)
	}
	if pemfile.Damaged(pem) > 0 {
		c.warnings = append(c.warnings, "a certificate in "+caFile+" is cut off or malformed, and cannot be used")
	}
	return &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}, nil
}

// of is a client of one server, which asks once.
func (c *client) of(server *url.URL) *client {
	return &client{servers: []*url.URL{server}, options: c.options, cluster: c.cluster}
}

// library is for the commands that need more than single calls.
func (c *client) library() (*ayder.Client, error) {
	c.once.Do(c.start)
	return c.api, c.err
}

func (c *client) start() {
	var servers []string
	for _, u := range c.servers {
		servers = append(servers, u.String())
	}
	o := c.options
	o.RetryFor, o.FailFast = cmp.Or(c.retry, -1), c.failFast.Load()
	c.api, c.err = ayder.New(strings.Join(servers, ","), o)
}

// do sends a call, retrying as needed, and returns the body of a successful response.
func (c *client) do(ctx context.Context, q call) (body []byte, header http.Header, err error) {
	err = c.exchange(ctx, q, func(resp *http.Response) (err error) {
		header = resp.Header
		body, err = io.ReadAll(resp.Body)
		return err
	})
	return body, header, err
}

// exchange is do for a response that is read as it comes.
func (c *client) exchange(ctx context.Context, q call, read func(*http.Response) error) error {
	c.once.Do(c.start)
	if c.err != nil {
		return c.err
	}
	header := c.header()
	for name, value := range q.header {
		header[name] = []string{value} // as it is spelt: a message header keeps its name
	}
	r := q.base
	r.Method = q.method
	r.Path = q.path
	r.Query = q.query
	r.Header = header
	r.Body = q.body
	r.Idempotent = q.repeat
	r.AutoKey = q.autoKey
	r.ReadOnly = q.asks
	r.Wait = q.wait
	r.Budget = c.budget
	return withHint(c.api.Stream(ctx, r, read))
}

// header has what the flags add to every call.
func (c *client) header() http.Header {
	header := http.Header{}
	if c.cluster != "" {
		header.Set(clusterHeader, c.cluster)
	}
	if c.minBatch > 0 {
		header.Set("Ayder-Min-Batch-Id", strconv.FormatUint(c.minBatch, 10))
	}
	return header
}

const unreachableHint = "; is the server running? Set its address with --server or AYDER_SERVER"

func withHint(err error) error {
	if errors.Is(err, ayder.ErrUnreachable) {
		return fmt.Errorf("%w%s", err, unreachableHint)
	}
	return err
}
