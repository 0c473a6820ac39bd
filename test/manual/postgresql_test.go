package manual

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/client"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
	"ayder/test/testkit/reverseproxy"
)

const postgresPage = "docs/guide/postgresql.md"

// TestRealPostgreSQL follows the guide, and then goes on with its tables and programs.
func TestRealPostgreSQL(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := followPostgresPage(t)
	s.sql(recordOutbox)
	s.commitOutOfOrder()
	s.sendMoreThanARequestHolds()
	s.killUnderLoad()
	s.checkTopic()
	s.makeMistakes()
	s.emptyTheTable()
	s.missADeletion()
	s.replaceTheLiveTable()
}

// shop is what the guide has set up.
type shop struct {
	t              *testing.T
	db             *proc.PostgreSQL
	ayder          *client.Client
	outbox, upsert *example
}

func followPostgresPage(t *testing.T) *shop {
	wheels, _ := filepath.Abs(filepath.Join(root, "bin/clients/wheels"))
	if found, _ := filepath.Glob(wheels + "/psycopg*"); len(found) == 0 {
		t.Skip("run clients/install.sh first")
	}
	s := &shop{t: t, db: proc.RunPostgreSQL(t)}
	page := readPage(postgresPage, read(t, postgresPage))
	r := newPageReader(t, page)
	proc.CopySource(t, r.dir, "examples", "clients/python")
	// The programs' proxies could not reach into a network of the page's own, so the server gets a free port instead.
	server := proc.Run(t, proc.Options{DefaultSizes: true})
	var err error
	s.ayder, err = client.New(server.Addr, client.Options{Token: "dev", RetryFor: testkit.HangGuard})
	testkit.Must(t, err)
	t.Cleanup(s.ayder.Close)
	r.exports = fmt.Sprintf("export %s AYDER_SERVER=%s PATH=%s:$PATH PIP_NO_INDEX=1 PIP_FIND_LINKS=%q\n",
		strings.Join(s.db.Env(), " "), server.Addr, s.db.Bin, wheels)
	var programs []*example
	for _, step := range page.steps {
		if command, inBackground := strings.CutSuffix(step.script, " &"); inBackground {
			programs = append(programs, startExample(r, server.Addr, command))
		} else if !starts(step.script) {
			r.do(t.Context(), step)
		}
		if t.Failed() {
			t.FailNow()
		}
	}
	s.outbox, s.upsert = programs[0], programs[1]
	s.awaitTotals("true") // The reader does not compare numbers.
	return s
}

func (s *shop) sql(statements string) string {
	s.t.Helper()
	return s.db.SQL(s.t, "shop", statements)
}

// await fails at once if a program has ended by itself.
func (s *shop) await(what string, ok func() bool) {
	s.t.Helper()
	testkit.Eventually(s.t, what, func() bool {
		for _, p := range slices.Concat(s.outbox.copies, s.upsert.copies) {
			if !p.Alive() {
				s.t.Fatalf("a program has ended before %s", what)
			}
		}
		return ok()
	})
}

func (s *shop) awaitNoRow(query string) {
	s.t.Helper()
	var rows string
	defer func() {
		if rows != "" {
			s.t.Logf("the last rows:\n%.2000s", rows)
		}
	}()
	s.await("there is no row of "+query, func() bool {
		time.Sleep(100 * time.Millisecond) // Each attempt starts two processes.
		rows = s.sql(query)
		return rows == ""
	})
}

// awaitTotals waits until the table has what PostgreSQL itself computes from the orders that meet a condition.
func (s *shop) awaitTotals(condition string) {
	s.t.Helper()
	s.awaitNoRow("SELECT id FROM outbox LIMIT 3")
	s.awaitNoRow(`WITH got AS (SELECT customer, orders, spent FROM totals),
		want AS (SELECT customer, count(*), sum(total) FROM orders WHERE ` + condition + ` GROUP BY 1)
		(SELECT 'missing', * FROM want EXCEPT ALL SELECT 'missing', * FROM got) UNION ALL
		(SELECT 'extra', * FROM got EXCEPT ALL SELECT 'extra', * FROM want)`)
}

