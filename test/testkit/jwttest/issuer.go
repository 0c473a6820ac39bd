// Package jwttest is an issuer of JWTs for tests. It signs with ECDSA, whose keys are quickly made.
package jwttest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"ayder/test/testkit"
)

// Audience is that of its JWTs.
const Audience = "ayder"

// Claims are those of a JWT. A nil value leaves a claim out.
type Claims = map[string]any

// Issuer signs JWTs, and serves its discovery document and its keys. Any goroutine may use it.
type Issuer struct {
	URL string

	tb      testing.TB
	mu      sync.Mutex
	keys    []jose.JSONWebKey // the last one signs
	made    int
	down    bool
	fetches int
}

// New returns an issuer with one key, which serves nothing.
func New(tb testing.TB, url string) *Issuer {
	i := &Issuer{URL: url, tb: tb}
	i.Rotate()
	return i
}

// Start returns an issuer that serves on loopback until the test ends.
func Start(tb testing.TB) *Issuer {
	i := New(tb, "")
	s := httptest.NewUnstartedServer(i)
	i.URL = "http://" + s.Listener.Addr().String()
	s.Start()
	tb.Cleanup(s.Close)
	return i
}

// Line is its line in a file of tokens, under a name. With inFile its present keys are in a file, and else discovered.
func (i *Issuer) Line(name string, inFile bool) string {
	line := "issuer " + name + " " + i.URL + " audience=" + Audience
	if inFile {
		path := filepath.Join(i.tb.TempDir(), "keys.json")
		testkit.Must(i.tb, os.WriteFile(path, i.KeySet(), 0o600))
		line += " keys-file=" + path
	}
	return line + "\n"
}

// Rotate makes a new key, and withdraws all but the one before it.
func (i *Issuer) Rotate() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testkit.Must(i.tb, err)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.made++
	i.keys = append(i.keys[max(len(i.keys)-1, 0):], jose.JSONWebKey{Key: key, KeyID: "key-" + strconv.Itoa(i.made)})
}

// SetDown has it answer 503, or serve again.
func (i *Issuer) SetDown(down bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.down = down
}

// Fetches is how often it has served its keys.
func (i *Issuer) Fetches() int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.fetches
}

// KeySet returns its public keys as JSON.
func (i *Issuer) KeySet() []byte {
	i.mu.Lock()
	defer i.mu.Unlock()
	var set jose.JSONWebKeySet
	for _, k := range i.keys {
		set.Keys = append(set.Keys, k.Public())
	}
	text, err := json.Marshal(set)
	testkit.Must(i.tb, err)
	return text
}

// ServeHTTP serves the keys at every path but that of discovery.
func (i *Issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	keys := i.KeySet()
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case i.down:
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == "/.well-known/openid-configuration":
		_ = json.NewEncoder(w).Encode(map[string]string{"issuer": i.URL, "jwks_uri": i.URL + "/keys"})
	default:
		i.fetches++
		_, _ = w.Write(keys)
	}
}

// Sign returns a JWT for a subject that lasts a day, unless other claims say otherwise.
func (i *Issuer) Sign(subject string, other Claims) string {
	i.mu.Lock()
	key := i.keys[len(i.keys)-1]
	i.mu.Unlock()
	return i.SignWith(jose.SigningKey{Algorithm: jose.ES256, Key: key}, "JWT", subject, other)
}

// SignWith is Sign with any key, and any type in the header.
func (i *Issuer) SignWith(key jose.SigningKey, kind, subject string, other Claims) string {
	claims := Claims{"iss": i.URL, "aud": Audience, "sub": subject, "exp": time.Now().Add(24 * time.Hour).Unix()}
	maps.Copy(claims, other)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	payload, err := json.Marshal(claims)
	testkit.Must(i.tb, err)
	signer, err := jose.NewSigner(key, new(jose.SignerOptions).WithType(jose.ContentType(kind)))
	testkit.Must(i.tb, err)
	signed, err := signer.Sign(payload)
	testkit.Must(i.tb, err)
	text, err := signed.CompactSerialize()
	testkit.Must(i.tb, err)
	return text
}
