package integration

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/api"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/jwttest"
	"ayder/test/testkit/kafkawire"
)

// TestRightsOfEveryCall walks the rows of rights_table_test.go. See walk.rowOnce for what each must show.
func TestRightsOfEveryCall(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	issuer := jwttest.New(t, "walk")
	o := servertest.Options{Env: tokensOfTheWalk(t, issuer), Args: remotesOfTheWalk(t)}
	kafka := listenForKafka(t, &o.Args)
	s := servertest.Start(t, o)
	at := ports{s.Addr, kafka}
	w := &walk{leader: at, entry: at, leaderID: "n1", raftAddr: s.Addr, tenants: new(0), issuer: issuer}
	defer w.close()
	testkit.Must(t, attempt(w.begin))
	if err := attempt(w.checkEntries); err != nil {
		t.Error(err)
	}
	for _, e := range slices.Concat(httpRights, kafkaRights) {
		if err := attempt(func() { w.row(e) }); err != nil {
			t.Errorf("%s: %v", e, err)
			testkit.Must(t, attempt(w.begin))
		}
	}
}

// A follower serves some calls itself, and has the leader serve the others.
func TestRightsOfEveryCallAtAFollower(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	issuer := jwttest.New(t, "walk")
	c := servertest.NewCluster(t, 2, servertest.Options{Env: tokensOfTheWalk(t, issuer), Args: remotesOfTheWalk(t)})
	at := map[*cluster.Node]ports{}
	for _, n := range c.Nodes {
		at[n] = ports{n.Addr(), listenForKafka(t, &n.Options.Args)}
	}
	c.Start(c.Nodes...)
	w, term := &walk{tenants: new(0)}, uint64(0)
	defer func() { w.close() }()
	for _, e := range slices.Concat(httpRights, kafkaRights) {
		if !testkit.Long() && !e.is(anyNode) && !e.is(listing) {
			continue
		}
		c.Steadily(func(leader *cluster.Node) error {
			return attempt(func() {
				st, err := c.Status(leader)
				check(err)
				if st.Term != term { // Kafka's members went with the last leader
					w.close()
					term, w = st.Term, &walk{
						leader: at[leader], entry: at[c.Others(leader)[0]],
						leaderID: leader.ID, raftAddr: leader.RaftAddr(), tenants: w.tenants, issuer: issuer,
					}
					w.begin()
				}
				w.row(e)
			})
		})
	}
}

func listenForKafka(t *testing.T, args *[]string) string {
	addr := testkit.MustFreeAddr(t)
	*args = append(*args, "--kafka-listen", addr, "--head-timeout=1h", "--kafka-session=30m", "--kafka-join-delay=0")
	return addr
}

// The tokens. Besides these there is one named after each set of roles, and one for each tenant.
const (
	root        = "dev"
	onlyStreams = "streams"
	nobody      = ""
)

const tenantsMax = 3000

var roleSets = []string{"read", "write", "admin", "read+write", "read+admin", "write+admin", "read+write+admin"}

func tokensOfTheWalk(t *testing.T, issuer *jwttest.Issuer) []string {
	tokens := []string{root + "@read+write+admin", onlyStreams + "@read+write+admin/chat/1/"}
	for _, roles := range roleSets {
		tokens = append(tokens, roles+"@"+roles)
	}
	for n := range tenantsMax {
		tokens = append(tokens, fmt.Sprintf("t%d@read+write+admin/t.%[1]d.", n))
	}
	return newTokenFile(t, strings.Join(tokens, "\n")+"\n"+issuer.Line("walk", true)+rulesOfTheWalk()).env()
}

// remotesOfTheWalk gives each tenant a remote, and all a tier store. The endpoints are paused, so nothing is sent.
func remotesOfTheWalk(t *testing.T) []string {
	var lines strings.Builder
	addr := testkit.MustFreeAddr(t)
	for n := range tenantsMax {
		fmt.Fprintf(&lines, "t.%d.remote http://%s\n", n, addr)
	}
	return append(testkit.MustPushFlags(t, lines.String()), "--tier-to", t.TempDir())
}

// The foreign tenant's names and values begin with its mark. Answers show some values in base64.
const foreignMark = "alien"

var foreignText = regexp.MustCompile(`(alien|YWxpZW).{0,40}`)

type ports struct{ http, kafka string }

