package clients

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
	"ayder/test/testkit/reverseproxy"
)

// gateway stands between a page and its server, like a balancer.
type gateway struct {
	url     string
	isDown  atomic.Bool
	refused atomic.Int32
}

func newGateway(t *testing.T, addr string) *gateway {
	f := new(gateway)
	f.url = reverseproxy.Start(t, addr, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if f.isDown.Load() {
			f.refused.Add(1)
			http.Error(w, "<h1>Bad Gateway</h1>", http.StatusBadGateway)
		} else {
			server.ServeHTTP(w, r)
		}
	})
	return f
}

// interrupt has the open stream end, and produces while the page gets 502.
func (f *gateway) interrupt(t *testing.T, end, produce func()) {
	t.Helper()
	f.isDown.Store(true)
	refused := f.refused.Load()
	end()
	testkit.Eventually(t, "the page tries again", func() bool { return f.refused.Load() > refused+1 })
	produce()
	f.isDown.Store(false)
}

func (s restorable) awaitStreams(count int) {
	s.t.Helper()
	c := s.Connect(s.t)
	testkit.Eventually(s.t, fmt.Sprint(count, " open streams"), func() bool {
		r, _ := c.Get("/metrics")
		return strings.Contains(string(r.Body), fmt.Sprintf("\nayder_streams_open %d\n", count))
	})
}

func (s restorable) produceKeyed(key, value string) {
	s.post("/broker/topics/"+s.topic+"/produce?key="+key, value)
}

func TestFollowingWithTickets(t *testing.T) {
	begin(t)
	run := func(name, mode string, prepare func(restorable), test func(restorable, *gateway, *program)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := restorable{t: t, topic: "t"}
			s.Server, s.env = serve(t)
			prepare(s)
			f := newGateway(t, s.Addr)
			test(s, f, start(t, append(s.env, "PUBLIC_SERVER="+f.url), "node", "tickets.mjs", mode))
		})
	}
	expire := func(s restorable) func() { return func() { s.Pass(2 * time.Hour) } }

	run("no message before the end", "latest", restorable.create, func(s restorable, f *gateway, p *program) {
		s.awaitStreams(1)
		f.interrupt(s.t, expire(s), func() { s.produceKeyed("ann", "a") })
		p.gets("a")
		restart := func() {
			testkit.Must(s.t, s.Kill())
			s.Start()
		}
		f.interrupt(s.t, restart, func() {
			expire(s)()
			s.produceKeyed("bob", "other")
			s.produceKeyed("ann", "b")
		})
		p.gets("a,b")
	})
	run("the topic does not exist yet", "latest", func(restorable) {}, func(s restorable, f *gateway, p *program) {
		p.warned("the topic t does not exist", 1)
		f.interrupt(s.t, func() {}, func() { s.produceKeyed("ann", "a") })
		p.gets("a")
	})
	run("a restore", "latest", restorable.create, func(s restorable, _ *gateway, p *program) {
		s.awaitStreams(1)
		s.produceKeyed("ann", "a")
		saved := s.Disk().Clone()
		s.produceKeyed("ann", "undone")
		p.gets("a,undone")
		s.restore(saved)
		s.produceKeyed("ann", "b")
		s.produceKeyed("ann", "c")
		p.gets("a,undone,restored 2 1,b,c")
	})
	run("each ticket has a later time", "time", restorable.create, func(s restorable, f *gateway, p *program) {
		s.awaitStreams(1)
		f.interrupt(s.t, expire(s), func() { s.post("/broker/topics/t/produce?ts_ms=200", "a") })
		p.gets("a")
	})
	run("the function fails", "faults", restorable.create, func(_ restorable, _ *gateway, p *program) {
		p.finish()
		p.warned("getTicket has failed, and is called again: Error: the backend is down", 1)
	})
}

