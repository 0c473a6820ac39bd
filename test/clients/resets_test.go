package clients

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"ayder/aof/aoftest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// restorable is a server with a topic of two partitions.
type restorable struct {
	*servertest.Server
	t     *testing.T
	env   []string
	topic string
}

func newRestorable(t *testing.T, topic string) restorable {
	s := restorable{t: t, topic: topic}
	s.Server, s.env = serve(t)
	s.create()
	return s
}

func (s restorable) post(path, body string) { s.Connect(s.t).MustDo(s.t, "POST", path, body) }

func (s restorable) create() { s.post("/broker/topics", `{"name":"`+s.topic+`","partitions":2}`) }

func (s restorable) produce(partition int, values ...string) {
	path := fmt.Sprintf("/broker/topics/%s/produce-ndjson?format=lines&partition=%d", s.topic, partition)
	s.post(path, strings.Join(values, "\n"))
}

func (s restorable) restore(disk *aoftest.MemFS) {
	testkit.Must(s.t, s.Kill())
	s.SetDisk(disk.Clone())
	s.Start()
}

func (s restorable) awaitCommit(group string, offset int) {
	s.t.Helper()
	testkit.Eventually(s.t, "the group commits", func() bool {
		r, _ := s.Connect(s.t).Get("/broker/groups/" + group)
		return strings.Contains(string(r.Body), fmt.Sprintf(`"committed_offset":%d,`, offset))
	})
}

// gets waits for all that a program should have got since its start, separated by commas.
func (p *program) gets(want string) {
	p.t.Helper()
	if got := strings.Join(p.await("got", strings.Count(want, ",")+1), ","); got != want {
		p.t.Fatalf("%s got %s, want %s", p.name, got, want)
	}
}

func (p *program) warned(text string, times int) {
	p.t.Helper()
	testkit.Eventually(p.t, "it warns", func() bool { return strings.Count(p.log.String(), text) >= times })
	if got := strings.Count(p.log.String(), text); got != times {
		p.t.Errorf("%s has warned %d times that %s, want %d", p.name, got, text, times)
	}
}

func TestReadersAreToldOfResets(t *testing.T) {
	begin(t)
	for language, argv := range map[string][2]string{"python": {python, "resets.py"}, "node": {"node", "resets.mjs"}} {
		run := func(mode string, test func(s restorable, launch func() *program)) {
			t.Run(language+"/"+mode, func(t *testing.T) {
				t.Parallel()
				s := newRestorable(t, "t")
				s.produce(0, "a", "b")
				test(s, func() *program { return start(t, s.env, argv[0], argv[1], mode) })
			})
		}
		for _, mode := range []string{"group", "follow"} {
			run(mode, func(s restorable, launch func() *program) { restoreTwice(s, launch(), mode == "group") })
		}
		run("group", restoreBeforeTheJoin)
		run("manual", deleteUnread)
		run("late", recreateBeforeTheCommit)
		run("saved", recreateAfterTheCursor)
	}
}

// The first restore finds the reader busy with lost messages, and the second finds it with nothing left to commit.
func restoreTwice(s restorable, p *program, commits bool) {
	p.gets("a,b")
	if commits {
		s.awaitCommit("g", 2)
	}
	saved := s.Disk().Clone()
	s.produce(0, "c", "wait")
	p.gets("a,b,c,wait")
	s.restore(saved)
	s.produce(0, "d", "e", "f")
	p.say("")
	p.gets("a,b,c,wait,restored 4 2,d,e,f")
	if commits {
		s.awaitCommit("g", 5)
	}
	s.restore(saved)
	s.produce(0, "g")
	// This copy lacks the start that the reader has read from, so nothing shows where the logs part.
	again := "a,b,"
	if commits { // The group's restored offset is of the copy's own history.
		again = ""
	}
	p.gets("a,b,c,wait,restored 4 2,d,e,f,restored 5 0," + again + "g")
	p.warned("the log was restored to an earlier state, so offsets from 2 on may now have other messages", 1)
	p.warned("the log was restored to an earlier state, so offsets from 0 on may now have other messages", 1)
}

