//go:build sim

package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/backup/objstore"
	"ayder/client"
	"ayder/internal/health"
)

// These are short, so that a run sees states expire, and objects being read again.
const (
	backupEvery = 3 * time.Second
	backupKeep  = 2 * time.Minute
	backupName  = "vault"
)

var backupFlags = []string{
	"--backup-to=" + backupName, fmt.Sprint("--backup-every=", backupEvery), fmt.Sprint("--backup-keep=", backupKeep),
	fmt.Sprint("--backup-reread=", backupKeep/2),
}

// landmark is a state that was a backup's newest at some time.
type landmark struct {
	index uint64
	at    time.Time
}

// volumeBytes is the size of every disk, so a restore has no more room than its original had.
const volumeBytes = 128 << 20

func newDisk() *aoftest.MemFS {
	disk := aoftest.NewMemFS(rand.Uint64())
	disk.SetVolume(volumeBytes)
	return disk
}

func (s *site) backedUp() []*node {
	return slices.DeleteFunc(slices.Clone(s.members), func(n *node) bool { return n.store == nil })
}

// checkBackups holds each continuous backup to its word. One that has said that it is healthy must restore from then
// on, up to the index that it named, whatever happens to its node. What it restores must match the model.
func checkBackups(w *world) {
	s := w.main
	other := &site{world: w, prefix: "restored", port: otherPort}
	other.founders = []*node{other.newNode(0)}
	p := s.every(10*time.Second, "backup-check", func(*client.Client) error {
		n := pick(s.backedUp()...)
		_, said := n.notePromise()
		if n.store.promised > 0 && !n.store.doubted && (oneIn(3) || w.lastDid["backup"].Before(w.calmAt)) {
			n.checkBackup(other.founders[0])
		}
		if said == nil {
			n.store.moments = append(n.store.moments, landmark{s.highestIndex(), time.Now()})
			w.did("backup")
		}
		return said
	})
	p.steady = true
	s.restartAtFork(p)
	w.atEnd("the backups", func() error {
		p.hold(false)
		for _, n := range s.backedUp() {
			n.awaitBackup()
			n.checkBackup(other.founders[0])
			n.checkRestoreByTime(other.founders[0])
		}
		return nil
	})
}

// notePromise returns the index with which the node's backup says that it is healthy, or why it does not.
func (n *node) notePromise() (uint64, error) {
	s := n.store
	log, err := n.Contents(ctx)
	if err != nil {
		return 0, err
	}
	metrics, err := n.direct().Do(ctx, client.Request{Path: "/metrics"})
	if err != nil {
		return 0, err
	}
	var list health.List
	if err := n.get("/admin/problems?local=1", &list); err != nil || n.store != s {
		return 0, errors.Join(err, errors.New("it has not answered for this store"))
	}
	if s.log == "" {
		s.log = log.Log
	}
	if s.log != log.Log { // The manual asks for this when a cluster's node has begun again with an empty log.
		if n.site.single() {
			n.w.found("the id of the log has changed from %s to %s", s.log, log.Log)
		}
		n.store = newStore()
		n.crash(false, 0)
		return 0, errors.New("its log is a new one")
	}
	for _, p := range list.Problems {
		if p.Kind == health.Backup {
			return 0, errors.New(p.Reason)
		}
	}
	_, rest, _ := strings.Cut(string(metrics.Body), "\nayder_backup_index ")
	text, _, _ := strings.Cut(rest, "\n")
	index, err := strconv.ParseFloat(text, 64)
	if err != nil || index == 0 || !strings.Contains(string(metrics.Body), "\nayder_backup_failing 0") {
		return 0, errors.Join(err, errors.New("by its metrics, the backup is not healthy"))
	}
	s.promised = max(s.promised, uint64(index))
	return uint64(index), nil
}

// awaitBackup waits until the node's backup is healthy, and restores all that is applied now. It returns that state.
func (n *node) awaitBackup() (index uint64) {
	want := n.site.highestIndex()
	n.w.await("the backup of "+n.name, func() error {
		time.Sleep(backupEvery)
		said, err := n.notePromise()
		if err != nil || said < want {
			return errors.Join(err, fmt.Errorf("it has index %d of %d", said, want))
		}
		index, err = restoreTo(newDisk(), n.store.snapshot(0), backup.Target{})
		if err == nil && index < said {
			err = fmt.Errorf("it restores index %d, and has said %d", index, said)
		}
		if !n.store.doubted {
			n.w.must("the healthy backup of "+n.name, err)
		}
		return err
	})
	return index
}

