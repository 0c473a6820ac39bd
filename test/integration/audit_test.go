package integration

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ayder/api"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// Every route is in one of these two lists, unless it is a GET outside /admin, /ha and /debug.
var (
	auditedRoutes = routeList(`
		POST /broker/topics, DELETE /broker/topics/{topic}, POST /broker/topics/{topic}/partitions,
		POST /broker/topics/{topic}/compaction, POST /broker/topics/{topic}/move, DELETE /broker/topics/{topic}/writers,
		POST /broker/delete-topics, PUT /broker/topics/{topic}/tier, DELETE /broker/topics/{topic}/tier,
		POST /broker/topics/{topic}/tier/resume, POST /broker/topics/{topic}/tier/prune,
		POST /broker/topics/{topic}/tier/give-up,
		POST /broker/delete-before, POST /broker/retention, DELETE /broker/groups/{group},
		POST /broker/groups/{group}/reset, POST /broker/pipelines, DELETE /broker/pipelines/{pipeline},
		PUT /broker/pipelines/{pipeline}, POST /broker/pipelines/{pipeline}/pause,
		POST /broker/pipelines/{pipeline}/resume, DELETE /v1/stream/{stream...},
		PUT ~, DELETE ~, POST ~/redrive, POST ~/pause, POST ~/resume, POST ~/purge, POST ~/cancel, PUT ~/push,
		DELETE ~/push,
		PUT /broker/schedules/{schedule}, POST /broker/schedules/{schedule}/run, DELETE /broker/schedules/{schedule},
		PUT /broker/links/{link}, POST /broker/links/{link}/resume, DELETE /broker/links/{link},
		DELETE /broker/topics/{topic}/edges,
		DELETE /registry/subjects/{subject}, DELETE /registry/subjects/{subject}/versions/{version},
		PUT /registry/config, DELETE /registry/config, PUT /registry/config/{subject},
		DELETE /registry/config/{subject},
		POST /ha/membership/add, POST /ha/membership/promote, POST /ha/membership/remove, POST /ha/transfer,
		POST /admin/compact, POST /admin/sealed/gc, POST /admin/erase, POST /admin/sealed/release, GET /admin/backup`)

	ordinaryRoutes = routeList(`
		POST /broker/topics/{topic}/produce, POST /broker/topics/{topic}/produce-ndjson, POST /cloudevents/{topic},
		POST /broker/atomic, POST /broker/commit, POST /broker/tickets,
		POST /kv/{ns}/{key...}, PUT /kv/{ns}/{key...}, PATCH /kv/{ns}/{key...}, DELETE /kv/{ns}/{key...},
		POST /broker/groups/{group}/heartbeat, POST /broker/groups/{group}/poll, POST /broker/groups/{group}/commit,
		POST /broker/groups/{group}/join, POST /broker/groups/{group}/leave,
		POST /broker/sql, POST /broker/query, POST /broker/join, POST /broker/search, POST /broker/schemas,
		PUT /v1/stream/{stream...}, POST /v1/stream/{stream...},
		POST ~/take, POST ~/ack, POST ~/nack, POST ~/release, POST ~/extend, POST ~/reject,
		POST /broker/topics/{topic}/link-read, POST /broker/topics/{topic}/link-open,
		POST /broker/topics/{topic}/link-write,
		POST /registry/subjects/{subject}, POST /registry/subjects/{subject}/versions,
		POST /registry/compatibility/subjects/{subject}/versions,
		POST /registry/compatibility/subjects/{subject}/versions/{version},
		GET /ha/membership, GET /admin/timing, GET /admin/slow, GET /admin/history, GET /admin/problems,
		GET /admin/host, GET /admin/sealed/status, GET /admin/backup/{piece}, GET /debug/pprof,
		GET /debug/pprof/{profile}`)
)

// routeList reads names between commas. A tilde is the path of a queue group.
func routeList(text string) []string {
	text = strings.ReplaceAll(text, "~", "/broker/queues/{topic}/{group}")
	return strings.Split(strings.Join(strings.Fields(text), " "), ", ")
}

// auditLines returns the lines of a log that have all the parts, from their outcome on.
func auditLines(log string, parts ...string) (found []string) {
	for line := range strings.Lines(log) {
		_, rest, is := strings.Cut(strings.TrimSpace(line), " msg=audit ")
		if is && !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(rest, part) }) {
			found = append(found, rest)
		}
	}
	return found
}

// auditedClient has a connection whose address it knows.
type auditedClient struct {
	*testkit.Client
	t       *testing.T
	address string // as its lines have it
}

func newAuditedClient(t *testing.T, addr, token string) auditedClient {
	c := testkit.Connect(t, addr)
	c.Header = "Host: x\r\nAuthorization: Bearer " + token + "\r\n"
	return auditedClient{c, t, "client=" + c.Conn.LocalAddr().String() + " "}
}

