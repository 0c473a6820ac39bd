package auth

import (
	"bytes"
	"encoding/base64"
)

// Check looks up the value of an Authorization field, "Bearer T" or "Basic base64(anyone:T)". It
// returns errMissing for an empty value and errUnknown for everything that is not one of the set's
// tokens. The scope belongs to the set and never changes; authorizationHeader is not kept. It does
// not block or allocate and may be called by any goroutine.
//
// It runs for every request whose Authorization field differs from the previous one on the connection, so it avoids
// allocation: the token is hashed in place, and Basic is decoded into a stack buffer. Bearer is RFC 6750 (the token's
// alphabet is not enforced, since an invalid token is simply unknown). Basic is RFC 7617, for log shippers that support
// nothing else.
func (t *Tokens) Check(authorizationHeader []byte) (*Scope, error) {
	value := bytes.Trim(authorizationHeader, " \t")
	if len(value) == 0 {
		return nil, errMissing
	}
	scheme, credentials, _ := bytes.Cut(value, []byte(" "))
	credentials = bytes.TrimLeft(credentials, " ")
	var scope *Scope
	switch {
	case isScheme(scheme, "bearer"):
		scope = t.find(credentials)
	case isScheme(scheme, "basic"):
		scope = t.findBasic(credentials)
	}
	if scope == nil {
		return nil, errUnknown
	}
	return scope, nil
}

// Find looks up a token that comes without a scheme; nil if it is not one of the set's.
func (t *Tokens) Find(secret []byte) *Scope { return t.find(secret) }

// findBasic decodes base64(user ":" token) and looks the token up, whoever the user is.
func (t *Tokens) findBasic(encoded []byte) *Scope {
	var buf [basicBytesMax]byte
	if base64.StdEncoding.DecodedLen(len(encoded)) > len(buf) {
		return nil
	}
	n, err := base64.StdEncoding.Decode(buf[:], encoded)
	if err != nil {
		return nil
	}
	_, secret, ok := bytes.Cut(buf[:n], []byte(":"))
	if !ok {
		return nil
	}
	return t.find(secret)
}

// isScheme compares without regard to case (RFC 9110, section 11.1); want is in lower case.
func isScheme(scheme []byte, want string) bool {
	if len(scheme) != len(want) {
		return false
	}
	for i := range scheme {
		if scheme[i]|0x20 != want[i] {
			return false
		}
	}
	return true
}
