package compat

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// receiver is the only remote that a set's node has, beside itself. It keeps what is pushed below /hooks/, and is
// otherwise a server that is not ready.
type receiver struct {
	addr string

	mu     sync.Mutex
	pushes []push
}

type push struct {
	target string
	header http.Header
	body   []byte
}

func startReceiver(t *testing.T) *receiver {
	r := &receiver{}
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	r.addr = server.Listener.Addr().String()
	return r
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if err != nil || !strings.HasPrefix(req.RequestURI, "/hooks/") {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pushes = append(r.pushes, push{req.RequestURI, req.Header, body})
}

// promisedHeader matches the headers of a push that are the same whenever it is sent.
var promisedHeader = regexp.MustCompile(`^(ayder-|x-ayder-|x-sender-|webhook-id|content-type)`)

// pushedTo lists what has come to a target, ordered by body.
func (r *receiver) pushedTo(target string, secret []byte) []any {
	r.mu.Lock()
	defer r.mu.Unlock()
	slices.SortStableFunc(r.pushes, func(a, b push) int { return bytes.Compare(a.body, b.body) })
	all := []any{}
	for _, p := range r.pushes {
		if p.target != target {
			continue
		}
		headers := map[string]string{}
		for name := range p.header {
			if lower := strings.ToLower(name); promisedHeader.MatchString(lower) {
				headers[lower] = p.header.Get(name)
			}
		}
		all = append(all, map[string]any{"headers": headers, "body": latin1(p.body), "signed": p.signedWith(secret)})
	}
	return all
}

// signedWith checks the signature as Standard Webhooks defines it.
func (p push) signedWith(secret []byte) bool {
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "%s.%s.%s", p.header.Get("webhook-id"), p.header.Get("webhook-timestamp"), p.body)
	signature := "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	return slices.Contains(strings.Fields(p.header.Get("webhook-signature")), signature)
}
