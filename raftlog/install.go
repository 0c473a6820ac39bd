package raftlog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"ayder/aof"
)

// An install catches up a follower that is too far behind. The leader no longer has the entries that it needs, so the
// follower fetches them as files, together with a checkpoint, and continues from there.
//
// Raft's snapshot is just the offer: a list of the leader's files up to what it has applied. Making it takes no commit,
// which the leader may need this very follower for. The follower keeps its own committed segments, and pulls the later
// files into a directory next to its log (aof.Log.Splice), resuming after broken connections. It writes the list of the
// new log's files last, which marks the directory as complete. The program then restarts (Options.Restart), because its
// whole in-memory state belongs to the old log, and FinishInstall moves the files into place before the log is opened.
// A crash at any point leaves either the old log or a complete list from which to finish.

// InstallDir is the directory beside the log that receives the files.
const InstallDir = "incoming"

const (
	installList   = "complete.json"
	partSuffix    = ".part" // of a file that is still arriving
	offerBytesMax = 8 << 20
)

// offer is what a snapshot consists of. The list that completes an install has the same form.
type offer struct {
	Index uint64         `json:"index"` // at which the files end
	Term  uint64         `json:"term"`
	Files []aof.FileInfo `json:"files"` // oldest segment first, the checkpoint last
	// Peers are the incarnations that the leader knows, by node id (identity.adopt).
	Peers map[string]string `json:"peers,omitempty"`
	// HolesFrom is 0 unless a topic is or was compacted. Then the files may lack tombstones, and a log that begins
	// after this index counts as having lost a file.
	HolesFrom uint64 `json:"holes_from,omitempty"`
	// Damaged says that some of the files are known to be.
	Damaged bool `json:"damaged,omitempty"`
}

// pullName is how a file is asked for: by its id too, because a leader gives space back by putting another file in the
// place of a segment, and another leader's file of that name is another one. What came of one must not go on with the
// other.
func pullName(f aof.FileInfo) string {
	if f.ID == "" {
		return f.Name
	}
	return f.Name + "@" + f.ID
}

// snapshots is raft.SnapshotStore. To raft, the newest snapshot is whatever has been applied.
type snapshots struct{ node *Node }

// List implements raft.SnapshotStore.
func (s snapshots) List() ([]*raft.SnapshotMeta, error) {
	index := s.node.Applied()
	if index == 0 {
		return nil, nil
	}
	m, err := s.metaAt(index)
	return []*raft.SnapshotMeta{m}, err
}

// Open implements raft.SnapshotStore. Raft goes by the snapshot that it gets, which may be later than the one listed.
func (s snapshots) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	files, index, err := s.node.o.Log.Files(s.node.Applied)
	if err != nil {
		return nil, nil, fmt.Errorf("raftlog: snapshot: %w", err)
	}
	m, err := s.metaAt(index)
	if err != nil {
		return nil, nil, err
	}
	body, err := json.Marshal(&offer{
		Index: index, Term: m.Term, Files: files, Peers: s.node.stable.get().Peers, HolesFrom: s.node.holesFrom(),
		Damaged: s.node.o.Log.DamagedUpTo() > 0,
	})
	m.Size = int64(len(body))
	return m, io.NopCloser(bytes.NewReader(body)), err
}

// metaAt describes the point after index, which must be applied.
func (s snapshots) metaAt(index uint64) (*raft.SnapshotMeta, error) {
	term, err := s.node.o.Log.Term(index)
	if err != nil {
		return nil, fmt.Errorf("raftlog: entry %d, where the state ends: %w", index, err)
	}
	m := &raft.SnapshotMeta{Version: 1, ID: fmt.Sprint(index), Index: index, Term: term}
	m.Configuration, m.ConfigurationIndex, _ = s.node.stable.configurationAt(index)
	return m, nil
}

// Create implements raft.SnapshotStore: a leader sends an offer.
func (s snapshots) Create(
	_ raft.SnapshotVersion, index, _ uint64, c raft.Configuration, configIndex uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	return &sink{node: s.node, index: index, configuration: c, configIndex: configIndex}, nil
}

// sink receives an offer and, when it is complete, everything that it lists.
type sink struct {
	node          *Node
	index         uint64
	configuration raft.Configuration
	configIndex   uint64
	body          []byte
}

// ID implements raft.SnapshotSink.
func (s *sink) ID() string { return fmt.Sprint(s.index) }

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error { return nil }

// Write implements raft.SnapshotSink.
func (s *sink) Write(p []byte) (int, error) {
	if len(s.body)+len(p) > offerBytesMax {
		return 0, fmt.Errorf("raftlog: the snapshot's list exceeds %d bytes", offerBytesMax)
	}
	s.body = append(s.body, p...)
	return len(p), nil
}

