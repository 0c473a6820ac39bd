package config

import (
	"errors"
	"path/filepath"
	"strings"
	"time"

	"ayder/backup/objstore"
)

// Tier is the settings of tiering. A bucket is reached like the backup's.
type Tier struct {
	To          string // s3://BUCKET/PREFIX or a directory; empty: this node uploads nothing
	KeepDeleted time.Duration
}

func tiering(t *Tier) []setting {
	return []setting{
		{
			"tier-to", "AYDER_TIER_TO", "", path(&t.To),
			"upload tiered topics to s3://BUCKET/PREFIX or to a directory that all nodes share",
		},
		{
			"tier-keep-deleted", "AYDER_TIER_KEEP_DELETED_MS", "720h", duration(&t.KeepDeleted, 0, 3650*24*hour),
			"how long a file stays there after its messages are deleted",
		},
	}
}

func (c *Config) checkTier() error {
	t, b := &c.Tier, &c.Backup
	if t.To == "" {
		return nil
	}
	if _, rest, isURL := strings.Cut(t.To, "://"); isURL {
		if host, _, _ := strings.Cut(rest, "/"); strings.ContainsAny(host, "@:") { // it must not be shown
			return errors.New("tier-to takes no credentials, host or port: see backup-endpoint and " +
				"backup-credentials-file")
		}
	}
	if b.To != "" && isWithin(t.To, b.To) {
		return errors.New("tier-to is within backup-to, which is the backup's alone; give each a place of its own")
	}
	if b.To != "" && isWithin(b.To, t.To) {
		c.note("backup-to is within tier-to, where a topic may get the same folder; give each a place of its own")
	}
	if isWithin(t.To, c.DataDir) {
		c.note("tier-to is within data-dir, so it fills the log's disk and would be lost with it; choose another disk")
	}
	if b.To != "" && t.KeepDeleted < b.Keep {
		c.note("tier-keep-deleted (%v) is less than backup-keep (%v), so a restore may need files that are gone; "+
			"evicted messages are then lost, and others are uploaded again", t.KeepDeleted, b.Keep)
	}
	if b.KeyFile != "" {
		c.note("backup-key-file does not encrypt the files in tier-to, which other programs must read; " +
			"use the bucket's own encryption")
	}
	return nil
}

// isWithin reports whether a directory, or a prefix in a bucket, is another one or lies below it.
func isWithin(inner, outer string) bool {
	if objstore.IsBucket(inner) != objstore.IsBucket(outer) {
		return false
	}
	inner, _ = filepath.Abs(inner) // it treats two URLs alike
	outer, _ = filepath.Abs(outer)
	below, err := filepath.Rel(outer, inner)
	return err == nil && filepath.IsLocal(below)
}
