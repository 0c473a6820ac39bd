package compat

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// soon is when all questions are still asked, and the brief leases and expiries of a set have ended.
func (s *set) soon() time.Time { return s.Written.Add(time.Hour) }

// settings returns what a node needs for a set's data, and its address for Kafka's clients.
func (s *set) settings(t *testing.T) (args, env []string, kafka string) {
	kafka = testkit.MustFreeAddr(t)
	return append([]string{"--kafka-listen", kafka}, s.Args...), []string{"RF_BEARER_TOKENS=dev"}, kafka
}

// open starts a node on a copy of a data directory, with its clock set to now.
func (s *set) open(t *testing.T, dir fs.FS, now time.Time) (*servertest.Server, node) {
	t.Helper()
	args, env, kafka := s.settings(t)
	server := servertest.New(t, servertest.Options{Args: args, Env: env})
	server.LoadDir(dir)
	server.SetClock(now)
	server.Start()
	return server, node{t: t, addr: server.Addr, kafka: kafka, now: now}
}

func only(all []question, keep func(question) bool) []question {
	return slices.DeleteFunc(slices.Clone(all), func(q question) bool { return !keep(q) })
}

func TestDataGivesItsAnswers(t *testing.T) {
	eachSet(t, func(t *testing.T, s *set) {
		questions := s.questions(t, "answers.json.zst")
		server, n := s.open(t, s.archive(t, "data.tar.zst"), s.soon())
		n.mustAnswer(questions)

		t.Log("After a restart, from a checkpoint of this version:")
		testkit.Must(t, server.Stop())
		server.Start()
		n.mustAnswer(only(questions, func(q question) bool { return q.Lasting }))
	})
}

func TestDataGivesItsAnswersInTenYears(t *testing.T) {
	eachSet(t, func(t *testing.T, s *set) {
		_, n := s.open(t, s.archive(t, "data.tar.zst"), s.Written.AddDate(10, 0, 0))
		n.mustAnswer(s.questions(t, "answers.json.zst"))
	})
}

// A node starts shortly before and shortly after the end of each lease and delay.
func TestJobsComeWhenTheyAreDue(t *testing.T) {
	testkit.Slow(t)
	eachSet(t, func(t *testing.T, s *set) {
		data, moments := s.archive(t, "data.tar.zst"), map[time.Time]bool{}
		takes := only(s.questions(t, "answers.json.zst"), func(q question) bool { return q.DueMs != nil })
		for _, q := range takes {
			for _, ms := range q.DueMs {
				if due := time.UnixMilli(ms).Round(margin); due.After(s.Written) {
					moments[due.Add(-2*margin)], moments[due.Add(2*margin)] = true, true
				}
			}
		}
		for now := range moments {
			t.Run(now.UTC().Format(time.RFC3339), func(t *testing.T) {
				_, n := s.open(t, data, now)
				n.mustAnswer(takes)
			})
		}
	})
}

// An operator's upgrade: the program itself, on a real disk and today.
func TestProgramOpensTheData(t *testing.T) {
	testkit.Slow(t)
	eachSet(t, func(t *testing.T, s *set) {
		dir := s.unpack(t, "data.tar.zst")
		mustAyder(t, "check", dir)
		if time.Now().Before(s.soon()) {
			t.Skip("by this machine's clock, the data is too new")
		}
		args, env, kafka := s.settings(t)
		server := proc.Run(t, proc.Options{Dir: dir, Args: args, Env: env})
		node{t: t, addr: server.Addr, kafka: kafka, now: time.Now()}.mustAnswer(s.questions(t, "answers.json.zst"))
		testkit.Must(t, server.Stop())
		mustAyder(t, "check", dir)
	})
}

func TestBackupIsRestoredAndContinued(t *testing.T) {
	testkit.Slow(t)
	eachSet(t, func(t *testing.T, s *set) {
		if !s.has("backup.tar.zst") {
			t.Skip("the set has no backup")
		}
		backup := s.unpack(t, "backup.tar.zst")
		mustAyder(t, "check", backup)
		restored := func(flags ...string) node {
			dir := filepath.Join(t.TempDir(), "data")
			mustAyder(t, append([]string{"restore", backup, dir}, flags...)...)
			_, n := s.open(t, os.DirFS(dir), s.soon())
			return n
		}
		questions := s.questions(t, "answers.json.zst")
		restored().mustAnswer(questions)

		t.Log("Restored to the earlier index:")
		restored("--index", fmt.Sprint(s.EarlierIndex)).mustAnswer(s.questions(t, "earlier.json.zst"))

		t.Log("Continued by this version, and restored again:")
		_, n := s.open(t, s.archive(t, "data.tar.zst"), s.soon())
		n.mustAnswer(questions)
		mustAyder(t, "backup", backup, "--server", "http://"+n.addr)
		mustAyder(t, "check", backup)
		restored().mustAnswer(only(questions, func(q question) bool { return q.Lasting }))
	})
}
