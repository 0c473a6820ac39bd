package broker

import (
	"ayder/aof"
	"ayder/engine"
	"ayder/raftlog"
)

// TierOwnerName is that of the record of the log's claim to its tier store. No other definition can have it.
const TierOwnerName = "/tier"

// PutTierOwner replaces that record, which is nil if there is none yet. It fails with ErrManifestChanged unless old is
// still the record. No eviction happens without it, so it works wherever PutManifest does.
func (c *Call) PutTierOwner(old *engine.Definition, body []byte) error {
	return c.write(Catalogue, func(l *Loop) (cmd command, err error) {
		if err := waitFor(l.shard.Catalogue().Defining()); err != nil {
			return cmd, err
		}
		if !sameDefinition(l.engine.Definitions().Find(SiteKind, TierOwnerName), old) {
			return cmd, ErrManifestChanged
		}
		cmd.concern = ConcernMajority
		d := &engine.Definition{Kind: SiteKind, Name: TierOwnerName, Body: body}
		cmd.batch, err = l.shard.Catalogue().Define(l.batches.opener(aof.NoKeyDeletes), d)
		return cmd, err
	})
}

// RequireArchives refuses until every node would spare the archives of tiered topics as the leader of an erasure.
func (b *Broker) RequireArchives() error { return b.Require(raftlog.VersionArchives) }