// walk calls a server as several tenants.
type walk struct {
	leader, entry      ports // entry is where the rows go
	leaderID, raftAddr string
	issuer             *jwttest.Issuer

	own     *party // is replaced whenever a call has changed something
	foreign *party // must never change
	deleted *party // had all that the foreign one has
	view    string // of the foreign tenant
	state   string // after the last call
	moved   bool   // the last call seems to have changed it
	tenants *int

	heartbeats []func() // of every HTTP member: one that expired would move the log
	lastBeat   time.Time

	versions map[kmsg.Key][2]int16
	clients  map[string]*testkit.Client // by address
	peers    map[[2]string]net.Conn     // by address and token
}

// row checks an entry. Now and then the server writes on its own, which looks like the effect of a call. So a row in
// which the log has moved gets further attempts, with new tenants: what the call does, it does again.
func (w *walk) row(e expectation) {
	for range 3 {
		w.moved = false
		if err := attempt(func() { w.rowOnce(e) }); err == nil || !w.moved {
			check(err)
			return
		}
		w.begin()
	}
	w.rowOnce(e)
}

// rowOnce calls an entry with every token, and then with each of its names made foreign.
func (w *walk) rowOnce(e expectation) {
	if time.Since(w.lastBeat) > 10*time.Second {
		w.lastBeat = time.Now()
		for _, beat := range w.heartbeats {
			beat()
		}
	}
	w.own, w.state = w.newTenant("own"), ""
	if !e.is(oldestOnly) {
		w.roles(e)
		w.prefixes(e)
		w.groups(e)
		w.grants(e)
	}
	if e.kafka != nil && !e.is(newestOnly) {
		e.version = 1
		w.roles(e)
		w.prefixes(e)
		w.groups(e)
		if e.is(oldestOnly) {
			w.grants(e)
		}
	}
	w.checkForeign()
}

// roles wants a call served with the roles that it needs, and denied without any one of them.
func (w *walk) roles(e expectation) {
	if e.needs == anybody {
		w.want(served, w.try(nobody, e, nil))
		return
	}
	w.want(denied, w.try(nobody, e, nil))
	for _, roles := range roleSets {
		lacks := func(role string) bool { return role != someToken && !strings.Contains(roles, role) }
		switch lacking := slices.ContainsFunc(strings.Split(e.needs, "+"), lacks); {
		case lacking && e.is(emptyRefusal):
			if got := w.try(roles, e, nil); got.changed || foreignText.MatchString(got.all) {
				fail("%s", got)
			}
		case lacking:
			w.want(denied, w.try(roles, e, nil))
		case roles == e.needs || (e.needs == someToken && !strings.Contains(roles, "+")):
			got := w.try(roles, e, nil)
			w.want(served, got)
			if e.is(listing) && !foreignText.MatchString(got.all) {
				fail("the list lacks the foreign tenant, so it could show no leak: %s", got)
			}
		}
	}
}

// prefixes wants a call served for the tenant whose names it carries, and of no use with any other's.
func (w *walk) prefixes(e expectation) {
	if e.is(wholeServer) {
		w.want(denied, w.try(w.own.token(), e, nil))
		w.want(denied, w.try(onlyStreams, e, nil))
		return
	}
	w.want(served, w.try(w.own.token(), e, nil))
	all, guarded := w.foreignNames(e)
	for _, kind := range e.kinds() {
		if g := nameKinds[kind].guard; g != ownOnly && g != follows {
			w.foreignName(e, kind, all[kind])
		}
		if other := otherProtocol[kind]; other != "" {
			w.foreignName(e, kind, w.foreign.get(other))
		}
	}
	for _, token := range []string{onlyStreams, ""} {
		if got := w.try(cmp.Or(token, w.own.token()), e, all); guarded && got.outcome == served {
			fail("%s", got)
		} else if token == onlyStreams && e.is(shared) {
			w.want(denied, got)
		}
	}
}

// foreignNames returns the foreign tenant's names for a call, and whether one of them must get it refused.
func (w *walk) foreignNames(e expectation) (all map[string]string, guarded bool) {
	all = map[string]string{}
	for _, kind := range e.kinds() {
		g := nameKinds[kind].guard
		if g != ownOnly {
			all[kind] = w.foreign.get(kind)
		}
		guarded = guarded || (g <= byID && !e.is(filtering))
	}
	return all, guarded
}

// otherProtocol pairs the kinds that share their names.
var otherProtocol = map[string]string{"group": "kafkaGroup", "kafkaGroup": "group"}

