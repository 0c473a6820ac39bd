package auth

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"ayder/internal/jwt"
	"ayder/internal/textfile"
)

// issuer is a line that says whose JWTs are accepted.
type issuer struct {
	name, url, audience string
	keysFile, remote    string
	keys                *jwt.Keys // shared by the lines for which isSame holds

	audFallback, subFallback string // the claims that count for a JWT without aud, or without sub
}

// isSame reports whether two lines are for one issuer. The URL is not enough: all clusters of Kubernetes may have the
// same one.
func (i *issuer) isSame(o *issuer) bool {
	return i.url == o.url && i.keysFile == o.keysFile && i.remote == o.remote
}

// HasIssuers reports whether JWTs are accepted.
func (t *Tokens) HasIssuers() bool { return t != nil && len(t.issuers) > 0 }

// KeyFiles lists the files that were read with the tokens.
func (t *Tokens) KeyFiles() (paths []string) {
	for _, i := range t.issuers {
		if i.keysFile != "" {
			paths = append(paths, i.keysFile)
		}
	}
	return paths
}

var errIssuerForm = errors.New("want issuer NAME URL audience=AUDIENCE, and then keys-file=PATH or remote=NAME if " +
	"its keys are not to be discovered; aud-fallback=CLAIM and sub-fallback=CLAIM may follow")

func (t *Tokens) addIssuer(files textfile.Files, words []string) (err error) {
	if len(words) < 3 {
		return errIssuerForm
	}
	i := &issuer{url: unquoted(words[1])}
	if i.name, err = parseLabel(words[0]); err != nil {
		return errIssuerForm
	}
	options := map[string]*string{
		"audience": &i.audience, "keys-file": &i.keysFile, "remote": &i.remote,
		"aud-fallback": &i.audFallback, "sub-fallback": &i.subFallback,
	}
	for _, word := range words[2:] {
		name, value, _ := strings.Cut(word, "=")
		if to := options[name]; to == nil || *to != "" || unquoted(value) == "" {
			return errIssuerForm
		}
		*options[name] = unquoted(value)
	}
	repeats := func(o *issuer) bool { return o.name == i.name || (o.url == i.url && o.audience == i.audience) }
	switch same := slices.IndexFunc(t.issuers, i.isSame); {
	case i.audience == "" || i.url == "" || (i.keysFile != "" && i.remote != ""):
		return errIssuerForm
	case slices.ContainsFunc(t.issuers, repeats):
		return fmt.Errorf("the issuer %s has the name of an earlier one, or its URL and audience", i.name)
	case len(t.issuers) == issuersMax:
		return fmt.Errorf("more than %d issuers", issuersMax)
	case same >= 0:
		i.keys = t.issuers[same].keys
	case i.keysFile != "":
		i.keys, err = jwt.ReadKeys(files, i.keysFile)
	case i.remote == "":
		i.keys, err = jwt.NewKeys(jwt.Source{Issuer: i.url}), jwt.CheckDiscoverable(i.url)
	default:
		i.keys = jwt.NewKeys(jwt.Source{Issuer: i.url, Remote: i.remote})
	}
	t.issuers = append(t.issuers, i)
	return err
}

// accepts reports whether a JWT is for the line's audience. claim returns the text of one of its claims.
func (i *issuer) accepts(audience []string, claim func(string) string) bool {
	if len(audience) == 0 && i.audFallback != "" {
		return claim(i.audFallback) == i.audience
	}
	return slices.Contains(audience, i.audience)
}

// issuerOf finds the first line for a JWT.
func (t *Tokens) issuerOf(url string, audience []string, claim func(string) string) (*issuer, error) {
	known := false
	for _, i := range t.issuers {
		if i.url == url && i.accepts(audience, claim) {
			return i, nil
		}
		known = known || i.url == url
	}
	switch {
	case !known:
		return nil, fmt.Errorf("%w: it is %.200q", errIssuer, url)
	case len(audience) == 0:
		return nil, fmt.Errorf("%w: it has no aud, and no aud-fallback= of its issuer matches", errAudience)
	}
	return nil, fmt.Errorf("%w: it names %.100q", errAudience, audience[:min(len(audience), 3)])
}