// recordOutbox keeps a copy of each row that enters the outbox from now on.
const recordOutbox = `CREATE TABLE sent (LIKE outbox);
	CREATE FUNCTION remember() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN INSERT INTO sent SELECT NEW.*; RETURN NULL; END $$;
	CREATE TRIGGER remember AFTER INSERT ON outbox FOR EACH ROW EXECUTE FUNCTION remember()`

// session runs statements until they print a line, and returns a function that runs some more and ends the session.
func (s *shop) session(statements string) (end func(statements string)) {
	cmd := s.db.Psql(s.t.Context(), "shop")
	cmd.Stderr = os.Stderr
	input, err := cmd.StdinPipe()
	testkit.Must(s.t, err)
	output, err := cmd.StdoutPipe()
	testkit.Must(s.t, err)
	testkit.Must(s.t, cmd.Start())
	fmt.Fprintln(input, statements)
	_, err = bufio.NewReader(output).ReadString('\n')
	testkit.Must(s.t, err)
	return func(statements string) {
		fmt.Fprintln(input, statements)
		testkit.Must(s.t, input.Close())
		testkit.Must(s.t, cmd.Wait())
	}
}

func (s *shop) commitOutOfOrder() {
	end := s.session("BEGIN; INSERT INTO orders VALUES (10, 'late', 1) RETURNING id;")
	s.sql("INSERT INTO orders VALUES (11, 'early', 2); BEGIN; INSERT INTO orders VALUES (12, 'never', 3); ROLLBACK")
	s.awaitTotals("true")
	end("COMMIT;")
	s.awaitTotals("true")
}

// sendMoreThanARequestHolds also has names that are easily confused or mangled, and totals that no double holds.
func (s *shop) sendMoreThanARequestHolds() {
	s.sql(`CREATE TABLE names AS SELECT * FROM unnest(ARRAY[NULL, 'null', '"null"', '', ' ', '17', '17.0', 'true', '{}',
			'2026-01-01T00:00:00Z', '2026-01-01T01:00:00+01:00', E'O''Neil "%s" \\ \n\t\x01', 'Zoë 😀']) AS name;
		INSERT INTO orders SELECT 1000 + row_number() OVER (), name, 12345678901234567890.123456789 + n
			FROM names, generate_series(1, 90) n;
		INSERT INTO outbox (topic, key, value, created_at)
			SELECT 'large', 'large', to_jsonb(repeat('é', 400000) || n), '2020-02-02 02:02:02.345Z'
			FROM generate_series(1, 12) n;
		INSERT INTO outbox (topic, key, value) VALUES ('large', NULL, 'null'), ('large', 'no value', NULL)`)
	s.awaitTotals("true")
}

// changeOrders runs until the table stop has a row. Its transactions overlap with those of other sessions, and its
// rare customers come and go.
const changeOrders = `SELECT setseed(%f) IS NULL;
	DO $$ DECLARE n bigint; BEGIN WHILE NOT EXISTS (TABLE stop) LOOP
		n := 100 + floor(random() * 60);
		IF random() < 0.3 THEN
			DELETE FROM orders WHERE id = n;
		ELSE
			INSERT INTO orders SELECT n, name, round(random()::numeric * 100, 2)
				FROM (TABLE names UNION ALL SELECT 'rare' || generate_series(1, 40)) c ORDER BY random() LIMIT 1
				ON CONFLICT (id) DO UPDATE SET customer = excluded.customer, total = excluded.total;
		END IF;
		PERFORM pg_sleep(random() * 0.1);
		COMMIT;
	END LOOP; END $$;`

// killUnderLoad runs two copies of each program, and kills both when one is at a moment that matters.
func (s *shop) killUnderLoad() {
	s.sql("CREATE TABLE stop ()")
	var writers []func(string)
	for range 3 {
		writers = append(writers, s.session(fmt.Sprintf(changeOrders, testkit.Random(s.t).Float64())))
	}
	s.outbox.start()
	s.upsert.start()
	for range 3 {
		unsent := s.hold(s.outbox, beforeAtomic)
		s.outbox.restart()
		s.hold(s.outbox, afterAtomic)()
		unsent() // The request of a dead copy arrives after its batch was stored.

		unanswered := s.hold(s.outbox, afterAtomic)
		s.outbox.restart()
		unanswered()

		overtaken := s.hold(s.outbox, beforeAtomic)
		s.hold(s.outbox, afterAtomic)()
		s.hold(s.outbox, afterAtomic)()
		overtaken()

		halfWritten := s.hold(s.upsert, betweenPages())
		s.upsert.restart()
		halfWritten()
	}
	s.sql("INSERT INTO stop DEFAULT VALUES")
	for _, end := range writers {
		end("")
	}
	s.awaitTotals("true")
}