// foreignName tries one foreign name among the caller's own, and then one like it that does not exist.
func (w *walk) foreignName(e expectation, kind, name string) {
	g, absent := nameKinds[kind].guard, w.deleted.made[kind]
	if g == free { // an earlier call may have put that one to use
		absent = w.newTenant("ghost").name(kind)
	}
	got := w.try(w.own.token(), e, map[string]string{kind: name})
	if got.outcome == served && g <= byID && !e.is(filtering) {
		fail("%s", got)
	}
	if got.outcome == denied && e.http != "" {
		w.noTicket(e, map[string]string{kind: name})
	}
	twin := w.try(w.own.token(), e, map[string]string{kind: absent})
	w.moved = got.changed || twin.changed
	unnamed := strings.NewReplacer(name, "…", absent, "…").Replace
	if got.outcome != twin.outcome || got.changed != twin.changed ||
		(!got.changed && unnamed(got.text) != unnamed(twin.text)) {
		fail("a foreign name is not answered like one that does not exist:\n%s\n%s", got, twin)
	}
}

// noTicket wants no ticket to open what its token cannot.
func (w *walk) noTicket(e expectation, other map[string]string) {
	method, target, body, header := e.parts(w.with(other))
	issued := w.send(w.own.token(),
		route("", fmt.Sprintf(`POST /broker/tickets {"method":%q,"url":%q}`, method, target)), nil)
	if issued.outcome == served {
		request := fmt.Sprintf("%s %s %s%s", method, issued.find(`"url":"(.*?)"`), body, header)
		if got := w.try(nobody, route("", request), other); got.outcome == served {
			fail("%s", got)
		}
	}
}

// with gives the own tenant's names, but for some others.
func (w *walk) with(other map[string]string) names {
	return func(kind string) string { return cmp.Or(other[kind], w.own.get(kind)) }
}

// try makes a call, and checks what holds for all: if it is refused it changes nothing, and only a token without a
// prefix that is served learns anything of the foreign tenant.
func (w *walk) try(token string, e expectation, other map[string]string) answer {
	had := len(w.own.made)
	for _, kind := range e.kinds() {
		w.own.get(kind)
	}
	if w.state == "" || len(w.own.made) > had {
		w.awaitWritten()
	}
	got := w.send(token, e, w.with(other))
	before := w.state
	w.state = w.observe()
	got.changed = w.state != before
	w.moved = got.changed
	if strings.Contains(e.http, "/link-") {
		w.forgetEdges()
	}
	told := got.all
	longestFirst := func(a, b string) int { return len(b) - len(a) } // A generation's digit may be part of a name.
	for _, name := range slices.SortedFunc(maps.Values(other), longestFirst) {
		told = strings.ReplaceAll(told, name, "…")
	}
	switch unlimited := slices.Contains(roleSets, token); {
	case got.changed && got.outcome != served && !(got.outcome == refused && e.is(makesQueue)):
		fail("it was refused, and yet something has changed: %s\n%s\n%s", got, before, w.state)
	case foreignText.MatchString(told) && (!unlimited || got.outcome != served):
		fail("the answer names %q: %s", foreignText.FindString(told), got)
	case got.changed:
		w.awaitWritten()
		if len(other) > 0 {
			w.checkForeign(got)
		}
		w.own, w.state = w.newTenant("own"), ""
	}
	return got
}

func (w *walk) want(o outcome, got answer) {
	if got.outcome != o {
		fail("want it %s: %s", o, got)
	}
}

// observe returns the log's position, and the members that Kafka's coordinator keeps in memory.
func (w *walk) observe() string {
	return w.position(w.leader) + w.asRoot(request("", 0, func(names) kmsg.Request {
		return &kmsg.DescribeGroupsRequest{Groups: slices.Compact([]string{
			w.foreign.get("kafkaGroup"), cmp.Or(w.own.made["kafkaGroup"], w.foreign.get("kafkaGroup")),
		})}
	}), nil).text + w.joinedGroups()
}

// joinedGroups is asked apart, because it is the one sign of a group that a call has made.
func (w *walk) joinedGroups() string {
	list := request("", 0, func(names) kmsg.Request { return &kmsg.ListGroupsRequest{} })
	return w.send(w.own.token(), list, nil).text
}

func (w *walk) position(at ports) string {
	return w.sendHTTP(at, root, route("", "GET /admin/sealed/status"), nil).find(`"last_synced_batch_id":(\d+)`)
}

var unfinished = regexp.MustCompile(`"(lag|dead_pending)":[1-9]`)

