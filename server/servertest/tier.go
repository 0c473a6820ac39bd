package servertest

import (
	"sync"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/backup/objstore"
	"ayder/server/config"
	"ayder/tier"
	"ayder/tier/remote"
)

// TierDir, as the value of --tier-to, sends tiered topics to the machine's TierDisk.
const TierDir = "tier-in-memory"

// tierSite is where TierDir is. The machines of a cluster share one.
type tierSite struct {
	mu        sync.Mutex
	disk      *aoftest.MemFS // made when it is first needed
	open      func() objstore.Store
	fileBytes int
}

// TierDisk is a disk in memory, which holds TierDir. It stands for another site, so PowerCut does not affect it. All
// machines of a cluster have the same.
func (s *Server) TierDisk() *aoftest.MemFS {
	s.tier.mu.Lock()
	defer s.tier.mu.Unlock()
	if s.tier.disk == nil {
		s.tier.disk = aoftest.NewMemFS(0)
		_ = s.tier.disk.MakeDir(TierDir) // it fails only after a crash
	}
	return s.tier.disk
}

// SetTierStore puts a store of the test's own in the place of TierDisk, for all machines of a cluster. Each start of a
// node calls open.
func (s *Server) SetTierStore(open func() objstore.Store) {
	s.tier.mu.Lock()
	defer s.tier.mu.Unlock()
	s.tier.open = open
}

// SetTierFileBytes sets the size of the files that are uploaded from the next start on, for all machines of a cluster.
func (s *Server) SetTierFileBytes(n int) {
	s.tier.mu.Lock()
	defer s.tier.mu.Unlock()
	s.tier.fileBytes = n
}

// Tiers is that of the running node.
func (s *Server) Tiers() *tier.Service { return s.running().Tiers() }

// tierOptions returns server.Options.TierStore and TierFileBytes.
func (s *Server) tierOptions(c *config.Config, n *node) (store objstore.Store, fileBytes int, err error) {
	s.tier.mu.Lock()
	open, fileBytes := s.tier.open, s.tier.fileBytes
	s.tier.mu.Unlock()
	location := c.Tier.Location(&c.Backup)
	switch {
	case c.Tier.To == "":
		return nil, 0, nil
	case c.Tier.To != TierDir:
		store, err = objstore.Open(aof.OS(), location)
	case open != nil:
		store = open()
	default:
		store, err = objstore.Open(s.TierDisk(), location)
	}
	return nodeStore{store, n}, fileBytes, err
}

// forget lets go of the files when the test has ended.
func (site *tierSite) forget() {
	site.mu.Lock()
	defer site.mu.Unlock()
	site.disk, site.open = nil, nil
}

// TierReader is that of the running node.
func (s *Server) TierReader() *remote.Reader { return s.running().TierReader() }
