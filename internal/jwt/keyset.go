package jwt

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"ayder/internal/pemfile"
	"ayder/internal/remote"
	"ayder/internal/textfile"
)

const (
	// keysMax bounds the signatures that are checked for a token which names no key.
	keysMax = 64

	rsaBitsMin = 2048
	rsaBitsMax = 8192
)

// key is a public key, and the one algorithm that it is used with.
type key struct {
	id         string // empty: it is tried for every token
	algorithm  string
	public     any
	thumbprint string
}

// keySet never changes.
type keySet []*key

// newKey checks that a key is fit for signatures. Most RSA keys name no algorithm, and are meant for RS256.
func newKey(from jose.JSONWebKey) (*key, error) {
	k := &key{id: from.KeyID, public: from.Key}
	switch public := from.Key.(type) {
	case *rsa.PublicKey:
		if bits := public.N.BitLen(); bits < rsaBitsMin || bits > rsaBitsMax {
			return nil, fmt.Errorf("an RSA key has %d bits, and needs %d to %d", bits, rsaBitsMin, rsaBitsMax)
		}
		k.algorithm = cmp.Or(from.Algorithm, "RS256")
	case *ecdsa.PublicKey:
		k.algorithm = map[int]string{256: "ES256", 384: "ES384", 521: "ES512"}[public.Params().BitSize]
	case ed25519.PublicKey:
		k.algorithm = "EdDSA"
	default:
		return nil, errors.New("a key is not a public key for RSA, ECDSA or EdDSA")
	}
	thumbprint, err := from.Thumbprint(crypto.SHA256)
	if err != nil || !slices.Contains(algorithms, jose.SignatureAlgorithm(k.algorithm)) {
		return nil, fmt.Errorf("a key is for the algorithm %.20q, which is not accepted", k.algorithm)
	}
	k.thumbprint = string(thumbprint)
	return k, nil
}

// parseJSON reads a JWK set, or one JWK. It returns the keys that can be used, and what is wrong with the first that
// cannot. Those for encryption are neither.
func parseJSON(text []byte) (set keySet, unusable error) {
	var file struct {
		Keys []json.RawMessage `json:"keys"`
		Type string            `json:"kty"`
	}
	if json.Unmarshal(text, &file) != nil {
		return nil, errors.New(`it is not a key set in JSON, like {"keys":[…]}`)
	}
	if file.Type != "" {
		file.Keys = append(file.Keys, text)
	}
	for _, raw := range file.Keys {
		if from, err := parseJWK(raw); err != nil {
			unusable = cmp.Or(unusable, fmt.Errorf("a key cannot be read: %w", err))
		} else if from.Use == "" || from.Use == "sig" || from.Use == "jwt-svid" { // The last is SPIFFE's.
			k, err := newKey(from)
			unusable = cmp.Or(unusable, err)
			if err == nil {
				set = append(set, k)
			}
		}
	}
	return set, unusable
}

// parseJWK forgives what some issuers get wrong: padding in base64, and certificates, which are not used.
func parseJWK(text []byte) (k jose.JSONWebKey, err error) {
	var members map[string]any
	if err := json.Unmarshal(text, &members); err != nil {
		return k, err
	}
	maps.DeleteFunc(members, func(name string, _ any) bool { return strings.HasPrefix(name, "x5") })
	for _, name := range []string{"n", "e", "x", "y"} {
		if number, is := members[name].(string); is {
			members[name] = strings.TrimRight(number, "=")
		}
	}
	if text, err = json.Marshal(members); err == nil {
		err = k.UnmarshalJSON(text)
	}
	return k, err
}

// parsePEM reads public keys and certificates.
func parsePEM(text []byte) (set keySet, err error) {
	if pemfile.Damaged(text) > 0 {
		return nil, errors.New("a key is cut off or malformed")
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		public, err := publicKeyOf(block)
		if err != nil {
			return nil, err
		}
		k, err := newKey(jose.JSONWebKey{Key: public})
		if err != nil {
			return nil, err
		}
		set = append(set, k)
	}
	return set, nil
}

func publicKeyOf(block *pem.Block) (any, error) {
	switch block.Type {
	case "PUBLIC KEY":
		return x509.ParsePKIXPublicKey(block.Bytes)
	case "RSA PUBLIC KEY":
		return x509.ParsePKCS1PublicKey(block.Bytes)
	case "CERTIFICATE":
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		return certificate.PublicKey, nil
	}
	return nil, fmt.Errorf("it has a block %.40q, and may have only public keys and certificates", block.Type)
}

// readFile reads keys in either form. Unlike an issuer's own set, it may have no key that would be ignored.
func readFile(files textfile.Files, path string) (set keySet, err error) {
	text, err := remote.ReadText(files, path)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(strings.TrimSpace(text), "{") {
		set, err = parseJSON([]byte(text))
	} else {
		var blocks []byte
		if blocks, err = pemfile.Read(files, path); err == nil {
			set, err = parsePEM(blocks)
		}
	}
	if err = cmp.Or(err, set.check()); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return set, nil
}

func (s keySet) check() error {
	switch {
	case len(s) == 0:
		return errors.New("it has no public key for signatures, in PEM or as a JWK set")
	case len(s) > keysMax:
		return fmt.Errorf("it has more than %d keys", keysMax)
	}
	return nil
}

func (s keySet) has(thumbprint string) bool {
	return slices.ContainsFunc(s, func(k *key) bool { return k.thumbprint == thumbprint })
}

// hasKeyOf reports whether t names one of the keys.
func (s keySet) hasKeyOf(t *Token) bool {
	return slices.ContainsFunc(s, func(k *key) bool { return k.id != "" && k.id == t.header.KeyID })
}

// verify tries the keys that may have signed t.
func (s keySet) verify(t *Token, now time.Time) (*Claims, error) {
	id, algorithm := t.header.KeyID, t.header.Algorithm
	refusal := fmt.Errorf("%w: no key has the id %.80q", ErrUnknownKey, id)
	for _, k := range s {
		switch {
		case id != "" && k.id != "" && k.id != id:
		case k.algorithm == algorithm:
			if claims, err := t.verify(k, now); err != ErrSignature {
				return claims, err
			}
			refusal = ErrSignature
		case refusal != ErrSignature:
			refusal = fmt.Errorf("%w: it is %s, but the key is for %s", ErrAlgorithm, algorithm, k.algorithm)
		}
	}
	return nil, refusal
}