// awaitWritten waits until the own tenant's pipelines and dead letters have been written.
func (w *walk) awaitWritten() {
	for _, list := range []string{"pipelines", "queues"} {
		if !testkit.Within(testkit.HangGuard, func() bool {
			got := w.sendHTTP(w.leader, w.own.token(), route("", "GET /broker/"+list), nil)
			return !unfinished.MatchString(got.body)
		}) {
			fail("the %s do not come to rest", list)
		}
	}
	w.state = w.observe()
}

// forgetEdges keeps the leader from logging a link's contact seconds later, which would pass for another call's work.
func (w *walk) forgetEdges() {
	var list struct {
		Edges []struct{ Name, Topic string }
	}
	check(json.Unmarshal([]byte(w.sendHTTP(w.leader, root, route("", "GET /broker/edges"), nil).body), &list))
	for _, edge := range list.Edges {
		w.sendHTTP(w.leader, root, route("", "DELETE /broker/topics/"+edge.Topic+"/edges?name="+edge.Name), nil)
	}
	w.state = w.observe()
}

func (w *walk) newTenant(mark string) *party {
	*w.tenants++
	return &party{walk: w, number: *w.tenants, mark: mark, made: map[string]string{}}
}

// begin makes the tenants.
func (w *walk) begin() {
	w.close()
	w.versions = map[kmsg.Key][2]int16{}
	w.clients = map[string]*testkit.Client{}
	w.peers = map[[2]string]net.Conn{}
	served, err := kafkawire.Ask[*kmsg.ApiVersionsResponse](w.peer(w.leader, nobody), &kmsg.ApiVersionsRequest{})
	check(err)
	for _, a := range served.ApiKeys {
		w.versions[kmsg.Key(a.ApiKey)] = [2]int16{a.MaxVersion, a.MinVersion}
	}
	w.versions[kmsg.Produce] = [2]int16{w.versions[kmsg.Produce][0], 3} // older ones are listed, but refused
	w.deleted, w.foreign = w.newTenant("ghost"), w.newTenant(foreignMark)
	for _, w.own = range []*party{w.foreign, w.deleted} {
		for _, kind := range slices.Sorted(maps.Keys(nameKinds)) {
			if nameKinds[kind].guard != ownOnly {
				w.own.get(kind)
			}
		}
		w.awaitWritten()
	}
	for _, what := range []string{
		"/broker/schedules/{schedule}", "/broker/links/{link}",
		"/broker/pipelines/{pipeline}", "/broker/topics/{topic}", "/broker/topics/{topic2}", "/broker/topics/{topic3}",
		"/kv/{ns}/{key}", "/v1/stream/{stream}", "/v1/stream/{source}",
	} {
		w.deleted.must("DELETE %s", what)
	}
	w.deleted.must(`POST /broker/groups/{group}/leave {"member":"{member}"}`)
	w.own = w.newTenant("own")
	w.state = ""
	w.view = w.foreignView()
}

func (w *walk) foreignView() (all string) {
	for _, e := range views {
		got := w.sendTo(w.leader, w.foreign.token(), e, w.foreign.get)
		w.want(served, got)
		all += got.text + "\n"
	}
	return all
}

func (w *walk) checkForeign(after ...answer) {
	was := strings.Split(w.view, "\n")
	for i, line := range strings.Split(w.foreignView(), "\n") {
		if i < len(was) && line != was[i] {
			fail("the foreign tenant saw\n%s\nand now sees\n%s\n%s", was[i], line, after)
		}
	}
}

// checkEntries compares the rows with the server's own tables.
func (w *walk) checkEntries() {
	entries := slices.DeleteFunc(slices.Clone(api.Routes()), func(r string) bool { return r == "other" })
	for key := range w.versions {
		if !slices.Contains(kafkaLogin, key) {
			entries = append(entries, key.Name())
		}
	}
	for _, e := range slices.Concat(httpRights, kafkaRights) {
		entries = slices.DeleteFunc(entries, func(entry string) bool { return entry == e.entry() })
	}
	if len(entries) > 0 {
		fail("rights_table_test.go has no row for %q", entries)
	}
}

func (e expectation) is(t rowTrait) bool { return e.traits&t != 0 }

func (e expectation) String() string {
	if e.kafka != nil {
		return fmt.Sprint(e.entry(), e.kinds())
	}
	return e.http
}

