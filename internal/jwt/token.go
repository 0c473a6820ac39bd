// Package jwt verifies JSON Web Tokens as RFC 8725 advises, and keeps the public keys of their issuers. What the bearer
// of one may do is decided in package auth.
//
// Only asymmetric signatures are accepted, and each key is used with one algorithm. A token never says where its key is
// to be found: jku, jwk, x5u and x5c are not used.
package jwt

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/go-jose/go-jose/v4"
	josejwt "github.com/go-jose/go-jose/v4/jwt"
)

const (
	// BytesMax is the size of the largest JWT.
	BytesMax = 16 << 10

	// subjectBytesMax is OpenID Connect's limit.
	subjectBytesMax = 255

	// leeway is how far the issuer's clock may be ahead. Expiry has none, so that it means what it says.
	leeway = time.Minute
)

// Why a JWT is refused. Every error of this package about a token is one of these, or wraps one.
var (
	ErrTooLarge    = fmt.Errorf("the JWT is larger than %d bytes", BytesMax)
	ErrMalformed   = errors.New("the JWT is malformed")
	ErrUnsigned    = errors.New("the JWT is not signed")
	ErrAlgorithm   = errors.New("the JWT's algorithm is not accepted")
	ErrType        = errors.New("the JWT is not meant for logging in")
	ErrUnknownKey  = errors.New("the JWT's key is unknown")
	ErrSignature   = errors.New("the JWT's signature is wrong")
	ErrExpired     = errors.New("the JWT has expired")
	ErrEarly       = errors.New("the JWT is not valid yet")
	ErrNoExpiry    = errors.New("the JWT has no expiry")
	ErrSubject     = errors.New("the JWT's subject cannot be used")
	ErrUnavailable = errors.New("the JWT's key is unknown, and its issuer's keys cannot be fetched")
)

var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512,
	jose.EdDSA,
}

// loginTypes leave out what an issuer signs for other purposes, such as logout+jwt.
var loginTypes = []string{"", "jwt", "jose", "at+jwt"}

// Resembles reports whether text has the form of a JWT. The base64 of every JSON object begins with an e.
func Resembles(text []byte) bool {
	return len(text) > 0 && text[0] == 'e' && bytes.Count(text, []byte(".")) >= 2
}

// Token is a JWT that has not been verified. Its issuer and audience only say whose keys to try.
type Token struct {
	Issuer   string
	Audience []string

	signed *josejwt.JSONWebToken
	header jose.Header
}

// Parse reads a JWT in its compact form.
func Parse(text []byte) (*Token, error) {
	if len(text) > BytesMax {
		return nil, ErrTooLarge
	}
	signed, err := josejwt.ParseSigned(string(text), algorithms)
	if e, is := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); is {
		if strings.EqualFold(string(e.Got), "none") {
			return nil, ErrUnsigned
		}
		return nil, fmt.Errorf("%w: it is %.20q, and not one of RSA, ECDSA or EdDSA", ErrAlgorithm, e.Got)
	}
	var claims josejwt.Claims
	if err != nil || signed.UnsafeClaimsWithoutVerification(&claims) != nil { // the errors may quote the token
		return nil, ErrMalformed
	}
	header := signed.Headers[0]
	kind, _ := header.ExtraHeaders[jose.HeaderType].(string)
	if !slices.Contains(loginTypes, strings.TrimPrefix(strings.ToLower(kind), "application/")) {
		return nil, fmt.Errorf("%w: its type is %.40q", ErrType, kind)
	}
	return &Token{Issuer: claims.Issuer, Audience: claims.Audience, signed: signed, header: header}, nil
}

// Text is Claims.Text, unverified.
func (t *Token) Text(name string) string {
	var c Claims
	if t.signed.UnsafeClaimsWithoutVerification(&c.all) != nil {
		return ""
	}
	return c.Text(name)
}

// Claims are what a verified JWT says. They never change.
type Claims struct {
	Issuer   string
	Audience []string
	Expires  time.Time

	all    map[string]any
	signer string // the thumbprint of its key
}

// verify returns the claims, if k has signed them and they hold at a time.
func (t *Token) verify(k *key, now time.Time) (*Claims, error) {
	var known josejwt.Claims
	c := &Claims{signer: k.thumbprint}
	if t.signed.Claims(k.public, &known, &c.all) != nil {
		return nil, ErrSignature
	}
	c.Issuer, c.Audience = known.Issuer, known.Audience
	c.Expires = known.Expiry.Time()
	switch {
	case known.Expiry == nil:
		return nil, ErrNoExpiry
	case !now.Before(c.Expires):
		return nil, fmt.Errorf("%w: it was valid until %s", ErrExpired, c.Expires.UTC().Format(time.RFC3339))
	case known.NotBefore.Time().After(now.Add(leeway)) || known.IssuedAt.Time().After(now.Add(leeway)):
		return nil, fmt.Errorf("%w: compare the clocks of the issuer and the server", ErrEarly)
	}
	return c, nil
}

// Subject returns the claim that says who the bearer is, and its value. That is sub, or fallback if there is no sub.
func (c *Claims) Subject(fallback string) (claim, value string, err error) {
	claim = "sub"
	if c.all[claim] == nil && fallback != "" {
		claim = fallback
	}
	if value = c.Text(claim); value == "" || len(value) > subjectBytesMax || strings.ContainsFunc(value, isNoText) {
		return "", "", fmt.Errorf("%w: %s must be 1 to %d bytes of text", ErrSubject, claim, subjectBytesMax)
	}
	return claim, value, nil
}

// Text returns a claim, or "" unless it is a string.
func (c *Claims) Text(name string) string {
	text, _ := lookUp(c.all, name).(string)
	return text
}

// isNoText includes the character that JSON's decoder puts for all invalid ones, which would make two subjects equal.
func isNoText(r rune) bool { return unicode.IsControl(r) || r == utf8.RuneError }

// Has reports whether a claim has a value that matches, or is a list with one. Dots in name lead into objects. OAuth's
// scopes are a list of words.
func (c *Claims) Has(name string, matches func(string) bool) bool {
	value := lookUp(c.all, name)
	if text, is := value.(string); is && (name == "scope" || name == "scp") {
		return slices.ContainsFunc(strings.Fields(text), matches)
	}
	return valueMatches(value, matches)
}

// lookUp tries each dot of a name, because some belong to the names themselves, as in kubernetes.io.namespace.
func lookUp(object map[string]any, name string) any {
	if value, has := object[name]; has {
		return value
	}
	for i := range len(name) {
		if name[i] != '.' {
			continue
		}
		if inner, is := object[name[:i]].(map[string]any); is {
			return lookUp(inner, name[i+1:])
		}
	}
	return nil
}

func valueMatches(value any, matches func(string) bool) bool {
	const exactBelow = 1 << 53 // a larger number may have been rounded to another
	switch v := value.(type) {
	case string:
		return matches(v)
	case bool:
		return matches(strconv.FormatBool(v))
	case float64:
		return math.Abs(v) < exactBelow && matches(strconv.FormatFloat(v, 'f', -1, 64))
	case []any:
		return slices.ContainsFunc(v, func(item any) bool { return valueMatches(item, matches) })
	}
	return false
}
