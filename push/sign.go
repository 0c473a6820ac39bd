package push

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"ayder/internal/remote"
	"ayder/internal/textfile"
)

const (
	keyBytesMin = 32
	saltsMax    = 5              // of an endpoint, so that a repeated rotation does not end the secret in use
	overlap     = 24 * time.Hour // for which a replaced secret still signs
)

var (
	errNoKey    = errors.New("push needs --signing-key-file, which this node lacks")
	errOtherKey = errors.New("this node's --signing-key-file is not the one that the secret was made with: " +
		"put that key back, or get a new secret with rotate_secret")
)

// key is what all secrets are derived from. It is never written to the log.
type key []byte

// readKey ignores white space, so that a copy whose lines end differently is the same key.
func readKey(files textfile.Files, path string) (key, error) {
	text, err := remote.ReadText(files, path)
	if err != nil {
		return nil, fmt.Errorf("signing-key-file: %w", err)
	}
	if text = strings.Join(strings.Fields(text), ""); len(text) < keyBytesMin || !utf8.ValidString(text) {
		return nil, fmt.Errorf("signing-key-file: %s must hold at least %d random characters of text, such as base64",
			path, keyBytesMin)
	}
	return key(text), nil
}

func (k key) mac(text string, more []byte) []byte {
	h := hmac.New(sha256.New, k)
	h.Write([]byte(text))
	h.Write(more)
	return h.Sum(nil)
}

func (k key) fingerprint() string { return hex.EncodeToString(k.mac("fingerprint", nil)[:8]) }

// signing is what a definition knows of its secrets.
type signing struct {
	Fingerprint string `json:"fingerprint"` // of the key
	Salts       []salt `json:"salts"`       // newest first
}

type salt struct {
	Text    string `json:"text"`
	UntilMs int64  `json:"until_ms,omitempty"` // 0: it has not been replaced
}

func (s *signing) rotate(k key, now time.Time) {
	if s.Fingerprint == k.fingerprint() {
		s.Salts[0].UntilMs = now.Add(overlap).UnixMilli()
	} else {
		*s = signing{Fingerprint: k.fingerprint()}
	}
	s.Salts = slices.Insert(s.Salts[:min(len(s.Salts), saltsMax-1)], 0, salt{Text: rand.Text()})
}

// secrets returns those that sign now, newest first.
func (s *Service) secrets(of *signing) (secrets []key, _ error) {
	k := s.key.Load()
	switch {
	case k == nil:
		return nil, errNoKey
	case k.fingerprint() != of.Fingerprint:
		return nil, errOtherKey
	}
	for _, salt := range of.Salts {
		if salt.UntilMs == 0 || s.options.Clock.Now().UnixMilli() < salt.UntilMs {
			secrets = append(secrets, k.mac("secret "+salt.Text, nil))
		}
	}
	return secrets, nil
}

func signature(secrets []key, id, timestamp string, body []byte) string {
	var b []byte
	for _, secret := range secrets {
		b = base64.StdEncoding.AppendEncode(append(b, " v1,"...), secret.mac(id+"."+timestamp+".", body))
	}
	return string(b[1:])
}