// leaves makes a call, and wants one new line with this client's address in the log. In want, @ is that address.
func (c auditedClient) leaves(log func() string, request, want string) (r testkit.Response, line string) {
	c.t.Helper()
	parts := append(strings.SplitN(request, " ", 3), "")
	before := len(auditLines(log(), c.address))
	r, err := c.Do(parts[0], parts[1], []byte(parts[2]))
	testkit.Must(c.t, err)
	lines := auditLines(log(), c.address)[before:]
	pattern := strings.NewReplacer(" @ ", " "+c.address, "…", ".*").Replace(regexp.QuoteMeta(want))
	if len(lines) != 1 || !regexp.MustCompile("^"+pattern+"$").MatchString(lines[0]) {
		c.t.Fatalf("%.200s: %d %s\n got %q\nwant %s", request, r.Status, r.Body, lines, want)
	}
	return r, lines[0]
}

func TestEveryRouteSaysWhetherItIsAudited(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	stranger, root := newAuditedClient(t, s.Addr, "wrong-secret"), newAuditedClient(t, s.Addr, "dev")
	names := api.Routes()
	for _, name := range slices.Concat(auditedRoutes, ordinaryRoutes) {
		if !slices.Contains(names, name) {
			t.Errorf("there is no route %s", name)
		}
	}
	variable, reads := regexp.MustCompile(`\{.*?\}`), regexp.MustCompile(`^GET /(admin|ha|debug)/`)
	for _, name := range names[:len(names)-1] {
		request, call := variable.ReplaceAllString(name, "1"), " @ call="+strconv.Quote(name)
		method, path, _ := strings.Cut(request, " ")
		switch {
		case slices.Contains(auditedRoutes, name):
			stranger.leaves(s.Log, request, "outcome=refused token=none"+call+"… error=unauthorized")
			root.leaves(s.Log, request, "outcome=… token=#1…"+call+"…")
		case slices.Contains(ordinaryRoutes, name) || (method == "GET" && !reads.MatchString(name)):
			_, err := stranger.Do(method, path, nil)
			testkit.Must(t, err)
			if lines := auditLines(s.Log(), strconv.Quote(name)); len(lines) > 0 {
				t.Errorf("%s is audited: %s", name, lines)
			}
		default:
			t.Errorf("%s must be in auditedRoutes or in ordinaryRoutes; see needsAudit in package api", name)
		}
	}
}

func TestAuditLinesSayWhoDidWhat(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{
		Args: []string{"--loops", "4"}, Env: []string{"AYDER_BEARER_TOKENS=dev:writer-secret@write"},
	})
	root, writer := newAuditedClient(t, s.Addr, "dev"), newAuditedClient(t, s.Addr, "writer-secret")
	const point = " restore_time=2… restore_index=…"
	root.leaves(s.Log, `POST /broker/topics {"name":"t","partitions":1}`,
		`outcome=done token=#1… @ call="POST /broker/topics" settings="name=t partitions=1"`+point)
	root.leaves(s.Log, `POST /broker/retention {"topic":"t",`+strings.Repeat(" ", 5000)+`"ttl_ms":99000000}`,
		`outcome=done … settings="topic=t ttl_ms=99000000"`+point)
	root.leaves(s.Log, `POST /broker/retention {"topic":"t","ttl":1}`,
		`outcome=refused … settings="topic=t ttl=1" error=unknown_field`)
	writer.leaves(s.Log, "DELETE //broker//topics/%74?ticket=secret",
		`outcome=refused token=#2@write @ call="DELETE /broker/topics/{topic}" topic=t error=forbidden`)
	writer.leaves(s.Log, "DELETE /broker/topics/t/writers?n%61me=%77",
		`outcome=done token=#2@write @ call="DELETE /broker/topics/{topic}/writers" topic=t name=w`)
	root.leaves(s.Log, `PUT /broker/queues/t/q/push {"url":"ftp://ann:secret@localhost/secret?secret"}`,
		`outcome=refused … topic=t group=q settings="url=ftp://localhost" error=…`)
	root.leaves(s.Log, `PUT /broker/schedules/s {"cron":"0 0 29 2 *","topic":"t","value":"secret","key":"secret"}`,
		`outcome=done … schedule=s settings="cron=\"0 0 29 2 *\" key=(hidden) topic=t value=(hidden)"`+point)

	writer.MustDo(t, "PUT", "/v1/stream/a/b", "")
	r, line := writer.leaves(s.Log, "DELETE /v1/stream/a/b", "outcome=done … stream=a/b"+point)
	index, err := strconv.Atoi(r.Header.Get("Ayder-Batch-Id"))
	if err != nil || !strings.HasSuffix(line, fmt.Sprint("=", index-1)) || r.Header.Get("Ayder-Restore-Point") != "" {
		t.Errorf("%s, after %v", line, r.Header)
	}
	writer.leaves(s.Log, "DELETE /v1/stream/a/b", "outcome=refused … stream=a/b error=unknown_stream")

	writer.MustDo(t, "PUT", "/kv/people/secret", "v")
	writer.MustDo(t, "DELETE", "/kv/people/secret", "")
	root.leaves(s.Log, "POST /admin/erase", `outcome=done … call="POST /admin/erase"`)

	// This one is refused before its body has come.
	testkit.Must(t, writer.Send([]byte("POST /broker/retention HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n")))
	_, err = writer.Receive("POST")
	testkit.Must(t, err)
	if log := s.Log(); strings.Contains(log, "secret") || len(auditLines(log, writer.address, "unauthorized")) != 1 {
		t.Error(log)
	}
}

