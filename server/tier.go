package server

import (
	"context"
	"fmt"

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
		FileBytes: o.TierFileBytes, Memory: c.Budget(),
		TookOver: o.finishingRestore, // a server whose claim of the backup fails never serves
		DiskFull: func() bool { return st.shortage() != aof.NoShortage }, DiskLow: st.anyDiskIsLow,
		AskMembers: st.askMembersToRead,
		Clock:      o.Clock, Logger: o.Logger, Background: background,
	})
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
