package config

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"ayder/backup/objstore"
	"ayder/internal/units"
)

// These are the warnings about values that are valid, but that a plausible slip would have produced. Each goes away if
// the value is written so that it can mean only one thing.

var fewMinutes = regexp.MustCompile(`^([1-9]|1[0-2]|18|24)m$`)

// warnOfValue looks at the text of a setting; source is its flag or variable.
func (c *Config) warnOfValue(s *setting, source, text string) {
	switch s.to.(type) {
	case durationValue, compressValue:
		c.warnOfTime(s, source, text)
	case textValue:
		if found := strings.TrimSpace(shellSyntax.FindString(text)); found != "" {
			c.note("%s is taken as it stands: only a shell understands the %s in it", source, found)
		}
	}
}

func (c *Config) warnOfTime(s *setting, source, text string) {
	usual, ok := units.ParseDurationOrMs(s.initial)
	if !ok {
		usual = compressAfterAuto
	}
	least := usual / secondsRatio
	if strings.HasSuffix(source, "_MS") || strings.HasSuffix(source, "-ms") {
		least = usual / secondsRatioNamed
	}
	if ms, bare := units.ParseRounded(text); bare && ms > 0 && ms < least.Milliseconds() {
		c.note("%s=%s is in milliseconds, which makes %v; add the unit that is meant, as in %[2]ss or %[2]sms",
			source, text, time.Duration(ms)*millisecond)
	}
	if usual >= 30*24*hour && fewMinutes.MatchString(text) {
		c.note("%s=%s is in minutes; write months in days, as in 90d, or minutes in seconds", source, text)
	}
}

// warnOfBackupLocation notices a backup that would be lost with what it backs up.
func (c *Config) warnOfBackupLocation() {
	if c.Backup.To != "" && isWithin(c.Backup.To, c.DataDir) {
		c.note("backup-to is within data-dir, and would be lost with it; choose a directory on another disk")
	}
}

// idleWarnings names the settings that were given, but do nothing without another.
func (c *Config) idleWarnings() (warnings []string) {
	needs := func(has bool, other string, flags ...string) {
		flags = slices.DeleteFunc(flags, func(flag string) bool { return !c.isSet(flag) })
		if !has && len(flags) > 0 {
			warnings = append(warnings, "without "+other+", these settings have no effect: "+strings.Join(flags, ", "))
		}
	}
	withBucket := func(owner string, a *Access) {
		needs(a.CredentialsFile != "", owner+"-credentials-file", owner+"-profile")
		needs(a.InstanceRole, owner+"-instance-role", owner+"-web-identity-token-file", owner+"-sts-endpoint")
	}
	b, t := &c.Backup, &c.Tier
	bucket := b.flags("backup")
	own := []string{"backup-every", "backup-keep", "backup-reread", "backup-key-file"}
	switch {
	case objstore.IsBucket(b.To) || (objstore.IsBucket(t.To) && t.Own.Endpoint == ""):
		withBucket("backup", &b.Access)
	case t.To != "" && t.Own.Endpoint == "":
		needs(false, "s3:// in backup-to or tier-to", bucket...)
	case b.To != "":
		needs(false, "s3:// in backup-to", bucket...)
	default:
		own = append(bucket, own...)
	}
	needs(b.To != "", "backup-to", own...)
	needs(t.To != "", "tier-to", "tier-keep-deleted", "tier-reread")
	if objstore.IsBucket(t.To) {
		withBucket("tier", &t.Own)
	} else {
		needs(false, "s3:// in tier-to", t.Own.flags("tier")...)
	}
	needs(!c.PushPublic || c.SigningKeyFile != "", "signing-key-file", "push-public")
	kafka := c.Kafka.Listen != "" || c.KafkaTLS.Listen != "" || c.KafkaInternal.Listen != ""
	needs(kafka, "kafka-listen", "kafka-rack", "kafka-join-delay")
	return warnings
}

// flags are those that mean nothing without a bucket.
func (a *Access) flags(owner string) (flags []string) {
	for _, s := range a.settings(owner, accessDefaults{}) {
		if _, isBool := s.to.(boolValue); s.flag != "" && !isBool {
			flags = append(flags, s.flag)
		}
	}
	if a.InstanceRole { // a switch that is given as off says what happens
		flags = append(flags, owner+"-instance-role")
	}
	return flags
}