func TestACallThatIsRefusedAmongItsChunksIsAudited(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	c := newAuditedClient(t, s.Addr, "wrong")
	const size = 65 << 10
	head := "POST /broker/retention HTTP/1.1\r\n" + c.Header + "Transfer-Encoding: chunked\r\n\r\n"
	testkit.Must(t, c.Send(fmt.Appendf(nil, "%s%x\r\n%s", head, size, strings.Repeat(" ", size))))
	testkit.Eventually(t, "it is refused", func() bool { return strings.Contains(s.Log(), "turned away") })
	if len(auditLines(s.Log(), c.address, "error=unauthorized")) != 1 {
		t.Error(s.Log())
	}
}

func TestACallThatHasFailedMayHaveTakenEffect(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	c := newAuditedClient(t, s.Addr, "dev")
	c.MustDo(t, "POST", "/broker/topics", `{"name":"t"}`)
	s.Disk().FailWrite(1)
	c.leaves(s.Log, "DELETE /broker/topics/t", "outcome=unknown … topic=t error=storage_failed…")
}

func TestRefusalsThatAreLeftOutAreCountedAtAStop(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	c := newAuditedClient(t, s.Addr, "wrong")
	for range 100 {
		_, err := c.Do("DELETE", "/broker/topics/t", nil)
		testkit.Must(t, err)
	}
	c.Close()
	testkit.Must(t, s.Stop())
	logged, leftOut := len(auditLines(s.Log())), 0
	for _, m := range regexp.MustCompile(`were left out" lines=(\d+)`).FindAllStringSubmatch(s.Log(), -1) {
		n, _ := strconv.Atoi(m[1])
		leftOut += n
	}
	if leftOut == 0 || logged+leftOut != 100 {
		t.Errorf("%d lines, and %d left out", logged, leftOut)
	}
}

func TestTheNodeThatWasCalledHasTheWholeAuditLine(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 2, "shop. a", servertest.Options{Args: []string{cluster.IgnorePriorities}})
	near, far := r.Clusters["main"], r.Clusters["a"]
	follower := near.Follower()
	c := newAuditedClient(t, follower.Addr(), "dev")
	c.Header += "X-Forwarded-For: 192.0.2.1\r\nForwarded: for=192.0.2.1\r\n"
	for topic, to := range map[string]*servertest.Cluster{"t": near, "shop.t": far} {
		target := map[bool]string{true: near.Leader().Addr(), false: `"cluster a"`}[to == near]
		to.MustDo("PUT", "/v1/stream/"+topic, "")
		for request, what := range map[string]string{
			`POST /broker/topics {"name":"` + topic + `"` + strings.Repeat(" ", 5000) + "}": `"name=` + topic + `"`,

			"DELETE /v1/stream/" + topic: "stream=" + topic,
		} {
			what += " "
			got, line := c.leaves(follower.Server.Log, request,
				"outcome=done …"+what+"forwarded_to="+target+" restore_time=2… restore_index=…")
			_, point, _ := strings.Cut(line, " restore_time")
			if log := to.Leader().Server.Log(); len(auditLines(log, what, point)) != 1 {
				t.Errorf("the leader has no line with %s:\n%s", point, log)
			}
			if got.Header.Get("Ayder-Restore-Point") != "" {
				t.Errorf("the client has got %v", got.Header)
			}
		}
		c.leaves(follower.Server.Log, "DELETE /broker/topics/"+topic+"x", "outcome=refused … error=unknown_topic")
	}

	// A client that poses as a follower changes nothing of its line.
	forger := newAuditedClient(t, near.Leader().Addr(), "dev")
	forger.Header = c.Header + "Ayder-Forward: 0\r\nAyder-Forwarded: 0\r\nAyder-Restore-Point: 1 1\r\n"
	forger.leaves(near.Leader().Server.Log, "DELETE /broker/topics/t",
		`outcome=done token=#1… @ call="DELETE /broker/topics/{topic}" topic=t restore_time=2…`)
}
