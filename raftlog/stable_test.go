package raftlog

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/test/testkit"
)

func openState(t *testing.T, dir string) (*stable, bool) {
	t.Helper()
	st, fresh, err := openStable(aof.OS(), dir, "n1")
	if err != nil {
		t.Fatal(err)
	}
	return st, fresh
}

// vote is what raft does when a node gives its vote in a new term.
func (st *stable) vote(term uint64) error {
	return errors.Join(st.SetUint64([]byte(keyTerm), term), st.SetUint64([]byte(keyVoteTerm), term),
		st.Set([]byte(keyVoteFor), []byte("n2")))
}

func TestStateSurvivesARestart(t *testing.T) {
	dir := t.TempDir()
	st, fresh := openState(t, dir)
	if !fresh {
		t.Fatal("an empty directory is not fresh")
	}
	if ok, err := HasState(aof.OS(), dir); ok || err != nil {
		t.Fatal("nothing was written yet:", ok, err)
	}
	for _, err := range []error{
		st.SetUint64([]byte(keyTerm), 7), st.SetUint64([]byte(keyVoteTerm), 6),
		st.Set([]byte(keyVoteFor), []byte("n2")),
		st.saveConfiguration(10, raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "a:1"}}}),
		st.saveConfiguration(20, raft.Configuration{
			Servers: []raft.Server{{ID: "n1", Address: "a:1"}, {ID: "n2", Address: "b:1", Suffrage: raft.Nonvoter}},
		}),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	again, fresh := openState(t, dir)
	if fresh {
		t.Fatal("the state was not found")
	}
	term, _ := again.GetUint64([]byte(keyTerm))
	voted, _ := again.GetUint64([]byte(keyVoteTerm))
	vote, _ := again.Get([]byte(keyVoteFor))
	if term != 7 || voted != 6 || string(vote) != "n2" || again.get().Incarnation != st.get().Incarnation {
		t.Fatalf("%+v", again.get())
	}
	if _, _, ok := again.configurationAt(9); ok {
		t.Fatal("a configuration before the first")
	}
	if c, at, _ := again.configurationAt(19); at != 10 || len(c.Servers) != 1 {
		t.Fatal(at, c)
	}
	if c, at, _ := again.configurationAt(99); at != 20 || len(c.Servers) != 2 ||
		c.Servers[1].Suffrage != raft.Nonvoter {
		t.Fatal(at, c)
	}
}

// A configuration that comes again, after a restart, changes nothing.
func TestConfigurationsGrow(t *testing.T) {
	st, _ := openState(t, t.TempDir())
	for i := range uint64(configurationsKept + 10) {
		for range 2 {
			if err := st.saveConfiguration(i+1, raft.Configuration{}); err != nil {
				t.Fatal(err)
			}
		}
	}
	all := st.get().Configurations
	if len(all) != configurationsKept || all[len(all)-1].Index != configurationsKept+10 {
		t.Fatal(len(all), all[len(all)-1].Index)
	}
}

func TestStateThatCannotBeRead(t *testing.T) {
	for name, damage := range map[string]func(string) string{
		"a changed digit": func(s string) string { return strings.Replace(s, `"term": 7`, `"term": 8`, 1) },
		"no checksum":     func(s string) string { return s[strings.Index(s, "{"):] },
		"nothing":         func(string) string { return "" },
		"another node's":  nil,
		"a foreign version": func(string) string {
			b, _ := encodeState(&state{Format: 2, Node: "n1"})
			return string(b)
		},
	} {
		dir := t.TempDir()
		st, _ := openState(t, dir)
		if err := st.vote(7); err != nil {
			t.Fatal(err)
		}
		node := "n2"
		if damage != nil {
			node = "n1"
			path := filepath.Join(dir, stateName)
			b, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, name := range []string{stateName, reserveName} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(damage(string(b))), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		}
		if _, _, err := openStable(aof.OS(), dir, node); err == nil {
			t.Error(name, "was accepted")
		}
	}
}

// A write that fails leaves what was there, in memory and on disk.
func TestStateThatCannotBeWritten(t *testing.T) {
	dir := t.TempDir()
	st, _ := openState(t, dir)
	if err := st.vote(7); err != nil {
		t.Fatal(err)
	}
	reserve := filepath.Join(dir, reserveName)
	if err := errors.Join(os.Remove(reserve), os.Mkdir(reserve, 0o755)); err != nil {
		t.Fatal(err)
	}
	if err := st.vote(8); err == nil {
		t.Fatal("written over a directory")
	}
	again, _ := openState(t, dir)
	for _, s := range []*stable{st, again} {
		if term, _ := s.GetUint64([]byte(keyVoteTerm)); term != 7 {
			t.Fatal("a vote in term", term)
		}
	}
}

// A full disk keeps nobody from voting, even if another program takes every byte that becomes free.
func TestStateOnAFullDisk(t *testing.T) {
	m := aoftest.NewMemFS(1)
	st, _, err := openStable(m, "/d", "n1")
	if err != nil {
		t.Fatal(err)
	}
	if err := st.vote(1); err != nil {
		t.Fatal(err)
	}
	for term := uint64(2); term < 100; term++ {
		m.SetSpace(0)
		if err := st.vote(term); err != nil {
			t.Fatalf("term %d: %v", term, err)
		}
	}
	m.Crash()
	again, fresh, err := openStable(m, "/d", "n1")
	if err != nil || fresh || again.get().Term != 99 {
		t.Fatal(again, fresh, err)
	}
}