func restoreBeforeTheJoin(s restorable, launch func() *program) {
	saved := s.Disk().Clone()
	s.produce(0, "wait")
	p := launch()
	p.gets("a,b,wait")
	s.restore(saved)
	s.produce(0, "c")
	p.say("")
	p.gets("a,b,wait,restored 3 2,a,b,c")
}

// Without a commit, each of the pages has the notice.
func deleteUnread(s restorable, launch func() *program) {
	s.post("/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":1}`)
	s.post("/broker/delete-before", `{"topic":"t","partition":0,"before_offset":2}`)
	s.produce(1, "x")
	p := launch()
	p.gets("deleted 1 2,x")
	s.produce(1, "y")
	p.gets("deleted 1 2,x,y")
	p.warned("unread messages were deleted", 1)
}

func recreateBeforeTheCommit(s restorable, launch func() *program) {
	p := launch()
	p.gets("a,b,valid")
	s.Connect(s.t).MustDo(s.t, "DELETE", "/broker/topics/t", "")
	s.create()
	s.produce(0, "c", "d", "e")
	s.Connect(s.t).MustDo(s.t, "GET", "/broker/consume/t/g/0", "") // From now on, only a history shows the mistake.
	p.say("")
	p.gets("a,b,valid,recreated 2 0,diverged,diverged,diverged,recreated 2 0")
}

// The program follows from its saved cursor twice: with a function for resets, and then without.
func recreateAfterTheCursor(s restorable, launch func() *program) {
	p := launch()
	p.gets("cursor")
	s.Connect(s.t).MustDo(s.t, "DELETE", "/broker/topics/t", "")
	s.create()
	s.produce(0, "c", "d")
	p.say("")
	p.gets("cursor,recreated 1 0,recreated 0 0,cursor_gone,c,d")
	p.warned("t/0: the topic was made anew", 2)
}

// Each sink is down during the restore, so only the history in its database can tell it.
func TestSinksKeepNewMessagesAfterARestore(t *testing.T) {
	begin(t)
	guide := strings.NewReplacer(
		`"signups.db"`, `__import__("sys").argv[1]`, `client.produce("signups", "ann")`, "", "wait=1.0", "wait=0",
	).Replace(blocks("docs/guide/clients.md", "python")[1])
	for _, tt := range []struct{ topic, group, file, sum string }{
		{"signups", "sink", "", "SELECT sum(name ->> 'cents') FROM signups"},
		{"events", "sink", "sink.py", "SELECT sum(CAST(value AS TEXT) ->> 'cents') FROM events"},
		{"orders", "bookkeeping", "orders.py", "SELECT cents FROM totals"},
	} {
		t.Run(tt.topic, func(t *testing.T) {
			t.Parallel()
			s, db := newRestorable(t, tt.topic), filepath.Join(t.TempDir(), "sink.db")
			order := func(cents int) string { return fmt.Sprintf(`{"customer":"ann","cents":%d}`, cents) }
			copyUpTo := func(offset int) {
				argv := []string{python, tt.file, db}
				if tt.file == "" {
					argv = []string{python, "-c", strings.ReplaceAll(guide, "127.0.0.1:1109", s.Addr), db}
				}
				p := start(t, s.env, argv...)
				s.awaitCommit(tt.group, offset)
				testkit.Must(t, p.process.Kill())
			}
			s.produce(0, order(1))
			saved := s.Disk().Clone()
			s.produce(0, order(10), order(100))
			copyUpTo(3)
			s.restore(saved)
			s.produce(0, order(1000), order(10000), order(100000))
			copyUpTo(4)
			const show = `import sqlite3, sys; print("got", *sqlite3.connect(sys.argv[1]).execute(sys.argv[2]))`
			got := start(t, nil, python, "-c", show, db, tt.sum).await("got", 1)[0]
			if got != "(111111,)" {
				t.Errorf("the sum is %s, want each message once", got)
			}
		})
	}
}
