package config

import (
	"cmp"
	"errors"
	"strings"

	"github.com/spf13/pflag"

	"ayder/backup/objstore"
)

// Access is how to reach a bucket. The backup has one, and so has tiering.
type Access struct {
	Endpoint, Region string
	VirtualHost      bool
	Credentials

	endpointVariable, regionVariable string // those of other S3 clients, if the values are from there
}

// Credentials are used as a whole, and never completed from others.
type Credentials struct {
	AccessKey, SecretKey, SessionToken Secret
	CredentialsFile, Profile           string
	InstanceRole                       bool
	WebIdentityFile, STSEndpoint       string
}

// accessDefaults end the help of the settings whose defaults differ between the backup and tiering.
type accessDefaults struct {
	endpoint, region, file, accessKey, secretKey, sessionToken, profile string
}

// settings declares --OWNER-endpoint, AYDER_OWNER_ACCESS_KEY_ID and so on.
func (a *Access) settings(owner string, d accessDefaults) []setting {
	row := func(name, initial string, to value, help, byDefault string) setting {
		flag := owner + "-" + name
		s := setting{flag, "AYDER_" + asVariable(flag), initial, to, strings.TrimSuffix(help+"; "+byDefault, "; ")}
		if _, isSecret := to.(secretValue); isSecret {
			s.flag = ""
		}
		return s
	}
	return []setting{
		row("endpoint", "", text(&a.Endpoint), "URL of the S3 server", d.endpoint),
		row("region", "", text(&a.Region), "region of the bucket", d.region),
		row("virtual-host", "false", boolean(&a.VirtualHost), "ask BUCKET.HOST, not HOST/BUCKET",
			"always so for Amazon, Google and Alibaba"),
		row("credentials-file", "", path(&a.CredentialsFile), "file with the bucket's keys, which may change", d.file),
		row("instance-role", "false", boolean(&a.InstanceRole),
			"get the bucket's credentials from the platform's metadata service", ""),
		row("access-key-id", "", secret(&a.AccessKey), "access key for the bucket", d.accessKey),
		row("secret-access-key", "", secret(&a.SecretKey), "its secret", d.secretKey),
		row("session-token", "", secret(&a.SessionToken), "its session token, if it is temporary", d.sessionToken),
		row("profile", "", text(&a.Profile), "section of --"+owner+"-credentials-file", d.profile),
		row("web-identity-token-file", "", path(&a.WebIdentityFile),
			"token for --"+owner+"-instance-role, unless AWS_WEB_IDENTITY_TOKEN_FILE names one", ""),
		row("sts-endpoint", "", text(&a.STSEndpoint), "URL that takes that token",
			"default AWS_ENDPOINT_URL_STS, or the bucket's provider"),
	}
}

// takePlatformVariables reads what a platform sets for a role.
func (c *Credentials) takePlatformVariables(env func(string) string) {
	read := func(name string) string { return Clean(lookup(env, name)) }
	c.STSEndpoint = cmp.Or(c.STSEndpoint, read("AWS_ENDPOINT_URL_STS"))
	c.WebIdentityFile = cmp.Or(read("AWS_WEB_IDENTITY_TOKEN_FILE"), c.WebIdentityFile) // the library prefers it, too
}

func (c *Credentials) hasCredentials() bool {
	return c.AccessKey != "" || c.SecretKey != "" || c.CredentialsFile != "" || c.InstanceRole
}

func (a *Access) location(owner, url string) objstore.Location {
	flag := "--" + owner
	return objstore.Location{
		URL: url, Endpoint: a.Endpoint, Region: a.Region, VirtualHost: a.VirtualHost,
		CredentialsFile: a.CredentialsFile, Profile: a.Profile,
		InstanceRole: a.InstanceRole, WebIdentityFile: a.WebIdentityFile, STSEndpoint: a.STSEndpoint,
		AccessKey: string(a.AccessKey), SecretKey: string(a.SecretKey), SessionToken: string(a.SessionToken),
		Names: objstore.Names{
			Endpoint: cmp.Or(a.endpointVariable, flag+"-endpoint"), Region: cmp.Or(a.regionVariable, flag+"-region"),
			VirtualHost: flag + "-virtual-host", Keys: owner,
		},
	}
}

// commandFlags gives a command some of the server's settings. Call the result once the flags are parsed.
func commandFlags(set *pflag.FlagSet, settings []setting) (fill func(env func(string) string) error) {
	for _, s := range settings {
		if _, isBool := s.to.(boolValue); isBool {
			set.Bool(s.flag, false, s.help)
		} else if s.flag != "" {
			set.String(s.flag, "", s.help)
		}
	}
	return func(env func(string) string) (err error) {
		raw := map[string]*rawFlag{}
		set.Visit(func(f *pflag.Flag) { raw[f.Name] = &rawFlag{f.Value.String(), true} })
		for i := range settings {
			_, _, fault := settings[i].fill(raw, env)
			err = errors.Join(err, fault)
		}
		return err
	}
}
