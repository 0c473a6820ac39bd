package clients

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// A scenario runs the same program in each language, side by side. Its arguments are the cluster, a server that
// refuses it, an address without a server, and its topic.
//
// It prints "refused CODE" and "unavailable ERROR" for those two. Then it produces 0, 1, 2, … under 16 keys, and reads
// them as a member, as a worker and (except in Go) as an event stream. It prints "produced N", "consumed MEMBER N",
// "worked N" and "followed N". Until its input ends, it obeys these lines:
//
//	join   start the member "second"
//	pause  print "pause MS", the longest that producing a message has taken since the last time
//	stop   stop producing, and print "stopped COUNT"
//
// The same programs have the parts that need no cluster: see [step]. Kills of a consumer are in kills_test.go.
type scenario struct {
	*testing.T
	cluster  *cluster.Fixture
	programs []*program
}

const scenarioKeys = 16

// languages have the commands of their programs. Go's runs in the test's process.
var languages = map[string][]string{
	"go": nil, "python": {python, "scenario.py"}, "typescript": {"node", "scenario.mjs"},
}

func TestScenario(t *testing.T) {
	begin(t)
	c := cluster.Run(t, 3, proc.Options{Args: []string{cluster.IgnorePriorities}})
	s := startScenario(t, c)
	killed := c.Leader()
	s.survive("killed", func() {
		c.Crash(killed)
		s.say("join")
	})
	c.Start(killed)
	// To clients and peers alike, a frozen process is a machine that is cut off: no connection breaks.
	frozen := c.Leader()
	s.survive("silent", func() { testkit.Must(t, frozen.Process().Signal(syscall.SIGSTOP)) })
	testkit.Must(t, frozen.Process().Signal(syscall.SIGCONT)) // It now reads the requests that were given up.
	s.judge()
}

func TestLeaderThatOnlyClientsReach(t *testing.T) {
	begin(t)
	c := servertest.StartCluster(t, 3, servertest.Options{
		Args: []string{cluster.IgnorePriorities}, ShortTimeouts: true,
	})
	s := startScenario(t, c.Fixture)
	s.survive("isolated", func() {
		c.Isolate(c.Leader())
		s.say("join")
	})
	c.Heal()
	s.judge()
}

// startScenario gives the programs the addresses of the fronts, or without any those of the nodes.
func startScenario(t *testing.T, c *cluster.Fixture, fronts ...*httptest.Server) *scenario {
	s, proxy := &scenario{T: t, cluster: c}, newFaultyProxy(c.Leader().Addr())
	refusing, absent := httptest.NewServer(proxy), testkit.MustFreeAddr(t)
	defer refusing.Close()
	servers := c.Addrs()
	slices.Reverse(servers) // The leader is not the first.
	var env []string
	var trust *tls.Config
	if len(fronts) > 0 {
		servers = urlsOf(fronts)
		if front := fronts[0]; front.TLS != nil {
			ca := writeCA(t, front)
			env = []string{"SSL_CERT_FILE=" + ca, "NODE_EXTRA_CA_CERTS=" + ca}
			trust = front.Client().Transport.(*http.Transport).TLSClientConfig
		}
	}
	for name, argv := range languages {
		c.MustDo("POST", "/broker/topics", `{"name":"`+name+`"}`)
		c.MustDo("PUT", "/broker/queues/"+name+"/workers", `{"backoff_ms":1,"max_attempts":0}`)
		var p *program
		all := strings.Join(servers, ",")
		if name == "go" {
			p = startGo(t, trust, all, refusing.URL, absent, name)
		} else {
			p = start(t, env, append(argv, all, refusing.URL, absent, name)...)
		}
		p.name, s.programs = name, append(s.programs, p)
	}
	for _, p := range s.programs {
		if code, n := p.await("refused", 1)[0], proxy.count("/"+p.name+"/"); code != "unauthorized" || n != 1 {
			t.Errorf("%s was refused with %s after %d requests", p.name, code, n)
		}
		if text := p.await("unavailable", 1)[0]; !strings.Contains(text, absent) {
			t.Errorf("%s does not name the server that is down: %s", p.name, text)
		}
	}
	return s
}

func urlsOf(fronts []*httptest.Server) (urls []string) {
	for _, front := range fronts {
		urls = append(urls, front.URL)
	}
	return urls
}

func (s *scenario) say(line string) {
	for _, p := range s.programs {
		p.say(line)
	}
}

// survive waits for all parts of all programs to get on, before and after a fault.
func (s *scenario) survive(how string, fault func()) {
	s.advance()
	fault()
	for name, ms := range s.advance() {
		s.Logf("pause %s %s %s ms", name, how, ms)
	}
}

func (s *scenario) advance() (pauses map[string]string) {
	pauses, goals := map[string]string{}, map[*program]int{}
	for _, p := range s.programs {
		goals[p] = len(p.lines("produced")) + scenarioKeys
	}
	for p, count := range goals {
		for _, part := range append(readers(p), "produced", "worked") {
			p.await(part, count)
		}
		n := len(p.lines("pause"))
		p.say("pause")
		pauses[p.name] = p.await("pause", n+1)[n]
	}
	return pauses
}

func readers(p *program) []string {
	if p.name == "go" {
		return []string{"consumed"}
	}
	return []string{"consumed", "followed"}
}

func (s *scenario) judge() {
	for _, p := range s.programs {
		p.await("consumed second", 1)
		p.say("stop")
	}
	for _, p := range s.programs {
		count, _ := strconv.Atoi(p.await("stopped", 1)[0])
		testkit.Eventually(s, p.name+" runs every job", func() bool {
			return len(slices.Compact(slices.Sorted(slices.Values(p.lines("worked"))))) == count
		})
		for _, part := range readers(p) {
			p.await(part, count)
		}
		p.finish()
		for _, part := range readers(p) {
			s.mustBeOnceInOrder(p.name+" has "+part, p.lines(part), count)
		}
		// Without lag, the topic holds nothing but what was consumed.
		group := s.groupOf(p.name)
		lags := strings.Count(group, `"lag":`) != strings.Count(group, `"lag":0`)
		if lags || !strings.Contains(group, `"members":[]`) {
			s.Errorf("%s has not committed everything and left: %s", p.name, group)
		}
	}
}

func (s *scenario) groupOf(topic string) string {
	c, err := client.New(strings.Join(s.cluster.Addrs(), ","), client.Options{Token: "dev"})
	testkit.Must(s, err)
	defer c.Close()
	path := "/broker/groups/of-" + topic + "?consistency=leader"
	r, err := c.Do(s.Context(), client.Request{Path: path, Header: http.Header{"Ayder-Topic": {topic}}})
	testkit.Must(s, err)
	return string(r.Body)
}

func (s *scenario) mustBeOnceInOrder(what string, lines []string, count int) {
	var seen [scenarioKeys]int
	for _, line := range lines {
		n, _ := strconv.Atoi(line[strings.LastIndex(line, " ")+1:])
		key := n % scenarioKeys
		if want := key + seen[key]*scenarioKeys; n != want {
			s.Fatalf("%s %s, want %d", what, line, want)
		}
		seen[key]++
	}
	if len(lines) != count {
		s.Errorf("%s %d messages of %d", what, len(lines), count)
	}
}
