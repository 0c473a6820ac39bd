package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/backup/objstore"
	"ayder/test/testkit"
)

func TestTierSettingsThatAreRefused(t *testing.T) {
	const same = "--tier-to=s3://b/p --backup-to=s3://b/p "
	for settings, want := range map[string]string{
		"--tier-to=s3://b/p/ --backup-to=s3://b/p": "within backup-to",
		"--tier-to=b/t --backup-to=./b":            "within backup-to",
		"--tier-to=s3://key:hush@b/p":              "no credentials",
		"--tier-to=s3://key:hush/hush@b/p":         "no credentials",
		"--tier-to=t --tier-reread=23h":            "at least 24h",

		same + "--tier-endpoint=http://S:80/ --backup-endpoint=https://s":           "within backup-to",
		same + "--tier-endpoint=https://s3.amazonaws.com --backup-region=eu-west-1": "within backup-to",
	} {
		_, err := resolve(strings.Fields(settings))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v", settings, err)
		}
	}
}

func TestOneBucketNameAtTwoEndpoints(t *testing.T) {
	const same = "--tier-to=s3://b/p|--backup-to=s3://b/p|--tier-endpoint=http://s:9000|"
	for _, backup := range []string{"--backup-endpoint=http://s:9001", "--backup-region=eu-west-1"} {
		if got := warningsOf(t, same+backup); got != "" {
			t.Errorf("%s: %s", backup, got)
		}
	}
}

// tierLocation takes variables, of which AYDER_ may be left out.
func tierLocation(t *testing.T, variables string) objstore.Location {
	var pairs []string
	for pair := range strings.FieldsSeq("TIER_TO=s3://logs " + variables) {
		if !strings.HasPrefix(pair, "AWS_") {
			pair = "AYDER_" + pair
		}
		pairs = append(pairs, pair)
	}
	c, err := Parse(nil, environment(pairs...))
	testkit.Must(t, err)
	if shown := fmt.Sprintf("%v %+v %#v", c, c, c); strings.Contains(shown, "hush2") {
		t.Errorf("a secret is shown: %s", shown)
	}
	return c.Tier.Location(&c.Backup)
}

func TestWhatTieringTakesFromTheBackup(t *testing.T) {
	const backup = "BACKUP_ENDPOINT=http://b AWS_REGION=r BACKUP_VIRTUAL_HOST=true AWS_PROFILE=p " +
		"AWS_ACCESS_KEY_ID=k AWS_SECRET_ACCESS_KEY=hush AWS_SESSION_TOKEN=t AWS_WEB_IDENTITY_TOKEN_FILE=w "
	const keys = "TIER_ACCESS_KEY_ID=K TIER_SECRET_ACCESS_KEY=hush2 "
	type location = objstore.Location
	atBackup := func(l location) location {
		l.Endpoint, l.Region = "http://b", "r"
		l.VirtualHost = true
		return l
	}
	for own, want := range map[string]location{
		"": atBackup(location{
			AccessKey: "k", SecretKey: "hush", SessionToken: "t", Profile: "p", WebIdentityFile: "w",
		}),

		keys:                      atBackup(location{AccessKey: "K", SecretKey: "hush2"}),
		"TIER_ACCESS_KEY_ID=K":    atBackup(location{AccessKey: "K"}),
		"TIER_PROFILE=P":          atBackup(location{Profile: "P"}),
		"TIER_CREDENTIALS_FILE=F": atBackup(location{CredentialsFile: "F"}),
		"TIER_INSTANCE_ROLE=true": atBackup(location{InstanceRole: true, WebIdentityFile: "w"}),

		"TIER_REGION=R TIER_PROFILE=P":  {Endpoint: "http://b", Region: "R", VirtualHost: true, Profile: "P"},
		"TIER_ENDPOINT=http://t":        {Endpoint: "http://t"},
		keys + "TIER_ENDPOINT=http://t": {Endpoint: "http://t", AccessKey: "K", SecretKey: "hush2"},
	} {
		got := tierLocation(t, backup+own)
		got.URL, got.Names = "", objstore.Names{}
		if got != want {
			t.Errorf("%s:\ngot  %+v\nwant %+v", own, got, want)
		}
	}
}

func TestErrorsOfTheTierStoreNameTheSettingInUse(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "keys")
	testkit.Must(t, os.WriteFile(empty, nil, 0o600))
	const at, keys = "BACKUP_ENDPOINT=http://127.0.0.1 ", "AWS_ACCESS_KEY_ID=k AWS_SECRET_ACCESS_KEY=hush "
	for variables, want := range map[string]string{
		"":                                 "needs --tier-endpoint as",
		"TIER_ENDPOINT=http://k:hush@t":    "needs --tier-endpoint as",
		"BACKUP_ENDPOINT=b":                "needs --backup-endpoint as",
		"AWS_ENDPOINT_URL=b":               "needs AWS_ENDPOINT_URL as",
		"TIER_REGION=R BACKUP_REGION=r":    `--tier-region "R"`,
		"BACKUP_REGION=R":                  `--backup-region "R"`,
		"AWS_REGION=R":                     `AWS_REGION "R"`,
		at + "TIER_VIRTUAL_HOST=true":      "--tier-virtual-host needs",
		at + "BACKUP_VIRTUAL_HOST=true":    "--backup-virtual-host needs",
		keys + "TIER_ENDPOINT=http://t":    "needs AYDER_TIER_ACCESS_KEY_ID and AYDER_TIER_SECRET_ACCESS_KEY, --tier",
		at + keys + "TIER_ACCESS_KEY_ID=K": "needs AYDER_TIER_ACCESS_KEY_ID",
		at + "AWS_ACCESS_KEY_ID=k":         "needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, --backup-cred",

		at + "TIER_CREDENTIALS_FILE=" + empty:               "--tier-profile chooses",
		at + "BACKUP_CREDENTIALS_FILE=" + empty:             "--backup-profile chooses",
		at + "TIER_CREDENTIALS_FILE=f TIER_ACCESS_KEY_ID=K": "neither --tier-instance-role nor AYDER_TIER_ACCESS",
	} {
		_, err := objstore.Open(aof.OS(), tierLocation(t, variables))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v", variables, err)
		}
	}
}
