package servertest

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"sync"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/backup/archive"
	"ayder/backup/objstore"
	"ayder/server/config"
	"ayder/test/testkit"
)

// BackupDir, as the value of --backup-to, sends a node's continuous backup to its machine's BackupDisk.
const BackupDir = "backup-in-memory"

// BackupDisk is a second disk in memory, which holds BackupDir. It stands for another site: no power cut affects it.
func (s *Server) BackupDisk() *aoftest.MemFS { return s.backup.disk }

// SetBackupStore puts a store of the test's own in the place of BackupDisk. Each start of a node calls open, also a
// restart that the node has asked for, and so does Backup.
func (s *Server) SetBackupStore(open func() objstore.Store) { s.ownStore.Store(&open) }

// Backup opens the continuous backup that the machine's settings name. To serve what it holds, restore it to a real
// directory and give that to LoadDir.
func (s *Server) Backup() *archive.Archive {
	s.tb.Helper()
	c, err := s.parse()
	testkit.Must(s.tb, err)
	store, err := s.backupStore(&c.Backup)
	testkit.Must(s.tb, err)
	a, err := archive.Open(c.Backup.Location(c.Backup.To), c.Backup.KeyFile)
	testkit.Must(s.tb, err)
	return a.On(store)
}

func (s *Server) backupStore(b *config.Backup) (objstore.Store, error) {
	switch {
	case b.To != BackupDir:
		return objstore.Open(b.Location(b.To))
	case b.RestoreIfEmpty:
		return nil, errors.New("restore-if-empty cannot write to a disk in memory")
	}
	if open := s.ownStore.Load(); open != nil {
		return (*open)(), nil
	}
	return s.backup, nil
}

// memStore implements objstore.Store on a disk in memory.
type memStore struct {
	disk    *aoftest.MemFS
	putting sync.Mutex
}

func (m *memStore) Put(_ context.Context, name string, data []byte, once bool) error {
	const unfinished = "unfinished"
	m.putting.Lock()
	defer m.putting.Unlock()
	name = path.Join(BackupDir, name)
	if _, err := aof.FileSize(m.disk, name); once && err == nil {
		return objstore.ErrExists
	}
	if err := aof.WriteSynced(m.disk, unfinished, data); err != nil {
		m.disk.Delete(unfinished)
		return err
	}
	if err := m.disk.Rename(unfinished, name); err != nil {
		return err
	}
	return m.disk.SyncDir(path.Dir(name))
}

func (m *memStore) Get(_ context.Context, name string) ([]byte, error) {
	data, err := aof.ReadFile(m.disk, path.Join(BackupDir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, objstore.ErrNotFound
	}
	return data, err
}

func (m *memStore) List(_ context.Context, folder, after string, visit func(objstore.Entry) error) error {
	names, err := m.disk.List(path.Join(BackupDir, folder))
	if err != nil {
		return err
	}
	for _, name := range names {
		if name <= after {
			continue
		}
		if err := visit(objstore.Entry{Name: name}); err != nil {
			return err
		}
	}
	return nil
}

func (m *memStore) Delete(_ context.Context, name string) error {
	if err := m.disk.Remove(path.Join(BackupDir, name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// nodeStore lets a node change its backup until it is killed. Then it winds down on a disk that the machine no longer
// has, and would upload writes that the next node knows nothing of.
type nodeStore struct {
	objstore.Store
	n *node
}

func (s nodeStore) Put(ctx context.Context, name string, data []byte, once bool) error {
	if err := s.refuseIfKilled(); err != nil {
		return err
	}
	return s.Store.Put(ctx, name, data, once)
}

func (s nodeStore) Delete(ctx context.Context, name string) error {
	if err := s.refuseIfKilled(); err != nil {
		return err
	}
	return s.Store.Delete(ctx, name)
}

func (s nodeStore) refuseIfKilled() error {
	if !s.n.killed.Load() {
		return nil
	}
	<-s.n.isolated // or the node would log the error
	return errors.New("the node has been killed")
}
