package server

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"syscall"

	"ayder/aof"
	"ayder/backup/objstore"
	"ayder/internal/health"
	"ayder/tier"
)

// openTierStore sets Options.TierStore from the settings, unless a test has. It makes no request.
func openTierStore(o *Options) (err error) {
	c := &o.Config
	if c.Tier.To == "" || o.TierStore != nil {
		return nil
	}
	if o.TierStore, err = objstore.Open(o.OtherFS, c.Tier.Location(&c.Backup)); err != nil {
		return SettingsError{fmt.Errorf("tier-to: %w", err)}
	}
	return nil
}

// newTiers may be called before the log is open.
func (st *store) newTiers() *tier.Service {
	o, c := st.o, &st.o.Config
	return tier.New(tier.Options{
		Store: objstore.WithFS(o.TierStore, st.backupFiles), URL: c.Tier.To, KeepDeleted: c.Tier.KeepDeleted,
		Reread: c.Tier.Reread, FileBytes: o.TierFileBytes, Memory: c.Budget(), Place: st.place, Host: st.host(),
		TookOver: o.finishingRestore, // a server whose claim of the backup fails never serves
		DiskFull: func() bool { return st.shortage() != aof.NoShortage }, DiskLow: st.anyDiskIsLow,
		AskMembers: st.askMembersToRead,
		Clock:      o.Clock, Logger: o.Logger, Background: background,
	})
}

// place differs for a copy of the data directory, wherever that runs. That it also does after a reboot only costs a
// short wait.
func (st *store) place() string {
	o := st.o
	if o.TierPlace != "" || o.TierStore == nil {
		return o.TierPlace
	}
	machine, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		machine = []byte(st.host())
	}
	if info, err := o.FS.Stat(o.Config.DataDir); err == nil {
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			return fmt.Sprintf("%s/%d/%d", bytes.TrimSpace(machine), stat.Dev, stat.Ino)
		}
	}
	return rand.Text()
}

func (st *store) host() (name string) {
	if !st.o.Simulated {
		name, _ = os.Hostname()
	}
	return name
}

// anyDiskIsLow hears of another member's disk only once that is full. It stays behind until this log shrinks.
func (st *store) anyDiskIsLow() bool {
	return health.DiskIsLow(st.o.FS.Space(st.o.Config.DataDir)) || (st.cluster != nil && st.cluster.MemberDiskFull())
}

func (st *store) askMembersToRead(ctx context.Context, path string) error {
	if st.cluster == nil {
		return nil
	}
	return st.cluster.MajorityReadsTierFile(ctx, path)
}

func (st *store) readTierFile(path string) error { return st.tiers.CanRead(st.lifetime, path) }

// Tiers is for tests that look at tiering without HTTP.
func (s *Server) Tiers() *tier.Service { return s.store.tiers }