func TestTheGuidesPageFollowsWithTickets(t *testing.T) {
	begin(t)
	s := restorable{t: t, topic: "news"}
	s.Server, _ = serve(t)
	s.produceKeyed("ann", "for Ann")
	var ticket struct{ URL string }
	terms := `{"url":"/broker/consume/news/page?key=ann&limit=1","ttl_ms":0}`
	testkit.Must(t, json.Unmarshal(s.Connect(t).MustDo(t, "POST", "/broker/tickets", terms).Body, &ticket))
	var asked atomic.Int32
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch asked.Add(1) {
		case 1:
			w.WriteHeader(http.StatusBadGateway)
		case 2:
			fmt.Fprint(w, ticket.URL)
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer backend.Close()
	places := strings.NewReplacer(`"/ticket"`, `"`+backend.URL+`"`, "https://ayder.example.com", "http://"+s.Addr)
	p := start(t, nil, "node", "--input-type=module", "-e", places.Replace(blocks("docs/guide/browsers.md", "js")[0]))
	p.await("for Ann", 1)
	p.finish()
}

// balancers return the command that runs a file of deploy/balancer, which is in dir with the files for HTTP/2.
var balancers = map[string]func(t *testing.T, dir string) (env, argv []string){
	"haproxy": func(_ *testing.T, dir string) (env, argv []string) {
		return []string{"HTTPS_PEM=" + dir + "/ayder.pem"},
			[]string{"haproxy", "-db", "-n", "100", "-f", dir + "/haproxy.cfg"}
	},
	"nginx": func(t *testing.T, dir string) (env, argv []string) {
		main := "daemon off; master_process off; pid nginx.pid; events {} http { access_log off; include nginx.conf;"
		for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
			main += kind + "_temp_path .;"
		}
		testkit.Must(t, os.WriteFile(dir+"/main.conf", []byte(main+"}"), 0o600))
		return nil, []string{"nginx", "-e", "stderr", "-p", dir, "-c", dir + "/main.conf"}
	},
}

// startBalancer puts a shipped balancer in front of one server, and returns its URL for HTTP/2.
func startBalancer(t *testing.T, name, addr string) string {
	if _, err := exec.LookPath(name); err != nil {
		t.Skip(err)
	}
	dir, secure := t.TempDir(), testkit.MustFreeAddr(t)
	ca := certstest.New(t)
	ca.Issue("balancer")
	read := func(path string) string {
		text, err := os.ReadFile(path)
		testkit.Must(t, err)
		return string(text)
	}
	cert, key := read(ca.CertFile("balancer")), read(ca.KeyFile("balancer"))
	files := map[string]string{"ayder.crt": cert, "ayder.key": key, "ayder.pem": cert + key}
	places := strings.NewReplacer("127.0.0.1:7001", addr, "127.0.0.1:8001", addr, "127.0.0.1:9001", addr,
		"127.0.0.1:8080", testkit.MustFreeAddr(t), "127.0.0.1:8443", secure, "/var/log/nginx", dir)
	for _, file := range []string{"haproxy.cfg", "nginx.conf", "ayder-http2.conf"} {
		files[file] = places.Replace(read(filepath.Join(root, "deploy/balancer", file)))
	}
	for file, text := range files {
		testkit.Must(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
	}
	env, argv := balancers[name](t, dir)
	start(t, env, argv...)
	return "https://" + secure
}

// Ten streams are more than a browser opens without HTTP/2.
func TestTenTabsStayLive(t *testing.T) {
	begin(t)
	for name := range balancers {
		t.Run(name, func(t *testing.T) {
			s := restorable{t: t, topic: "news"}
			s.Server, s.env = serve(t)
			env := append(s.env, "PUBLIC_SERVER="+startBalancer(t, name, s.Addr), "TICKET_MS=3600000")
			site := strings.TrimSuffix(start(t, env, "node", "live.mjs").await("open", 1)[0], "ann")
			tabs := []browser{openBrowser(t)}
			tabs[0].open(t, site+"0")
			for user := 1; user < 10; user++ {
				ctx, cancel := chromedp.NewContext(tabs[0].ctx)
				t.Cleanup(cancel)
				tabs = append(tabs, browser{ctx})
				tabs[user].open(t, fmt.Sprint(site, user))
			}

			want := make([][]string, len(tabs))
			produce := func(phase string) {
				s.produceKeyed("all", phase)
				for user := range tabs {
					value := fmt.Sprint(phase, " for ", user)
					s.produceKeyed(fmt.Sprint("user:", user), value)
					want[user] = append(want[user], phase, value)
				}
			}
			check := func(phase string) {
				produce(phase)
				s.awaitStreams(len(tabs))
				for user, tab := range tabs {
					const items = `[...document.querySelectorAll("li")].map((item) => item.textContent).sort().join()`
					tab.await(t, items, strings.Join(slices.Sorted(slices.Values(want[user])), ","))
				}
			}
			awaitTickets := func(count int) {
				for _, tab := range tabs {
					const tickets = `performance.getEntriesByName(location.origin + "/ticket" + location.search).length`
					tab.await(t, fmt.Sprintf("String(%s >= %d)", tickets, count), "true")
				}
			}

			check("before the topic")
			s.Pass(2 * time.Hour)
			produce("as the tickets end")
			awaitTickets(2)
			check("with new tickets")
			testkit.Must(t, s.Kill())
			s.Start()
			check("after a crash")
			testkit.Must(t, s.Stop())
			s.Start()
			s.Pass(2 * time.Hour)
			check("after a restart")
			awaitTickets(3)
			check("at last")
		})
	}
}
