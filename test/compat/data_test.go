package compat

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// soon is when all questions are still asked, and the brief leases and expiries of a set have ended.
func (s *set) soon() time.Time { return s.Written.Add(time.Hour) }

// settings returns the flags and variables for a node at addr that opens the set's data, and the way to ask that node.
func (s *set) settings(t *testing.T, addr string) (args, env []string, n node) {
	n = node{t: t, addr: addr, kafka: testkit.MustFreeAddr(t), receiver: startReceiver(t)}
	dir := t.TempDir()
	fill := strings.NewReplacer("{files}", dir, "{port}", portOf(addr), "{raft}", portOf(testkit.MustFreeAddr(t)),
		"{receiver}", portOf(n.receiver.addr), revokedToken, restoredToken).Replace
	for name, text := range s.Files {
		testkit.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(fill(text)), 0o600))
	}
	args = []string{"--kafka-listen", n.kafka}
	for _, arg := range s.Args {
		args = append(args, fill(arg))
	}
	if s.Files["tokens"] == "" {
		env = []string{"RF_BEARER_TOKENS=dev"}
	}
	return args, env, n
}

// In the data of 0.8.0, the creator of two pipelines has lost the right to read, and they run all the same. Now they
// would wait. So the questions are asked with that right given back, except for the one about the problem.
const revokedToken, restoredToken = "former@write+admin/shop.", "former@read+write+admin/shop."

func aboutRevoked(q question) bool { return bytes.Contains(q.answer, []byte(`"pipeline_rights"`)) }

// mustKnowCreators takes the right away again.
func mustKnowCreators(server *servertest.Server, n node, questions []question) {
	for _, q := range only(questions, aboutRevoked) {
		path := server.Args[slices.Index(server.Args, "--bearer-tokens-file")+1]
		text, err := os.ReadFile(path)
		testkit.Must(n.t, err)
		text = bytes.Replace(text, []byte(restoredToken), []byte(revokedToken), 1)
		testkit.Must(n.t, os.WriteFile(path, text, 0o600))
		server.Reload()
		testkit.Eventually(n.t, "the pipelines of a revoked token wait", func() bool { return n.check(&q) == nil })
	}
}

func portOf(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }

// open starts a node on a copy of a data directory, with its clock set to now.
func (s *set) open(t *testing.T, dir fs.FS, now time.Time, flags ...string) (*servertest.Server, node) {
	t.Helper()
	server := servertest.New(t, servertest.Options{})
	args, env, n := s.settings(t, server.Addr)
	server.Args = append(args, flags...)
	server.Env = env
	n.now = now
	server.LoadDir(dir)
	server.SetClock(now)
	server.Start()
	return server, n
}

// upgrade is what an operator does, with this machine's disk and clock: check the set's data, start the program itself
// on it, and ask every question. The returned function stops the server, and checks the data again.
func (s *set) upgrade(t *testing.T, store []string, flags ...string) (n node, stop func()) {
	t.Helper()
	if time.Now().Before(s.soon()) {
		t.Skip("by this machine's clock, the data is too new")
	}
	dir := s.unpack(t, "data.tar.zst")
	check := append([]string{"check", dir}, store...)
	mustAyder(t, check...)
	port, err := testkit.FreePort()
	testkit.Must(t, err)
	args, env, n := s.settings(t, fmt.Sprintf("%s:%d", testkit.Loopback, port))
	n.now = time.Now()
	server := proc.Run(t, proc.Options{Dir: dir, Port: port, Args: slices.Concat(args, store, flags), Env: env})
	n.mustAnswer(s.questions(t, "answers.json.zst"))
	return n, func() {
		testkit.Must(t, server.Stop())
		mustAyder(t, check...)
	}
}

func only(all []question, keep func(question) bool) []question {
	return slices.DeleteFunc(slices.Clone(all), func(q question) bool { return !keep(q) })
}

func lasting(q question) bool { return q.Lasting }

func TestDataGivesItsAnswers(t *testing.T) {
	eachSet(t, "set.json", func(t *testing.T, s *set) {
		if s.name != newest.Version {
			testkit.Slow(t)
		}
		questions := s.questions(t, "answers.json.zst")
		server, n := s.open(t, s.archive(t, "data.tar.zst"), s.soon(), s.newStore(t)...)
		n.mustAnswer(questions)

		t.Log("After a restart, from a checkpoint of this version:")
		testkit.Must(t, server.Stop())
		server.Start()
		n.mustAnswer(only(questions, lasting))
		mustKnowCreators(server, n, questions)
	})
}

func TestDataGivesItsAnswersInTenYears(t *testing.T) {
	testkit.Slow(t)
	eachSet(t, "set.json", func(t *testing.T, s *set) {
		_, n := s.open(t, s.archive(t, "data.tar.zst"), s.Written.AddDate(10, 0, 0), s.newStore(t)...)
		n.mustAnswer(s.questions(t, "answers.json.zst"))
	})
}

// A node starts shortly before and shortly after the end of each lease and delay.
func TestJobsComeWhenTheyAreDue(t *testing.T) {
	testkit.Slow(t)
	eachSet(t, "set.json", func(t *testing.T, s *set) {
		moments := map[time.Time]bool{}
		takes := only(s.questions(t, "answers.json.zst"), func(q question) bool { return q.DueMs != nil })
		for _, q := range takes {
			for _, ms := range q.DueMs {
				if due := time.UnixMilli(ms).Round(margin); due.After(s.Written) {
					moments[due.Add(-2*margin)], moments[due.Add(2*margin)] = true, true
				}
			}
		}
		if len(moments) == 0 {
			return
		}
		data := s.archive(t, "data.tar.zst")
		for now := range moments {
			t.Run(now.UTC().Format(time.RFC3339), func(t *testing.T) {
				_, n := s.open(t, data, now, s.newStore(t)...)
				n.mustAnswer(takes)
			})
		}
	})
}

func TestProgramOpensTheData(t *testing.T) {
	testkit.Slow(t)
	eachSet(t, "set.json", func(t *testing.T, s *set) {
		if !s.has(t, "vault.tar.zst") { // the test of continuous backups upgrades the others
			_, stop := s.upgrade(t, s.newStore(t))
			stop()
		}
	})
}