// A moment is like a proxy's handler, and calls pause where the program is to stand still.
type moment func(w http.ResponseWriter, r *http.Request, server http.Handler, pause func())

func beforeAtomic(w http.ResponseWriter, r *http.Request, server http.Handler, pause func()) {
	if r.URL.Path == "/broker/atomic" {
		pause()
	}
	server.ServeHTTP(w, r)
}

func afterAtomic(w http.ResponseWriter, r *http.Request, server http.Handler, pause func()) {
	response := httptest.NewRecorder()
	server.ServeHTTP(response, r)
	if r.URL.Path == "/broker/atomic" && response.Code == http.StatusOK {
		pause()
	}
	replay(w, response)
}

// betweenPages makes pages so small that a transaction has several, and pauses when one of them is written.
func betweenPages() moment {
	var truncated atomic.Bool
	return func(w http.ResponseWriter, r *http.Request, server http.Handler, pause func()) {
		if truncated.Load() && r.URL.Query().Has("cursor") {
			pause()
		}
		r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "limit=1000", "limit=2", 1)
		response := httptest.NewRecorder()
		server.ServeHTTP(response, r)
		truncated.Store(strings.Contains(response.Body.String(), `"truncated":true`))
		replay(w, response)
	}
}

func replay(w http.ResponseWriter, response *httptest.ResponseRecorder) {
	maps.Copy(w.Header(), response.Header())
	w.WriteHeader(response.Code)
	_, _ = response.Body.WriteTo(w) // The program may be dead.
}

// hold waits until a copy of a program is at a moment, and keeps its request there until release.
func (s *shop) hold(e *example, m moment) (release func()) {
	s.t.Helper()
	var held atomic.Bool
	released, release := context.WithCancel(s.t.Context())
	e.handler.Store(new(reverseproxy.Handler(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		m(w, r, server, func() {
			if !held.Swap(true) {
				<-released.Done()
			}
		})
	})))
	defer e.handler.Store(nil)
	s.await(e.command+" comes to its moment", held.Load)
	return release
}

// checkTopic wants each row of the outbox once, with its value and its time, and those of a key in order.
func (s *shop) checkTopic() {
	want, got := map[string][]string{}, map[string][]string{}
	for row := range strings.SplitSeq(s.sql(`SELECT concat(topic, ' ', key), floor(extract(epoch FROM created_at) * 1000),
		value FROM sent ORDER BY id`), "\n") {
		key, message, _ := strings.Cut(row, "|")
		want[key] = append(want[key], message)
	}
	group, count := client.Group{Name: "check", Topics: []string{"orders", "large"}, UntilEnd: true}, 0
	for r, err := range s.ayder.Consume(s.t.Context(), group) {
		testkit.Must(s.t, err)
		if len(r.Key) != 1 { // The guide's own orders came before recordOutbox.
			key := r.Topic + " " + string(r.Key)
			got[key] = append(got[key], fmt.Sprintf("%d|%s", r.Time.UnixMilli(), r.Value))
			count++
		}
	}
	for key := range want {
		if !slices.Equal(got[key], want[key]) {
			s.t.Fatalf("the key %q has\n%.200q\nand not\n%.200q", key, got[key], want[key])
		}
	}
	if len(got) != len(want) {
		s.t.Fatalf("the topics have %d keys, and not %d", len(got), len(want))
	}
	s.t.Logf("%d messages, after %d and %d kills", count, s.outbox.kills, s.upsert.kills)
}