// entry is the row's name in the server's table.
func (e expectation) entry() string {
	if e.kafka != nil {
		return kmsg.NameForKey(e.kafka(func(string) string { return "" }).Key())
	}
	method, target, _, _ := e.parts(nil)
	path, _, _ := strings.Cut(target, "?")
	return method + " " + path
}

// kinds are those of the names that the request carries.
func (e expectation) kinds() (kinds []string) {
	note := func(kind string) string {
		if !slices.Contains(kinds, kind) {
			kinds = append(kinds, kind)
		}
		return ""
	}
	e.parts(note)
	if e.kafka != nil {
		e.kafka(note)
	}
	return kinds
}

var placeholder = regexp.MustCompile(`\{\w+(\.\.\.)?\}`)

// parts fills in an HTTP request, unless n is nil. Each line of header begins with a line feed.
func (e expectation) parts(n names) (method, target, body, header string) {
	text := e.http
	if n != nil {
		text = placeholder.ReplaceAllStringFunc(text, func(p string) string { return n(strings.Trim(p, "{.}")) })
	}
	line, _, _ := strings.Cut(text, "\n")
	method, target, _ = strings.Cut(line, " ")
	target, body, _ = strings.Cut(target, " ")
	return method, strings.TrimRight(target, "?&"), body, text[len(line):]
}

// failure ends a row. It is no t.Fatal, because after an election the row is tried again.
type failure struct{ text string }

func fail(format string, args ...any) { panic(failure{fmt.Sprintf(format, args...)}) }

func check(err error) {
	if err != nil {
		fail("%v", err)
	}
}

func attempt(f func()) (err error) {
	defer func() {
		if r := recover(); r != nil {
			f, ok := r.(failure)
			if !ok {
				panic(r)
			}
			err = fmt.Errorf("%s", f.text)
		}
	}()
	f()
	return nil
}

type outcome string

const (
	served  outcome = "served"
	denied  outcome = "denied"
	refused outcome = "refused" // for another reason than rights
)

type answer struct {
	request string
	outcome outcome
	changed bool
	body    string
	text    string // with the headers, and without what differs from one moment to the next
	all     string // every byte
}

func (a answer) String() string {
	return fmt.Sprintf("%s was %s: %.1500s", a.request, a.outcome, a.text)
}

func (a answer) find(pattern string) string {
	found := regexp.MustCompile(pattern).FindStringSubmatch(a.all)
	if found == nil {
		fail("no %s in %s", pattern, a)
	}
	return found[1]
}

var passing = regexp.MustCompile(`(?m)^(Date|Content-Length|Server-Timing|Ayder-Batch-Id): .*$|` +
	`"(oldest_ms|took_ms|last_event_id|history)":"?[\w.-]+|ticket=[\w-]+`)

// asRoot prepares or observes something, at the leader.
func (w *walk) asRoot(e expectation, n names) answer {
	got := w.sendTo(w.leader, root, e, n)
	w.want(served, got)
	return got
}

// send goes where a client might.
func (w *walk) send(token string, e expectation, n names) answer {
	if (e.kafka != nil && !e.is(anyNode)) || e.entry() == "GET /leader" ||
		strings.HasPrefix(e.http, "GET /admin/backup") {
		return w.sendTo(w.leader, token, e, n)
	}
	if w.entry != w.leader {
		wanted := w.position(w.leader)
		reached := func() bool { // the leader's own work may have added an entry since
			at := w.position(w.entry)
			return at == wanted || at == w.position(w.leader)
		}
		if !testkit.Within(testkit.HangGuard, reached) {
			fail("the follower is at %s, and not at %s", w.position(w.entry), wanted)
		}
		if e.kafka == nil {
			e.http += "\nAyder-Min-Batch-Id: " + wanted
		}
	}
	return w.sendTo(w.entry, token, e, n)
}

func (w *walk) sendTo(at ports, token string, e expectation, n names) answer {
	if e.kafka != nil {
		return w.sendKafka(at, token, e.kafka(n), e.version)
	}
	return w.sendHTTP(at, token, e, n)
}

