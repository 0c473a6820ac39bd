package raftlog

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"ayder/aof"
)

// state is what a node must remember besides the log. It changes seldom, mostly at elections.
type state struct {
	Format             int               `json:"format"`
	Cluster            string            `json:"cluster,omitempty"` // 32 hexadecimal digits; empty until it is known
	Node               string            `json:"node"`
	Incarnation        string            `json:"incarnation"` // of this data directory
	Founding           bool              `json:"founding,omitempty"`
	FoundedEmpty       bool              `json:"founded_empty,omitempty"` // while Founding: it brought no log along
	Filling            bool              `json:"filling,omitempty"`       // it has never caught up (filling.go)
	Term               uint64            `json:"term"`
	VoteTerm           uint64            `json:"vote_term"`
	VoteFor            string            `json:"vote_for"`
	HeartbeatTimeoutMs int64             `json:"patience_ms,omitempty"`    // what this node last promised (lease.go)
	Lost               *logEnd           `json:"lost,omitempty"`           // what a damaged log had (heal.go)
	Contradicted       uint64            `json:"contradicted,omitempty"`   // a committed index that a leader lacks
	Configurations     []configuration   `json:"configurations,omitempty"` // ascending; the newest configurationsKept
	Peers              map[string]string `json:"peers,omitempty"`          // incarnation by node id
}

// configuration is a committed configuration entry.
type configuration struct {
	Index   uint64   `json:"index"`
	Members []server `json:"members"`
}

type server struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
}

// stable is raft.StableStore and the rest of the state.
//
// An election waits for this file on every node, so the vote, its term and the node's term are written together, once.
// A term in which a node neither votes, stands nor stores anything may be forgotten; it is persisted before the first
// request for a vote or entry of that term (syncTerm).
type stable struct {
	file stateFile

	// writeLock is held by whoever changes the state, sync included; mu only while s is read or set, so that nobody who
	// asks waits for the disk. writeLock is a channel because goroutines that wait for it must let virtual time go on.
	writeLock chan struct{}
	// fatal ends a node whose state cannot be written: raft would go on with a term or vote that a restart forgets. Nil
	// in tests.
	fatal func(error)
	// mayVote refuses votes that this node must not give; nil: none.
	mayVote  func(candidate string) error
	voteTerm uint64 // raft's goroutine's own: the term of the vote that it is about to give

	mu        sync.Mutex
	s         state
	termDirty bool // the file has an older term than s
}

// openStable reads the state in dir. A directory without one gets a new state, not yet written, and fresh is true.
func openStable(fsys aof.FS, dir, node string) (st *stable, fresh bool, err error) {
	st = &stable{file: stateFile{fsys: fsys, dir: dir}, writeLock: make(chan struct{}, 1)}
	if err := st.file.sync(); err != nil {
		return nil, false, fmt.Errorf("raftlog: state: %w", err)
	}
	st.s, err = st.file.read()
	if errors.Is(err, fs.ErrNotExist) {
		st.s = state{Format: 1, Node: node, Incarnation: randomID()}
		return st, true, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("raftlog: %s: %w", filepath.Join(dir, stateName), err)
	}
	if st.s.Node != node {
		return nil, false, fmt.Errorf("raftlog: %s belongs to node %q, this is node %q", dir, st.s.Node, node)
	}
	return st, false, nil
}

// change applies fn to the state and makes it durable; after an error the state is as before.
func (st *stable) change(fn func(*state)) error {
	st.writeLock <- struct{}{}
	defer func() { <-st.writeLock }()
	return st.changeLocked(fn)
}

func (st *stable) changeLocked(fn func(*state)) error {
	s := st.get()
	s.Configurations = slices.Clone(s.Configurations)
	peers := make(map[string]string, len(s.Peers))
	for k, v := range s.Peers {
		peers[k] = v
	}
	s.Peers = peers
	fn(&s)
	if err := st.file.write(&s); err != nil {
		err = fmt.Errorf("raftlog: state: %w", err)
		if st.fatal != nil {
			st.fatal(err)
		}
		return err
	}
	st.mu.Lock()
	st.s, st.termDirty = s, false
	st.mu.Unlock()
	return nil
}

// get returns a copy of the state; its slices and map are not changed later.
func (st *stable) get() state {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.s
}

// The keys that raft uses.
const (
	keyTerm     = "CurrentTerm"
	keyVoteTerm = "LastVoteTerm"
	keyVoteFor  = "LastVoteCand"
)

// Set implements raft.StableStore.
func (st *stable) Set(key, value []byte) error {
	if string(key) != keyVoteFor {
		return fmt.Errorf("raftlog: unknown state %q", key)
	}
	if st.mayVote != nil {
		if err := st.mayVote(string(value)); err != nil {
			return err
		}
	}
	return st.change(func(s *state) { s.VoteTerm, s.VoteFor = st.voteTerm, string(value) })
}

