package server

import (
	"fmt"

	"ayder/backup/objstore"
	"ayder/tier"
)

// openTierStore sets Options.TierStore from the settings, unless a test has. It makes no request.
func openTierStore(o *Options) (err error) {
	c := &o.Config
	if c.Tier.To == "" || o.TierStore != nil {
		return nil
	}
	if o.TierStore, err = objstore.Open(o.OtherFS, c.Backup.Location(c.Tier.To)); err != nil {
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
		Clock:    o.Clock, Logger: o.Logger, Background: background,
	})
}

// Tiers is for tests that look at tiering without HTTP.
func (s *Server) Tiers() *tier.Service { return s.store.tiers }