// Whenever the power fails, and again in the next write, no vote that was given is forgotten.
func TestStateSurvivesPowerCuts(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	m, rng := aoftest.NewMemFS(1), rand.New(rand.NewPCG(1, 1))
	given, torn := uint64(0), 0
	for term := uint64(1); term < 500; term++ {
		m.Pace(func(int) {})
		st, _, err := openStable(m.Mount(), "/d", "n1")
		if err != nil || st.get().VoteTerm < given {
			t.Fatalf("after a vote in term %d: %+v, %v", given, st, err)
		}
		if st.file.torn {
			torn++
		}
		m.Pace(func(int) {
			if rng.IntN(3) == 0 {
				m.Crash()
			}
		})
		// Long enough to differ in several sectors, and at times to change the files' size.
		if st.change(func(s *state) {
			s.VoteTerm, s.VoteFor = term, strings.Repeat("n", rng.IntN(stateBytesMin*5/4))
		}) == nil {
			given = term
		}
	}
	if given == 0 || torn == 0 {
		t.Errorf("nothing was shown: last vote in term %d, torn %d times", given, torn)
	}
}

// stateWrites counts how often the state was written.
type stateWrites struct {
	aof.FS
	count int
}

func (f *stateWrites) Open(path string, mode aof.Mode) (aof.File, error) {
	if filepath.Base(path) == stateName && mode == aof.WriteThrough {
		f.count++
	}
	return f.FS.Open(path, mode)
}

// A vote costs one write of the state, and no crash leaves the old candidate beside the new term.
func TestAVoteIsWrittenOnce(t *testing.T) {
	dir := t.TempDir()
	fs := &stateWrites{FS: aof.OS()}
	st, _, err := openStable(fs, dir, "n1")
	if err != nil {
		t.Fatal(err)
	}
	if err := st.vote(3); err != nil {
		t.Fatal(err)
	}
	fs.count = 0
	if err := errors.Join(st.SetUint64([]byte(keyTerm), 4), st.SetUint64([]byte(keyVoteTerm), 4)); err != nil {
		t.Fatal(err)
	}
	between, _ := openState(t, dir)
	if s := between.get(); s.VoteTerm != 3 || s.VoteFor != "n2" {
		t.Errorf("between the two steps of a vote: %+v", s)
	}
	if err := st.Set([]byte(keyVoteFor), []byte("n3")); err != nil || fs.count != 1 {
		t.Errorf("%d writes for a vote, %v", fs.count, err)
	}
	after, _ := openState(t, dir)
	if s := after.get(); s.Term != 4 || s.VoteTerm != 4 || s.VoteFor != "n3" {
		t.Errorf("%+v", s)
	}
	// A term without a vote is written before its first entry.
	if err := errors.Join(st.SetUint64([]byte(keyTerm), 5), st.syncTerm(), st.syncTerm()); err != nil || fs.count != 2 {
		t.Errorf("%d writes, %v", fs.count, err)
	}
	if reopened, _ := openState(t, dir); reopened.get().Term != 5 {
		t.Errorf("%+v", reopened.get())
	}
}

// An election waits for each sync twice, at the candidate and at a voter.
func TestAVoteWaitsForOneSyncOfEachCopy(t *testing.T) {
	m := aoftest.NewMemFS(1)
	st, _, err := openStable(m, "/d", "n1")
	testkit.Must(t, err)
	testkit.Must(t, st.vote(1))
	syncs := 0
	m.Pace(func(int) { syncs++ })
	if err := st.vote(2); err != nil || syncs != 2 {
		t.Errorf("%d syncs for a vote, %v", syncs, err)
	}
}

// A killed process or a copy can leave the files unsynced. A power cut must then undo neither the vote that the node
// has read from them, nor the next one.
func TestAnUnsyncedStateSurvivesAPowerCut(t *testing.T) {
	for _, term := range []uint64{1, 2} {
		m := aoftest.NewMemFS(1)
		b, err := encodeState(&state{Format: 1, Node: "n1", Term: 1, VoteTerm: 1, VoteFor: "n2"})
		testkit.Must(t, err)
		for _, name := range []string{stateName, reserveName} {
			f, err := m.Open("/d/"+name, aof.Create)
			testkit.Must(t, err)
			_, err = f.WriteAt(b, 0)
			testkit.Must(t, errors.Join(err, f.Close(), m.SyncDir("/d")))
		}
		st, _, err := openStable(m, "/d", "n1")
		testkit.Must(t, err)
		if term > 1 {
			testkit.Must(t, st.vote(term))
		}
		m.Crash()
		for _, name := range []string{stateName, reserveName} {
			if s, err := st.file.readCopy(name); err != nil || s.VoteTerm != term {
				t.Errorf("%s has a vote in term %d, want %d: %v", name, s.VoteTerm, term, err)
			}
		}
	}
}