// Get implements raft.StableStore.
func (st *stable) Get(key []byte) ([]byte, error) {
	if string(key) != keyVoteFor {
		return nil, fmt.Errorf("raftlog: unknown state %q", key)
	}
	return []byte(st.get().VoteFor), nil
}

// SetUint64 implements raft.StableStore.
func (st *stable) SetUint64(key []byte, v uint64) error {
	switch string(key) {
	case keyTerm:
		st.writeLock <- struct{}{}
		defer func() { <-st.writeLock }()
		st.mu.Lock()
		defer st.mu.Unlock()
		st.s.Term, st.termDirty = v, st.termDirty || v != st.s.Term
		return nil
	case keyVoteTerm:
		st.voteTerm = v // raft gives the candidate next
		return nil
	}
	return fmt.Errorf("raftlog: unknown state %q", key)
}

// GetUint64 implements raft.StableStore.
func (st *stable) GetUint64(key []byte) (uint64, error) {
	switch string(key) {
	case keyTerm:
		return st.get().Term, nil
	case keyVoteTerm:
		return st.get().VoteTerm, nil
	}
	return 0, fmt.Errorf("raftlog: unknown state %q", key)
}

// syncTerm writes the term if the file has an older one. Entries of a term are stored only after it: what a damaged log
// may have had is judged by it (heal.go).
func (st *stable) syncTerm() error {
	if !st.termBehind() {
		return nil
	}
	st.writeLock <- struct{}{}
	defer func() { <-st.writeLock }()
	if !st.termBehind() { // a candidate's own vote, or its request to another voter, has written it meanwhile
		return nil
	}
	return st.changeLocked(func(*state) {})
}

func (st *stable) termBehind() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.termDirty
}

// saveConfiguration remembers a committed configuration. The newest few are kept: one of them holds at any index that a
// restart may begin from.
func (st *stable) saveConfiguration(index uint64, c raft.Configuration) error {
	if s := st.get(); index <= s.newestConfiguration() { // 0: a founder's files, from before the first configuration
		return nil
	}
	x := configuration{Index: index}
	for _, s := range c.Servers {
		x.Members = append(x.Members, server{string(s.ID), string(s.Address), s.Suffrage == raft.Voter})
	}
	return st.change(func(s *state) {
		s.Configurations = append(s.Configurations, x)
		s.Configurations = s.Configurations[max(0, len(s.Configurations)-configurationsKept):]
		s.Founding, s.FoundedEmpty = false, false
		for id := range s.Peers { // who was removed may come back with another directory
			if !x.hasMember(id) {
				delete(s.Peers, id)
			}
		}
	})
}

// configurationAt is the configuration in force at index; ok is false if none is known.
func (st *stable) configurationAt(index uint64) (c raft.Configuration, at uint64, ok bool) {
	for _, x := range slices.Backward(st.get().Configurations) {
		if x.Index <= index {
			return x.raft(), x.Index, true
		}
	}
	return c, 0, false
}

// newestConfiguration is the index of the newest configuration that is known to be committed; 0: none.
func (s *state) newestConfiguration() uint64 {
	if len(s.Configurations) == 0 {
		return 0
	}
	return s.Configurations[len(s.Configurations)-1].Index
}

// hasMember reports whether the newest configuration has a node; without one all may be members.
func (s *state) hasMember(id string) bool {
	return len(s.Configurations) == 0 || s.Configurations[len(s.Configurations)-1].hasMember(id)
}

// hasVoter reports whether the newest configuration has such a voter.
func (s *state) hasVoter(is func(id string) bool) bool {
	n, votes := len(s.Configurations), func(m server) bool { return m.Voter && is(m.ID) }
	return n > 0 && slices.ContainsFunc(s.Configurations[n-1].Members, votes)
}

func (c *configuration) hasMember(id string) bool {
	return slices.ContainsFunc(c.Members, func(m server) bool { return m.ID == id })
}

func (c *configuration) raft() raft.Configuration {
	var r raft.Configuration
	for _, s := range c.Members {
		suffrage := raft.Nonvoter
		if s.Voter {
			suffrage = raft.Voter
		}
		r.Servers = append(r.Servers, raft.Server{
			ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Address), Suffrage: suffrage,
		})
	}
	return r
}

// randomID is 32 hexadecimal digits.
func randomID() string {
	var b [16]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// idBytes is a random id as 16 bytes; zero for an empty one.
func idBytes(id string) (b [16]byte) {
	_, _ = hex.Decode(b[:], []byte(id))
	return b
}