func (w *walk) sendHTTP(at ports, token string, e expectation, n names) answer {
	method, target, body, header := e.parts(n)
	a := answer{request: fmt.Sprintf("%s %s %s %q with the token %q", method, target, body, header, token)}
	if token != nobody {
		header += "\nAuthorization: Bearer " + token
	}
	c := w.clients[at.http]
	if c == nil {
		var err error
		c, err = testkit.Dial(at.http)
		check(err)
		w.clients[at.http] = c
	}
	c.Header = strings.ReplaceAll("Host: "+at.http+header+"\n", "\n", "\r\n")
	check(c.Send(c.AppendRequest(nil, method, target, []byte(body))))
	var r testkit.Response
	if e.is(endless) {
		r = firstEvents(c)
	} else {
		var err error
		r, err = c.Receive(method)
		check(err)
	}
	if e.is(endless) || r.Header.Get("Connection") == "close" {
		c.Close()
		delete(w.clients, at.http)
	}
	a.all, a.body = fmt.Sprintln(r.Status), string(r.Body)
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		a.all += name + ": " + strings.Join(r.Header[name], ", ") + "\n"
	}
	a.all += a.body
	if group, joins := strings.CutSuffix(target, "/join"); joins && group != "/broker" && r.Status == 200 {
		beat := route("", fmt.Sprintf(`POST %s/heartbeat {"member":%q}`, group, a.find(`"member":"(.*?)"`)))
		w.heartbeats = append(w.heartbeats, func() { w.sendHTTP(w.leader, token, beat, nil) })
	}
	a.text = passing.ReplaceAllString(a.all, "")
	switch {
	case r.Status < 400 || (e.is(clustered) && (r.Status == 404 || r.Status == 409)),
		e.is(needsLoss) && r.Status == 409:
		a.outcome = served
	case (r.Status == 401 && token == nobody) || (r.Status == 403 && token != nobody):
		a.outcome = denied
	default:
		a.outcome = refused
	}
	return a
}

var ownEvent = regexp.MustCompile(`(?s)(data: [^\n]*own|"ok":false.*\}).*\n|"ok":false.*\}`)

// firstEvents reads up to a refusal, or to an event of the own tenant, which would follow any other.
func firstEvents(c *testkit.Client) (r testkit.Response) {
	check(c.Conn.SetDeadline(time.Now().Add(testkit.HangGuard)))
	var all []byte
	for buf := make([]byte, 1<<16); !ownEvent.Match(all); {
		n, err := c.Conn.Read(buf)
		all = append(all, buf[:n]...)
		if err != nil {
			fail("%v after %s", err, all)
		}
	}
	_, err := fmt.Sscanf(string(all), "HTTP/1.1 %d", &r.Status)
	check(err)
	_, r.Body, _ = bytes.Cut(all, []byte("\r\n\r\n"))
	if r.Status == 200 { // how much has come by now is chance
		r.Body = foreignText.Find(all)
	}
	return r
}

var (
	kafkaDenial = regexp.MustCompile(`"ErrorCode":(29|30|31)\b`)
	kafkaError  = regexp.MustCompile(`"ErrorCode":[^0]`)

	// An error is all that these requests are served with.
	kafkaAlwaysErrors = []kmsg.Key{kmsg.DescribeACLs, kmsg.ShareGroupHeartbeat, kmsg.StreamsGroupHeartbeat}
)

func (w *walk) sendKafka(at ports, token string, req kmsg.Request, version int) answer {
	req.SetVersion(w.versions[kmsg.Key(req.Key())][version])
	asked, err := json.Marshal(req)
	check(err)
	a := answer{request: fmt.Sprintf("%s with the token %q", asked, token), outcome: denied}
	resp, err := kafkawire.Ask[kmsg.Response](w.peer(at, token), req)
	if err != nil && token == nobody { // the server hangs up
		_ = w.peer(at, token).Close()
		delete(w.peers, [2]string{at.kafka, token})
		return a
	}
	check(err)
	text, err := json.Marshal(resp)
	check(err)
	a.text, a.all = string(text), string(resp.AppendTo(text))
	switch {
	case !kafkaError.MatchString(a.text) || slices.Contains(kafkaAlwaysErrors, kmsg.Key(req.Key())):
		a.outcome = served
	case !kafkaDenial.MatchString(a.text):
		a.outcome = refused
	}
	return a
}

func (w *walk) peer(at ports, token string) net.Conn {
	conn, has := w.peers[[2]string{at.kafka, token}]
	if !has {
		var err error
		conn, err = net.Dial("tcp", at.kafka)
		check(err)
		w.peers[[2]string{at.kafka, token}] = conn
	}
	check(conn.SetDeadline(time.Now().Add(testkit.HangGuard)))
	if !has && token != nobody {
		_, err := kafkaLogIn(conn, token)
		check(err)
	}
	return conn
}

func (w *walk) close() {
	for _, c := range w.clients {
		c.Close()
	}
	for _, conn := range w.peers {
		_ = conn.Close()
	}
}
