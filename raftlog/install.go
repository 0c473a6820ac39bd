package raftlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
)

// An install catches up a follower that is too far behind. The leader no longer has the entries that it needs, so the
// follower fetches the leader's checkpoint and sealed segments as files and continues from there.
//
// Raft's snapshot is just the offer: a list of files and their sizes. The follower pulls each file in a bulk transfer
// into a directory next to its log, resuming after broken connections. It syncs the files and writes the list last,
// which marks the directory as complete. The program then restarts (Options.Restart), because its whole in-memory state
// belongs to the old log, and FinishInstall moves the files into place before the log is opened. A crash at any point
// leaves either the old log or a complete list from which to finish. The contents are verified when the files are
// opened, since every frame has a checksum.
//
// A checkpoint is made at the end of every full segment. If a recently started leader has no such checkpoint when a
// follower needs one, it seals its active segment and makes one (prepareOffer).

const (
	installDir    = "incoming"
	installList   = "complete.json"
	partSuffix    = ".part" // of a file that is still arriving
	offerBytesMax = 8 << 20
)

// offer is what a snapshot consists of.
type offer struct {
	Index uint64      `json:"index"` // of the checkpoint
	Term  uint64      `json:"term"`
	Files []offerFile `json:"files"` // oldest segment first, the checkpoint last
}

// offerFile is one of them. ID is empty where an older version makes the offer.
type offerFile struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	ID   string `json:"id,omitempty"`
}

// request is how the file is asked for, and its name among what has come: by its id too, because a leader gives space
// back by putting another file in the place of a segment, and another leader's file of that name is another one. What
// came of one must not go on with the other.
func (f *offerFile) request() string {
	if f.ID == "" {
		return f.Name
	}
	return f.Name + "@" + f.ID
}

// snapshots is raft.SnapshotStore. To raft, the newest snapshot is the newest checkpoint.
type snapshots struct {
	node     *Node
	base     base          // where this run began
	offering chan struct{} // held while files for another node are prepared
}

// base is a point from which raft can go on.
type base struct {
	index, term   uint64
	configuration raft.Configuration
	configIndex   uint64
}

func (b *base) meta() *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version: 1, ID: fmt.Sprint(b.index), Index: b.index, Term: b.term,
		Configuration: b.configuration, ConfigurationIndex: b.configIndex,
	}
}

// List implements raft.SnapshotStore.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	if err := s.prepareOffer(); err != nil {
		return nil, err
	}
	b := s.base
	if mark := s.node.checkpoint.Load(); mark > b.index {
		newer, err := s.node.baseAt(mark)
		if err != nil {
			return nil, err
		}
		b = newer
	}
	if b.index == 0 {
		return nil, nil
	}
	return []*raft.SnapshotMeta{b.meta()}, nil
}

// Open implements raft.SnapshotStore.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	all, err := s.List()
	if err != nil || len(all) == 0 || all[0].ID != id {
		return nil, nil, errors.Join(fmt.Errorf("raftlog: no snapshot %s", id), err)
	}
	m := all[0]
	body, err := s.node.outgoing.offer(m)
	if err != nil {
		return nil, nil, err
	}
	m.Size = int64(len(body))
	return m, io.NopCloser(bytes.NewReader(body)), nil
}

// Create implements raft.SnapshotStore: a leader sends an offer.
func (s *snapshots) Create(
	_ raft.SnapshotVersion, index, _ uint64, c raft.Configuration, configIndex uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	return &sink{node: s.node, index: index, configuration: c, configIndex: configIndex}, nil
}