// makeMistakes wants the programs to say what is wrong, and to change nothing.
func (s *shop) makeMistakes() {
	s.outbox.kill()
	testkit.Must(s.t, s.ayder.CreateTopicWith(s.t.Context(), "empty", client.TopicOptions{Compact: true}))
	s.sql(`CREATE TABLE misspelt (_key text PRIMARY KEY, customer text, orders bigint, spend numeric);
		INSERT INTO outbox (id, topic, key) OVERRIDING SYSTEM VALUE VALUES (-2, 'large', 'k'), (-1, 'empty', NULL)`)
	s.outbox.refuses("shop", "the outbox row with the id -1: 400 key_required")
	s.sql("DELETE FROM outbox WHERE id = -1")
	s.outbox.refuses("shpo", "has a batch under the name shop")
	s.upsert.refuses("customer_totals misspelt", "no column for the fields ['spent']")
	s.upsert.refuses("empty orders", `column "_key" does not exist`)
	s.outbox.start()
	s.awaitTotals("true")
}

func (s *shop) emptyTheTable() {
	s.sql("TRUNCATE totals")
	s.awaitTotals("true")
}

// missADeletion leaves a row whose tombstone is gone, as after two days without the program.
func (s *shop) missADeletion() {
	s.upsert.kill()
	s.sql(`UPDATE ayder_cursors SET synced_at = now() - interval '2 days';
		INSERT INTO totals VALUES ('gone', 'gone', 1, 1)`)
	s.upsert.start()
	s.awaitTotals("true")
}

func (s *shop) replaceTheLiveTable() {
	s.upsert.kill()
	ctx := s.t.Context()
	_, err := s.ayder.SQL(ctx, "DROP PIPELINE totals")
	testkit.Must(s.t, err)
	deletion := client.Request{Method: http.MethodDelete, Path: "/broker/topics/customer_totals"}
	testkit.Must(s.t, s.ayder.DoJSON(ctx, deletion, new(any)))
	_, err = s.ayder.SQL(ctx, `CREATE PIPELINE totals INTO customer_totals AS
		SELECT customer, sum(delta) AS orders, sum(delta * total) AS spent FROM orders WHERE id < 3 GROUP BY customer`)
	testkit.Must(s.t, err)
	s.upsert.start()
	s.awaitTotals("id < 3")
}

// example is the running copies of a program, which reach the server through a proxy.
type example struct {
	r       *pageReader
	command string
	proxy   string
	handler atomic.Pointer[reverseproxy.Handler] // nil passes requests on
	copies  []*proc.Process
	kills   int
}

func startExample(r *pageReader, addr, command string) *example {
	e := &example{r: r, command: command}
	e.proxy = reverseproxy.Start(r.t, addr, func(w http.ResponseWriter, request *http.Request, server http.Handler) {
		body, err := io.ReadAll(request.Body)
		if err != nil {
			return
		}
		request = request.WithContext(r.t.Context()) // It outlives its program.
		request.Body = io.NopCloser(bytes.NewReader(body))
		if handle := e.handler.Load(); handle != nil {
			(*handle)(w, request, server)
		} else {
			server.ServeHTTP(w, request)
		}
	})
	r.t.Cleanup(e.kill)
	e.start()
	return e
}

// start adds a copy.
func (e *example) start() { e.copies = append(e.copies, e.spawn(e.command)) }

// refuses runs the program with other arguments, and wants it to fail with a message.
func (e *example) refuses(args, message string) {
	e.r.t.Helper()
	program, _, _ := strings.Cut(e.command, ".py ")
	p := e.spawn(program + ".py " + args)
	defer p.Kill()
	if code, err := p.Exit(testkit.HangGuard); err != nil || code == 0 || !strings.Contains(p.Log(), message) {
		e.r.t.Errorf("%s.py %s: exit code %d, %v, and want %q in:\n%s", program, args, code, err, message, p.Log())
	}
}

func (e *example) spawn(command string) *proc.Process {
	script := fmt.Sprintf("%scd %q\nAYDER_SERVER=%s exec %s", e.r.exports, e.r.dir, e.proxy, command)
	p, err := proc.Spawn(proc.Command{Argv: []string{"sh", "-ec", script}, Env: proc.Environment()})
	testkit.Must(e.r.t, err)
	return p
}

// kill sends SIGKILL to all copies.
func (e *example) kill() {
	for _, p := range e.copies {
		if !p.Alive() {
			e.r.t.Errorf("%s has ended by itself:\n%s", e.command, p.Log())
		}
		testkit.Must(e.r.t, p.Kill())
		e.kills++
	}
	e.copies = nil
}

func (e *example) restart() {
	e.kill()
	e.start()
	e.start()
}