// Close implements raft.SnapshotSink. It returns an error or not at all: the program starts over.
func (s *sink) Close() error {
	n := s.node
	var o offer
	if err := json.Unmarshal(s.body, &o); err != nil {
		return fmt.Errorf("raftlog: snapshot: %w", err)
	}
	select {
	case <-n.started: // raft takes offers before Start has it
	case <-n.stop:
		return ErrStopped
	}
	leader, ok := n.Leader()
	if !ok {
		return errors.New("raftlog: a snapshot has arrived, but no leader is known")
	}
	n.o.Logger.Info("too far behind: fetching the leader's files",
		"node", n.o.NodeID, "leader", leader.ID, "has", n.Applied(), "index", o.Index)
	n.space.storingTerm.Store(n.raft.CurrentTerm())
	if err := errors.Join(n.stable.syncTerm(), n.identity.join()); err != nil {
		return err
	}
	if !n.AwaitApplied(n.raft.CommitIndex(), nil) { // what is applied need not be fetched
		return ErrStopped
	}
	list, err := s.fetch(leader, &o)
	if err != nil {
		return fmt.Errorf("raftlog: fetch: %w", err)
	}
	if err := n.identity.adopt(leader.ID, o.Peers, s.configIndex); err != nil {
		return err
	}
	if err := n.stable.saveConfiguration(s.configIndex, s.configuration); err != nil {
		return err
	}
	if err := n.incoming.complete(list); err != nil {
		return fmt.Errorf("raftlog: %w", err)
	}
	if n.o.Restart == nil {
		return errors.New("raftlog: the files have been fetched; restart the node to use them")
	}
	return n.o.Restart()
}

// fetch is incoming.fetch with the files that the new log may keep. Tombstones wait only for members
// (ask_tombstones.go), so a node that may have been removed meanwhile keeps neither its own nor those that it has
// fetched under another configuration: their old values would come back. Such a node is not in the offer's
// configuration, or it is a learner there and has not applied that configuration.
//
// Nor does a node keep its own if it may drop the oldest because it has missed that compaction was turned on. Among
// holes, ayder check would take that for a loss. That is no reason to prefer damaged files, though.
func (s *sink) fetch(leader Peer, o *offer) (*offer, error) {
	in, kept := s.node.incoming, s.node.Applied()
	stayed := slices.ContainsFunc(s.configuration.Servers, func(m raft.Server) bool {
		return string(m.ID) == s.node.o.NodeID && (m.Suffrage == raft.Voter || s.configIndex <= kept)
	})
	front := cmp.Or(s.node.holesFrom(), kept+1) // from which on no own segment is dropped
	if o.HolesFrom > 0 && (!stayed || (front > o.HolesFrom && !o.Damaged)) {
		kept = 0
		if !stayed && in.configIndex != s.configIndex {
			if err := in.cancel(); err != nil {
				return nil, err
			}
		}
	}
	in.configIndex = s.configIndex
	return in.fetch(leader, o, kept)
}

// FinishInstall puts files that were fetched completely in the place of the log in dir, and returns the index at which
// they end, for Recovery.CommittedUpTo; 0 if there were none. To be called before anything in dir is opened. It can be
// interrupted and called again. After a discard it removes the log and installs nothing.
func FinishInstall(fsys aof.FS, dir string) (last uint64, err error) {
	from := filepath.Join(dir, InstallDir)
	if _, err := fsys.List(from); errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	lock, err := fsys.Lock(dir)
	if err != nil {
		return 0, fmt.Errorf("raftlog: install: %w", err)
	}
	defer lock.Close()
	body, err := aof.ReadFile(fsys, filepath.Join(from, installList))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, removeFiles(fsys, from, func(name string) bool { return strings.HasSuffix(name, partSuffix) })
	}
	var o offer
	if err == nil {
		err = json.Unmarshal(body, &o)
	}
	if err != nil {
		return 0, fmt.Errorf("raftlog: install: %w", err)
	}
	if err := replaceLog(fsys, dir, from, &o); err != nil {
		return 0, fmt.Errorf("raftlog: install: %w", err)
	}
	return o.Index, nil
}

func replaceLog(fsys aof.FS, dir, from string, o *offer) error {
	wanted := make(map[string]bool, len(o.Files))
	for _, f := range o.Files {
		wanted[f.Name] = true
	}
	if err := removeFiles(fsys, dir, func(name string) bool { return aof.Owns(name) && !wanted[name] }); err != nil {
		return err
	}
	for _, f := range o.Files {
		err := fsys.Rename(filepath.Join(from, pullName(f)), filepath.Join(dir, f.Name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the node's own, or moved before an interruption
			return err
		}
	}
	if err := fsys.SyncDir(dir); err != nil {
		return err
	}
	return removeDir(fsys, from)
}

// removeDir removes InstallDir, if it is there. The list goes first, so that it never outlives one of its files.
func removeDir(fsys aof.FS, dir string) error {
	err := removeList(fsys, dir)
	if err == nil {
		err = removeFiles(fsys, dir, anyName)
	}
	if err == nil {
		err = fsys.Remove(dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// removeList durably makes the install in dir an incomplete one.
func removeList(fsys aof.FS, dir string) error {
	if err := removeFiles(fsys, dir, func(name string) bool { return name == installList }); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

func anyName(string) bool { return true }

// removeFiles removes the files of dir whose names match.
func removeFiles(fsys aof.FS, dir string, match func(name string) bool) error {
	names, err := fsys.List(dir)
	for _, name := range names {
		if err == nil && match(name) {
			err = fsys.Remove(filepath.Join(dir, name))
		}
	}
	return err
}
