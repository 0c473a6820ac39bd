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

	Endpoint, Region, KeyFile          string
	AccessKey, SecretKey, SessionToken Secret
	CredentialsFile, Profile           string
	InstanceRole, VirtualHost          bool
	WebIdentityFile, STSEndpoint       string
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
	return []setting{
		{
			"backup-endpoint", "AYDER_BACKUP_ENDPOINT", "", text(&b.Endpoint),
			"URL of the S3 server; default AWS_ENDPOINT_URL, or Amazon's for the region",
		},
		{
			"backup-region", "AYDER_BACKUP_REGION", "", text(&b.Region),
			"region of the bucket; default AWS_REGION, the one in the endpoint, or us-east-1",
		},
		{
			"backup-virtual-host", "AYDER_BACKUP_VIRTUAL_HOST", "false", boolean(&b.VirtualHost),
			"ask BUCKET.HOST, not HOST/BUCKET; always so for Amazon, Google and Alibaba",
		},
		{
			"backup-key-file", "AYDER_BACKUP_KEY_FILE", "", path(&b.KeyFile),
			"file with 32 or more random characters, the key that encrypts the backup",
		},
		{
			"backup-credentials-file", "AYDER_BACKUP_CREDENTIALS_FILE", "", path(&b.CredentialsFile),
			"file with the bucket's keys, which may change; default AWS_SHARED_CREDENTIALS_FILE",
		},
		{
			"backup-instance-role", "AYDER_BACKUP_INSTANCE_ROLE", "false", boolean(&b.InstanceRole),
			"get the bucket's credentials from the platform's metadata service",
		},
		{
			"", "AYDER_BACKUP_ACCESS_KEY_ID", "", secret(&b.AccessKey),
			"access key for the bucket; default AWS_ACCESS_KEY_ID",
		},
		{
			"", "AYDER_BACKUP_SECRET_ACCESS_KEY", "", secret(&b.SecretKey),
			"its secret; default AWS_SECRET_ACCESS_KEY",
		},
		{
			"", "AYDER_BACKUP_SESSION_TOKEN", "", secret(&b.SessionToken),
			"its session token, if it is temporary; default AWS_SESSION_TOKEN",
		},
		{
			"backup-profile", "AYDER_BACKUP_PROFILE", "", text(&b.Profile),
			"section of --backup-credentials-file; default AWS_PROFILE, or default",
		},
		{
			"backup-web-identity-token-file", "AYDER_BACKUP_WEB_IDENTITY_TOKEN_FILE", "", path(&b.WebIdentityFile),
			"token for --backup-instance-role, unless AWS_WEB_IDENTITY_TOKEN_FILE names one",
		},
		{
			"backup-sts-endpoint", "AYDER_BACKUP_STS_ENDPOINT", "", text(&b.STSEndpoint),
			"URL that takes that token; default AWS_ENDPOINT_URL_STS, or the bucket's provider",
		},
	}
}

// takeUsualVariables fills in what is missing from the variables that other S3 clients read.
func (b *Backup) takeUsualVariables(env func(string) string) {
	read := func(name string) string { return Clean(lookup(env, name)) }
	b.Endpoint = cmp.Or(b.Endpoint, read("AWS_ENDPOINT_URL_S3"), read("AWS_ENDPOINT_URL"))
	b.Region = cmp.Or(b.Region, read("AWS_REGION"), read("AWS_DEFAULT_REGION"))
	b.Profile = cmp.Or(b.Profile, read("AWS_PROFILE"))
	b.STSEndpoint = cmp.Or(b.STSEndpoint, read("AWS_ENDPOINT_URL_STS"))
	b.WebIdentityFile = cmp.Or(read("AWS_WEB_IDENTITY_TOKEN_FILE"), b.WebIdentityFile) // the library prefers it, too
	if !b.hasCredentials() {
		b.AccessKey, b.SecretKey = Secret(read("AWS_ACCESS_KEY_ID")), Secret(read("AWS_SECRET_ACCESS_KEY"))
		b.SessionToken = Secret(read("AWS_SESSION_TOKEN"))
	}
	if !b.hasCredentials() {
		b.CredentialsFile = read("AWS_SHARED_CREDENTIALS_FILE")
	}
}

func (b *Backup) hasCredentials() bool {
	return b.AccessKey != "" || b.SecretKey != "" || b.CredentialsFile != "" || b.InstanceRole
}

// Location is how to reach the backup at url.
func (b *Backup) Location(url string) objstore.Location {
	return objstore.Location{
		URL: url, Endpoint: b.Endpoint, Region: b.Region, VirtualHost: b.VirtualHost,
		CredentialsFile: b.CredentialsFile, Profile: b.Profile,
		InstanceRole: b.InstanceRole, WebIdentityFile: b.WebIdentityFile, STSEndpoint: b.STSEndpoint,
		AccessKey: string(b.AccessKey), SecretKey: string(b.SecretKey), SessionToken: string(b.SessionToken),
	}
}

// BackupFlags gives a command the server's flags for reaching a backup. Call the result once they are parsed.
func BackupFlags(set *pflag.FlagSet) func(env func(string) string) (*Backup, error) {
	b := &Backup{}
	settings, raw := backupAccess(b), map[string]*rawFlag{}
	for _, s := range settings {
		if _, isBool := s.to.(boolValue); isBool {
			set.Bool(s.flag, false, s.help)
		} else if s.flag != "" {
			set.String(s.flag, "", s.help)
		}
	}
	return func(env func(string) string) (_ *Backup, err error) {
		set.Visit(func(f *pflag.Flag) { raw[f.Name] = &rawFlag{f.Value.String(), true} })
		for i := range settings {
			_, _, fault := settings[i].fill(raw, env)
			err = errors.Join(err, fault)
		}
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