// prepareOffer makes sure, on a leader, that there are files to offer: the newest checkpoint, or else the one
// that this run began with, is at the end of a sealed segment.
func (s *snapshots) prepareOffer() error {
	n := s.node
	founding := n.stable.get().Founding // it will lead once another node has the files
	if !n.running() || !n.Leading() && !founding || n.o.Checkpoint == nil {
		return nil
	}
	select { // a turn: several peers may be far behind
	case s.offering <- struct{}{}:
		defer func() { <-s.offering }()
	case <-n.stop:
		return ErrStopped
	}
	sealed := founding
	for end := time.Now().Add(offerWait); (founding || n.Leading()) && time.Now().Before(end); {
		_, err := n.o.Log.Files(max(s.base.index, n.checkpoint.Load()))
		if !isNotFound(err) {
			return err
		}
		last := n.o.Log.Sealed()
		if sealed = sealed || n.o.Log.Roll() || last == n.o.Log.LastIndex(); sealed && last > n.checkpoint.Load() {
			n.o.Checkpoint(last)
		}
		if !n.pause(offerPoll) {
			return ErrStopped
		}
	}
	return errors.New("raftlog: there is no checkpoint at the end of a segment yet")
}

// Offering tells that a node fetched one of this node's files a moment ago: they should stay as they are for now. (An
// offer alone says nothing, for raft makes one again and again to a node that is not there.)
func (n *Node) Offering() bool { return n.outgoing.fetchedLately() }

// offered tells whether a file of that name is the log's to give away.
func offered(name string) bool {
	return strings.HasSuffix(name, ".aof") || strings.HasPrefix(name, "checkpoint-") && strings.HasSuffix(name, ".ckp")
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
		return 0, fmt.Errorf("raftlog: an offer of more than %d bytes", offerBytesMax)
	}
	s.body = append(s.body, p...)
	return len(p), nil
}

// Close implements raft.SnapshotSink. It returns an error or not at all: the program starts over.
func (s *sink) Close() error {
	n := s.node
	var o offer
	if err := json.Unmarshal(s.body, &o); err != nil {
		return fmt.Errorf("raftlog: offer: %w", err)
	}
	select {
	case <-n.started: // raft takes offers before Start has it
	case <-n.stop:
		return ErrStopped
	}
	leader, ok := n.Leader()
	if !ok {
		return errors.New("raftlog: an offer without a sender")
	}
	n.o.Logger.Info("too far behind: fetching the leader's files",
		"node", n.o.NodeID, "leader", leader.ID, "files", len(o.Files), "index", o.Index)
	n.space.storingTerm.Store(n.raft.CurrentTerm())
	if err := n.incoming.fetch(leader, &o); err != nil {
		return fmt.Errorf("raftlog: fetch: %w", err)
	}
	err := errors.Join(n.stable.syncTerm(), n.identity.join(), n.stable.configured(s.configIndex, s.configuration))
	if err != nil {
		return err
	}
	if err := n.incoming.complete(s.body); err != nil {
		return fmt.Errorf("raftlog: %w", err)
	}
	if n.o.Restart == nil {
		return errors.New("raftlog: the files have been fetched; restart the node to use them")
	}
	return n.o.Restart()
}

// FinishInstall puts files that were fetched completely in the place of the log in dir. To be called before anything in
// dir is opened. It can be interrupted and called again. After a discard it removes the log and installs nothing.
func FinishInstall(fsys aof.FS, dir string) (installed bool, err error) {
	from := filepath.Join(dir, installDir)
	if _, err := fsys.List(from); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	lock, err := fsys.Lock(dir)
	if err != nil {
		return false, fmt.Errorf("raftlog: install: %w", err)
	}
	defer lock.Close()
	body, err := aof.ReadFile(fsys, filepath.Join(from, installList))
	if errors.Is(err, fs.ErrNotExist) {
		return false, removeFiles(fsys, from, func(name string) bool { return strings.HasSuffix(name, partSuffix) })
	}
	var o offer
	if err == nil {
		err = json.Unmarshal(body, &o)
	}
	if err != nil {
		return false, fmt.Errorf("raftlog: install: %w", err)
	}
	if err := replaceLog(fsys, dir, from, &o); err != nil {
		return false, fmt.Errorf("raftlog: install: %w", err)
	}
	return len(o.Files) > 0, nil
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
		err := fsys.Rename(filepath.Join(from, f.request()), filepath.Join(dir, f.Name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // moved before an interruption
			return err
		}
	}
	if err := fsys.SyncDir(dir); err != nil {
		return err
	}
	if err := removeOthers(fsys, from, &offer{}); err != nil {
		return err
	}
	if err := fsys.Remove(from); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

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
