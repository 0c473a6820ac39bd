package config

import (
	"strings"
	"testing"

	"ayder/backup/objstore"
)

func TestBackupTakesTheUsualVariables(t *testing.T) {
	usual := []string{
		"AWS_ENDPOINT_URL=http://usual", "AWS_REGION=r", "AWS_ACCESS_KEY_ID=k", "AWS_SECRET_ACCESS_KEY=s",
		"AWS_SESSION_TOKEN=t",
	}
	own := append([]string{
		"AYDER_BACKUP_ENDPOINT=http://own", "AYDER_BACKUP_ACCESS_KEY_ID=K", "AYDER_BACKUP_SECRET_ACCESS_KEY=S",
	}, usual...)
	for want, pairs := range map[objstore.Location][]string{
		{}: nil, // no endpoint, and no metadata service
		{Endpoint: "http://usual", Region: "r", AccessKey: "k", SecretKey: "s", SessionToken: "t"}: usual,
		{Endpoint: "http://own", Region: "r", AccessKey: "K", SecretKey: "S"}:                      own,

		{CredentialsFile: "usual", Profile: "p"}: {"AWS_SHARED_CREDENTIALS_FILE=usual", "AWS_PROFILE=p"},
		{AccessKey: "k"}:                         {"AWS_SHARED_CREDENTIALS_FILE=usual", "AWS_ACCESS_KEY_ID=k"},
		{CredentialsFile: "own"}:                 {"AYDER_BACKUP_CREDENTIALS_FILE=own", "AWS_ACCESS_KEY_ID=k"},
		{VirtualHost: true}:                      {"AYDER_BACKUP_VIRTUAL_HOST=true"},
		{InstanceRole: true, WebIdentityFile: "w", STSEndpoint: "http://sts"}: {
			"AYDER_BACKUP_INSTANCE_ROLE=true", "AWS_SHARED_CREDENTIALS_FILE=usual", "AWS_WEB_IDENTITY_TOKEN_FILE=w",
			"AWS_ENDPOINT_URL_STS=http://sts",
		},
	} {
		c, err := Parse(nil, environment(pairs...))
		got := c.Backup.Location("")
		got.Names = objstore.Names{}
		if err != nil || got != want {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
}

func TestBackupSettingsThatDisagree(t *testing.T) {
	for want, c := range map[string]Config{
		"needs backup-to":   {Backup: Backup{RestoreIfEmpty: true}},
		"for a single node": {Backup: Backup{RestoreIfEmpty: true, To: "d"}, HAEnabled: true},
		"less than 4 times": {Backup: Backup{Every: hour, Keep: hour}},
	} {
		if err := c.checkBackup(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
