package integration

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/link"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

const (
	linkPath = "/broker/links/l"
	pushLink = `{"remote":"centre","push":"from","into":"to"`
	pullLink = `{"remote":"centre","pull":"from","into":"to"`
)

// linkSite is one side of a link: a single node, or a cluster.
type linkSite struct {
	t        *testing.T
	machines []*servertest.Server
	cluster  *servertest.Cluster // or nil
}

func startLinkSite(t *testing.T, nodes int, args ...string) *linkSite {
	s, o := &linkSite{t: t}, servertest.Options{Args: args}
	if nodes == 1 {
		s.machines = append(s.machines, servertest.Start(t, o))
		return s
	}
	s.cluster = servertest.StartCluster(t, nodes, o)
	for _, n := range s.cluster.Nodes {
		s.machines = append(s.machines, s.cluster.Machine(n))
	}
	return s
}

func (s *linkSite) ask(method, target, body string) testkit.Response {
	s.t.Helper()
	if s.cluster != nil {
		return s.cluster.Do(method, target, []byte(body))
	}
	r, err := testkit.Ask(s.machines[0].Addr, method, target, []byte(body))
	testkit.Must(s.t, err)
	return r
}

func (s *linkSite) must(method, target, body string) *testkit.Response {
	s.t.Helper()
	r := s.ask(method, target, body)
	testkit.Must(s.t, testkit.Succeeded(r, nil))
	return &r
}

func (s *linkSite) createTopic(name string, partitions int) {
	s.must("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":%d}`, name, partitions))
}

func (s *linkSite) status() (st link.Status) {
	testkit.Must(s.t, s.must("GET", linkPath, "").JSON(&st))
	return st
}

// reboot cuts the power of all nodes, and starts each on the disk that swap returns.
func (s *linkSite) reboot(swap func(node int, left *aoftest.MemFS) *aoftest.MemFS) {
	for i, m := range s.machines {
		testkit.Must(s.t, m.PowerCut())
		m.SetDisk(swap(i, m.Disk()))
	}
	if s.cluster == nil {
		s.machines[0].Start()
	} else {
		s.cluster.Start(s.cluster.Nodes...)
	}
}

func (s *linkSite) backup() (disks []*aoftest.MemFS) {
	s.reboot(func(_ int, left *aoftest.MemFS) *aoftest.MemFS {
		disks = append(disks, left.Clone())
		return left
	})
	return disks
}

func (s *linkSite) restore(disks []*aoftest.MemFS) {
	s.reboot(func(node int, _ *aoftest.MemFS) *aoftest.MemFS { return disks[node] })
}

func (s *linkSite) wipe() {
	s.reboot(func(int, *aoftest.MemFS) *aoftest.MemFS { return aoftest.NewMemFS(1) })
}

// badLine is the network between an edge and the nodes of its centre.
type badLine struct {
	down, portal    atomic.Bool
	old             atomic.Bool  // the centre knows no compaction, trails or times of storing
	limited         atomic.Bool  // every other request gets 429
	rate            atomic.Int64 // bytes a second; 0: any
	requests, bytes atomic.Int64
	transport       http.Transport
	writing         sync.RWMutex // is read-locked while a write is on its way
}

var laterFields = regexp.MustCompile(`"(compaction|trail|run|last_ms)":`)

// awaitWrites returns once no earlier write can arrive any more.
func (l *badLine) awaitWrites() {
	l.writing.Lock()
	defer l.writing.Unlock()
}

func (l *badLine) carry(bytes int) {
	l.bytes.Add(int64(bytes))
	if rate := l.rate.Load(); rate > 0 {
		time.Sleep(time.Duration(bytes) * time.Second / time.Duration(rate))
	}
}

func (l *badLine) serve(w http.ResponseWriter, r *http.Request, addr string) {
	ctx, isWrite := r.Context(), !strings.HasSuffix(r.URL.Path, "-read")
	body, err := io.ReadAll(r.Body)
	send := func() (*http.Response, []byte, error) {
		q, _ := http.NewRequestWithContext(ctx, r.Method, "http://"+addr+r.RequestURI, bytes.NewReader(body))
		q.Header = r.Header
		a, err := l.transport.RoundTrip(q)
		if err != nil {
			return nil, nil, err
		}
		defer a.Body.Close()
		answer, err := io.ReadAll(a.Body)
		return a, answer, err
	}
	l.requests.Add(1)
	if isWrite && err == nil {
		l.writing.RLock()
		defer l.writing.RUnlock()
		ctx = context.Background()
	}
	if err != nil || l.down.Load() {
		panic(http.ErrAbortHandler)
	}
	l.carry(len(body))
	switch {
	case l.portal.Load():
		fmt.Fprint(w, `{"ok":true}`)
		return
	case l.old.Load() && !strings.HasSuffix(r.URL.Path, "-write") && laterFields.Match(body):
		http.Error(w, `{"error":"unknown_field"}`, http.StatusBadRequest)
		return
	case l.limited.Load() && l.requests.Load()%2 == 0:
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	a, answer, err := send()
	l.carry(len(answer))
	if err != nil || l.down.Load() {
		panic(http.ErrAbortHandler)
	}
	maps.Copy(w.Header(), a.Header)
	if l.old.Load() { // The link ignores what it does not know.
		answer = laterFields.ReplaceAll(answer, []byte(`"former_$1":`))
		w.Header().Del("Content-Length")
	}
	w.WriteHeader(a.StatusCode)
	_, _ = w.Write(answer)
}

// linkRig is an edge and a centre. The link "l" is to copy the topic "from" of the source into "to" of the destination.
type linkRig struct {
	t                                 *testing.T
	edge, centre, source, destination *linkSite
	line                              *badLine
	spec                              string // without its closing brace
}

func startLinkRig(t *testing.T, spec string, nodes int, args ...string) *linkRig {
	r := &linkRig{t: t, spec: spec, centre: startLinkSite(t, nodes, args...), line: &badLine{}}
	var urls []string
	for _, m := range r.centre.machines {
		addr := m.Addr
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			r.line.serve(w, q, addr)
		}))
		t.Cleanup(proxy.Close)
		urls = append(urls, proxy.URL)
	}
	token := filepath.Join(t.TempDir(), "token")
	testkit.Must(t, os.WriteFile(token, []byte("dev"), 0o600))
	remotes := testkit.MustPushFlags(t, "centre "+strings.Join(urls, ",")+" token-file="+token)[0]
	r.edge = startLinkSite(t, nodes, append(args, remotes)...)
	r.source, r.destination = r.edge, r.centre
	if spec == pullLink {
		r.source, r.destination = r.centre, r.edge
	}
	return r
}

func (r *linkRig) define(more string) { r.edge.must("PUT", linkPath, r.spec+more+"}") }

// await waits for a state, lag and loss, such as "running 0 0".
func (r *linkRig) await(want string) (st link.Status) {
	r.t.Helper()
	if !testkit.Within(testkit.HangGuard, func() bool {
		st = r.edge.status()
		return strings.HasPrefix(fmt.Sprint(st.State, " ", st.Lag, st.Lost), want)
	}) {
		r.t.Fatalf("the link is %+v, want %s", st, want)
	}
	return st
}
