package config

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"ayder/backup/objstore"
)

// Backup is the settings of the continuous backup.
type Backup struct {
	To             string // s3://BUCKET/PREFIX or a directory; empty: there is none
	Every, Keep    time.Duration
	Reread         time.Duration
	RestoreIfEmpty bool
	KeyFile        string

	Access
}

func backup(b *Backup) []setting {
	return append([]setting{
		{
			"backup-to", "AYDER_BACKUP_TO", "", path(&b.To),
			"back up continuously to s3://BUCKET/PREFIX or to a directory; off by default",
		},
		{
			"backup-every", "AYDER_BACKUP_EVERY_MS", "10s", duration(&b.Every, 100*millisecond, 24*hour),
			"time between two uploads of new writes",
		},
		{
			"backup-keep", "AYDER_BACKUP_KEEP_MS", "720h", duration(&b.Keep, second, 3650*24*hour),
			"how far back a restore can go",
		},
		{
			"backup-reread", "AYDER_BACKUP_REREAD_MS", "720h", duration(&b.Reread, 0, 3650*24*hour),
			"time in which the backup is read again, to find objects that have changed; 0: never",
		},
		{
			"restore-if-empty", "AYDER_RESTORE_IF_EMPTY", "false", boolean(&b.RestoreIfEmpty),
			"restore from --backup-to first if the data directory holds no log",
		},
	}, backupAccess(b)...)
}

// backupAccess is the settings that a restore needs, too.
func backupAccess(b *Backup) []setting {
	return append([]setting{{
		"backup-key-file", "AYDER_BACKUP_KEY_FILE", "", path(&b.KeyFile),
		"file with 32 or more random characters, the key that encrypts the backup",
	}}, b.settings("backup", accessDefaults{
		endpoint:  "default AWS_ENDPOINT_URL, or Amazon's for the region",
		region:    "default AWS_REGION, the one in the endpoint, or us-east-1",
		file:      "default AWS_SHARED_CREDENTIALS_FILE",
		accessKey: "default AWS_ACCESS_KEY_ID", secretKey: "default AWS_SECRET_ACCESS_KEY",
		sessionToken: "default AWS_SESSION_TOKEN", profile: "default AWS_PROFILE, or default",
	})...)
}

// takeUsualVariables fills in what is missing from the variables that other S3 clients read.
func (b *Backup) takeUsualVariables(env func(string) string) {
	read := func(name string) string { return Clean(lookup(env, name)) }
	take := func(to, source *string, names ...string) {
		for _, name := range names {
			if text := read(name); *to == "" && text != "" {
				*to, *source = text, name
			}
		}
	}
	take(&b.Endpoint, &b.endpointVariable, "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
	take(&b.Region, &b.regionVariable, "AWS_REGION", "AWS_DEFAULT_REGION")
	b.Profile = cmp.Or(b.Profile, read("AWS_PROFILE"))
	b.takePlatformVariables(env)
	if !b.hasCredentials() {
		b.AccessKey, b.SecretKey = Secret(read("AWS_ACCESS_KEY_ID")), Secret(read("AWS_SECRET_ACCESS_KEY"))
		b.SessionToken = Secret(read("AWS_SESSION_TOKEN"))
	}
	if !b.hasCredentials() {
		b.CredentialsFile = read("AWS_SHARED_CREDENTIALS_FILE")
	}
}

// Location is how to reach the backup at url.
func (b *Backup) Location(url string) objstore.Location { return b.location("backup", url) }

// BackupFlags gives a command the server's flags for reaching a backup. Call the result once they are parsed.
func BackupFlags(set *pflag.FlagSet) func(env func(string) string) (*Backup, error) {
	b := &Backup{}
	fill := commandFlags(set, backupAccess(b))
	return func(env func(string) string) (*Backup, error) {
		err := fill(env)
		b.takeUsualVariables(env)
		return b, err
	}
}

func (c *Config) checkBackup() error {
	c.warnOfBackupLocation()
	switch b := &c.Backup; {
	case b.RestoreIfEmpty && b.To == "":
		return errors.New("restore-if-empty needs backup-to")
	case b.RestoreIfEmpty && c.HAEnabled:
		return errors.New("restore-if-empty is for a single node: an empty node of a cluster is filled by the others")
	case b.Keep < 4*b.Every:
		return fmt.Errorf("backup-keep (%v) is less than 4 times backup-every (%v)", b.Keep, b.Every)
	}
	return nil
}
