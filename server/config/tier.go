package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"ayder/backup/objstore"
)

// Tier is the settings of tiering.
type Tier struct {
	To          string // s3://BUCKET/PREFIX or a directory; empty: this node uploads nothing
	KeepDeleted time.Duration
	Reread      time.Duration // in which every evicted file is downloaded again; 0: only a sample is

	Own Access // only what was given: see Location. fmt would show the secrets in an unexported field
}

const tierRereadMin = 24 * hour

func tiering(t *Tier) []setting {
	return append([]setting{
		{
			"tier-to", "AYDER_TIER_TO", "", path(&t.To),
			"upload tiered topics to s3://BUCKET/PREFIX or to a directory that all nodes share",
		},
		{
			"tier-keep-deleted", "AYDER_TIER_KEEP_DELETED_MS", "720h", duration(&t.KeepDeleted, 0, 3650*24*hour),
			"how long a file stays there after its messages are deleted",
		},
		{
			"tier-reread", "AYDER_TIER_REREAD_MS", "0", duration(&t.Reread, 0, 3650*24*hour),
			"time in which every evicted file is downloaded again, at least 24h; 0: only a sample",
		},
	}, tierAccess(t)...)
}

// tierAccess is the settings that a check needs, too.
func tierAccess(t *Tier) []setting {
	const credentials = "default the backup's credentials"
	return t.Own.settings("tier", accessDefaults{
		endpoint: "default the backup's; with it, tiering needs its own credentials",
		region:   "default the backup's, unless --tier-endpoint is set",
		file:     credentials, accessKey: credentials,
	})
}

func (t *Tier) takePlatformVariables(env func(string) string) {
	if t.Own.InstanceRole { // or they would count as tiering's own credentials
		t.Own.takePlatformVariables(env)
	}
}

// Location is how to reach the tier store. With its own endpoint, tiering takes nothing from the backup, whose keys are
// not meant for that server. Otherwise it takes what it lacks, but the credentials only if it has no part of its own.
func (t *Tier) Location(b *Backup) objstore.Location {
	own := t.Own.location("tier", t.To)
	if own.Endpoint != "" {
		return own
	}
	a := t.Own
	names, backups := own.Names, b.Location("").Names
	if b.Endpoint != "" {
		a.Endpoint, names.Endpoint = b.Endpoint, backups.Endpoint
	}
	if a.Region == "" && b.Region != "" {
		a.Region, names.Region = b.Region, backups.Region
	}
	if !a.VirtualHost && b.VirtualHost {
		a.VirtualHost, names.VirtualHost = true, backups.VirtualHost
	}
	if a.Credentials == (Credentials{}) && b.hasCredentials() {
		a.Credentials, names.Keys = b.Credentials, backups.Keys
	}
	l := a.location("tier", t.To)
	l.Names = names
	return l
}

// TierFlags gives a command the server's flags for reaching the tier store. Call the result once they are parsed.
func TierFlags(set *pflag.FlagSet) func(url string, env func(string) string) (*Tier, error) {
	t := &Tier{}
	fill := commandFlags(set, tierAccess(t))
	return func(url string, env func(string) string) (*Tier, error) {
		t.To = url
		err := fill(env)
		t.takePlatformVariables(env)
		return t, errors.Join(err, t.checkURL())
	}
}

func (t *Tier) checkURL() error {
	if _, rest, isURL := strings.Cut(t.To, "://"); isURL {
		if host, _, _ := strings.Cut(rest, "/"); strings.ContainsAny(host, "@:") { // it must not be shown
			return errors.New("tier-to takes no credentials, host or port: see tier-endpoint and tier-credentials-file")
		}
	}
	return nil
}

func (c *Config) checkTier() error {
	t, b := &c.Tier, &c.Backup
	if t.Reread > 0 && t.Reread < tierRereadMin {
		return fmt.Errorf("tier-reread (%v) must be at least %s, or 0 for only a sample",
			t.Reread, formatDuration(tierRereadMin))
	}
	if err := t.checkURL(); err != nil || t.To == "" {
		return err
	}
	mayOverlap := b.To != "" && (!objstore.IsBucket(t.To) || !objstore.OtherProviders(t.Location(b), b.Location(b.To)))
	if mayOverlap && isWithin(t.To, b.To) {
		return errors.New("tier-to is within backup-to, which is the backup's alone; give each a place of its own")
	}
	if mayOverlap && isWithin(b.To, t.To) {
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