// restoreTo is ayder restore. It returns the index.
func restoreTo(files aof.FS, from *store, target backup.Target) (uint64, error) {
	a, err := archive.Open(files, objstore.Location{URL: backupName}, "")
	if err != nil {
		return 0, err
	}
	target.Compress = oneIn(4)
	r, err := a.On(from).Restore(ctx, files, dataDir, target, func(int64, int64) {})
	if err != nil {
		return 0, err
	}
	if !r.OK() || (target.Index != nil && r.Index != *target.Index) {
		return 0, fmt.Errorf("it has restored index %d, with %+v", r.Index, r.Findings)
	}
	return r.Index, nil
}

// checkBackup restores the newest state or an earlier one, and has another machine serve it.
func (n *node) checkBackup(other *node) {
	s := n.store
	target, least := backup.Target{}, s.promised
	if age := time.Since(s.landmark.at); age < backupKeep*3/4 && !s.harmed && n.w.writing && oneIn(2) {
		target.Index, least = new(s.landmark.index), s.landmark.index
	}
	disk := newDisk()
	index, err := restoreTo(disk, s.snapshot(0), target)
	if err != nil || index < least {
		n.w.found("the backup of %s was healthy with index %d, and restores index %d: %v", n.name, least, index, err)
	}
	if time.Since(s.landmark.at) > backupKeep*3/4 {
		s.landmark = landmark{index, time.Now()}
	}
	n.serveRestored(other, disk, landmark{index, time.Now()})
}

// checkRestoreByTime demands all that was applied by some moment, and nothing that was sent later.
func (n *node) checkRestoreByTime(other *node) {
	s := n.store
	s.moments = slices.DeleteFunc(s.moments, func(m landmark) bool { return time.Since(m.at) > backupKeep*3/4 })
	if len(s.moments) == 0 || s.harmed || n.w.had(clockFaults...) {
		return
	}
	moment, disk := pick(s.moments...), newDisk()
	index, err := restoreTo(disk, s.snapshot(0), backup.Target{Time: &moment.at})
	if err != nil && s.lacksStateAround(moment.index) {
		return
	}
	if err != nil || index < moment.index {
		n.w.found("index %d was applied at %v, for which the backup of %s restores index %d: %v",
			moment.index, moment.at, n.name, index, err)
	}
	n.serveRestored(other, disk, landmark{index, moment.at})
}

// lacksStateAround reports a gap, which a backup has where the log was rewritten before it was uploaded.
func (s *store) lacksStateAround(index uint64) bool {
	return slices.ContainsFunc([]uint64{index, index + 1}, func(index uint64) bool {
		_, err := restoreTo(newDisk(), s.snapshot(0), backup.Target{Index: &index})
		return err != nil
	})
}

// serveRestored has another machine serve a restored disk, and compares that with the model.
func (n *node) serveRestored(other *node, disk *aoftest.MemFS, state landmark) {
	if other.running() { // a fork has interrupted the last check
		other.hold(false)
	}
	other.useDisk(disk)
	other.release()
	what := fmt.Sprintf("the server restored from %s at index %d", n.name, state.index)
	n.w.await(what, other.ready)
	n.w.await(what, func() error { return n.site.compareRestored(other.view(), state, what) })
	other.stopAndHold() // a server that has ended leaves no memory behind
}

// compareRestored returns an error if it cannot read. A difference is a finding.
func (s *site) compareRestored(v view, state landmark, what string) error {
	if state.index < s.settled {
		return nil
	}
	stored, err := v.topic(s.orders.topic)
	if err != nil {
		return err
	}
	s.must(what, s.orders.compare(stored, state.index))
	for _, p := range stored {
		for _, m := range p.messages {
			if m.sent.UnixMilli() > state.at.UnixMilli()+1 {
				s.found("%s has %v, which was sent %v after its time", what, m, m.sent.Sub(state.at))
			}
		}
	}
	for _, w := range s.writers {
		got, err := w.read(v)
		if err != nil {
			return err
		}
		if w.forks == len(s.forks) {
			_, err = w.match(got, state.index)
			s.must(what, err)
		}
	}
	return nil
}

// Contents implements backup.Source.
func (n *node) Contents(context.Context) (*aof.Contents, error) {
	c := &aof.Contents{}
	return c, n.get("/admin/backup", c)
}

// Read implements backup.Source.
func (n *node) Read(_ context.Context, p *aof.Piece, b []byte, off int64) (int, error) {
	target := fmt.Sprintf("/admin/backup/%s@%s?offset=%d&max_bytes=%d", p.Name, p.ID, off, len(b))
	r, err := n.direct().Do(ctx, client.Request{Path: target})
	e, is := errors.AsType[*client.Error](err)
	if is && (e.Status == http.StatusNotFound || e.Status == http.StatusGone) {
		return 0, backup.ErrGone
	}
	return copy(b, r.Body), err
}
