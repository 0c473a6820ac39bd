package servertest

import (
	"context"
	"errors"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/backup/archive"
	"ayder/backup/objstore"
	"ayder/server/config"
	"ayder/test/testkit"
)

// BackupDir, as the value of --backup-to, sends a node's continuous backup to its machine's BackupDisk.
const BackupDir = "backup-in-memory"

// BackupDisk is a second disk in memory, which holds BackupDir. It stands for another site, so PowerCut does not
// affect it. Its own Crash cuts that site's power.
func (s *Server) BackupDisk() *aoftest.MemFS { return s.backupDisk.Load() }

// SetBackupDisk gives the machine's next node another BackupDisk, such as that of a machine which it replaces.
func (s *Server) SetBackupDisk(disk *aoftest.MemFS) { s.backupDisk.Store(disk) }

// SetBackupStore puts a store of the test's own in the place of BackupDisk. Each start of a node calls open, also a
// restart that the node has asked for, and so does Backup.
func (s *Server) SetBackupStore(open func() objstore.Store) { s.ownStore.Store(&open) }

// Backup opens the continuous backup that the machine's settings name. To serve what it holds, restore it to Dir on a
// machine's Disk, or start a node with --restore-if-empty.
func (s *Server) Backup() *archive.Archive {
	s.tb.Helper()
	c, err := s.parse()
	testkit.Must(s.tb, err)
	store, err := s.backupStore(&c.Backup)
	testkit.Must(s.tb, err)
	a, err := archive.Open(aof.OS(), c.Backup.Location(c.Backup.To), c.Backup.KeyFile)
	testkit.Must(s.tb, err)
	return a.On(store)
}

func (s *Server) backupStore(b *config.Backup) (objstore.Store, error) {
	if b.To != BackupDir {
		return objstore.Open(aof.OS(), b.Location(b.To))
	}
	if open := s.ownStore.Load(); open != nil {
		return (*open)(), nil
	}
	return objstore.Open(s.BackupDisk(), b.Location(b.To))
}

// newBackupDisk has an empty BackupDir.
func newBackupDisk(seed uint64) *aoftest.MemFS {
	disk := aoftest.NewMemFS(seed)
	_ = disk.MakeDir(BackupDir) // it fails only after a crash
	return disk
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
