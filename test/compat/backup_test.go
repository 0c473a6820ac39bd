package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"ayder/test/testkit"
)

// restored starts a node on what a backup or a continuous backup restores, with its clock set to now. The node
// takes over the tier store, which must have every file that the restored log names.
func (s *set) restored(t *testing.T, source string, store []string, now time.Time, flags ...string) node {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	mustAyder(t, append([]string{"restore", source, dir}, flags...)...)
	if store != nil {
		mustAyder(t, append([]string{"check", dir}, store...)...)
	}
	_, n := s.open(t, os.DirFS(dir), now, store...)
	return n
}

// mustRestore asks a restore of the latest state, and one of the earlier state if the set has one.
func (s *set) mustRestore(t *testing.T, source string, flags ...string) {
	t.Helper()
	s.restored(t, source, s.newStore(t), s.soon(), flags...).mustAnswer(s.questions(t, "answers.json.zst"))
	if s.EarlierIndex != 0 {
		t.Log("Restored to the earlier index:")
		flags = append([]string{"--index", fmt.Sprint(s.EarlierIndex)}, flags...)
		s.restored(t, source, s.newStore(t), s.soon(), flags...).mustAnswer(s.questions(t, "earlier.json.zst"))
	}
}

func TestBackupIsRestoredAndContinued(t *testing.T) {
	testkit.Slow(t)
	eachSet(t, "backup.tar.zst", func(t *testing.T, s *set) {
		backup := s.unpack(t, "backup.tar.zst")
		mustAyder(t, "check", backup)
		s.mustRestore(t, backup)

		t.Log("Continued by this version, and restored again:")
		questions, store := s.questions(t, "answers.json.zst"), s.newStore(t)
		server, n := s.open(t, s.archive(t, "data.tar.zst"), s.soon(), store...)
		n.mustAnswer(questions)
		mustAyder(t, "backup", backup, "--server", "http://"+n.addr)
		mustAyder(t, "check", backup)
		testkit.Must(t, server.Stop())
		s.restored(t, backup, store, s.soon()).mustAnswer(only(questions, lasting))
	})
}

func TestContinuousBackupIsRestoredAndContinued(t *testing.T) {
	testkit.Slow(t)
	eachSet(t, "vault.tar.zst", func(t *testing.T, s *set) {
		vault, key := s.unpack(t, "vault.tar.zst"), s.keyFlag(t)
		fetched := filepath.Join(t.TempDir(), "backup")
		mustAyder(t, append([]string{"backup", fetched, "--from", vault}, key...)...)
		mustAyder(t, "check", fetched)
		s.mustRestore(t, vault, key...)

		t.Log("Continued by this version, and restored again:")
		questions, store := s.questions(t, "answers.json.zst"), s.newStore(t)
		n, stop := s.upgrade(t, store, append([]string{"--backup-to", vault, "--backup-every=1s"}, key...)...)
		written := n.gauge("ayder_log_durable_index")
		testkit.Eventually(t, "the backup has every write", func() bool {
			return n.gauge("ayder_backup_index") >= written
		})
		stop()
		s.restored(t, vault, store, time.Now(), key...).mustAnswer(only(questions, func(q question) bool {
			return q.Lasting && !q.Cleaned
		}))
	})
}

// keyFlag returns the flag that opens the set's continuous backup, if that is encrypted.
func (s *set) keyFlag(t *testing.T) []string {
	if s.VaultKey == "" {
		return nil
	}
	file := filepath.Join(t.TempDir(), "key")
	testkit.Must(t, os.WriteFile(file, []byte(s.VaultKey), 0o600))
	return []string{"--backup-key-file=" + file}
}

// gauge returns the value of a metric without labels.
func (n node) gauge(name string) float64 {
	n.t.Helper()
	values := matches(`(?m)^`+name+` (\S+)`, string(n.send(&question{method: "GET", target: "/metrics"}).Body))
	if len(values) != 1 {
		n.t.Fatalf("%d series of %s", len(values), name)
	}
	value, err := strconv.ParseFloat(values[0], 64)
	testkit.Must(n.t, err)
	return value
}
