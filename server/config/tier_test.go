package config

import (
	"strings"
	"testing"
)

func TestTierSettingsThatAreRefused(t *testing.T) {
	for settings, want := range map[string]string{
		"--tier-to=s3://b/p/ --backup-to=s3://b/p": "within backup-to",
		"--tier-to=b/t --backup-to=./b":            "within backup-to",
		"--tier-to=s3://key:hush@b/p":              "no credentials",
		"--tier-to=s3://key:hush/hush@b/p":         "no credentials",
	} {
		_, err := resolve(strings.Fields(settings))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v", settings, err)
		}
	}
}
