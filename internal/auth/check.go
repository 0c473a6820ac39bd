package auth

import (
	"bytes"
	"encoding/base64"

	"ayder/internal/jwt"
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
	scheme, credentials := splitField(authorizationHeader)
	if len(scheme) == 0 {
		return nil, errMissing
	}
	var scope *Scope
	switch {
	case isScheme(scheme, "bearer"):
		scope = t.find(credentials)
	case isScheme(scheme, "basic"):
		scope = t.findBasic(credentials)
	}
	if scope == nil && bytes.Contains(credentials, []byte("@")) {
		return nil, errWholeLine
	} else if scope == nil {
		return nil, errUnknown
	}
	return scope, nil
}

func splitField(field []byte) (scheme, credentials []byte) {
	scheme, credentials, _ = bytes.Cut(bytes.Trim(field, " \t"), []byte(" "))
	return scheme, bytes.TrimLeft(credentials, " ")
}

// JWTIn returns the token of an Authorization field if IsJWT holds for it, and otherwise nil. With Bearer it is a part
// of the field.
func (t *Tokens) JWTIn(authorizationHeader []byte) []byte {
	scheme, token := splitField(authorizationHeader)
	if isScheme(scheme, "basic") {
		if t.findBasic(token) != nil { // it does not allocate
			return nil
		}
		both, err := base64.StdEncoding.AppendDecode(nil, token)
		if err != nil {
			return nil
		}
		_, token, _ = bytes.Cut(both, []byte(":"))
	} else if !isScheme(scheme, "bearer") {
		return nil
	}
	if token = Unquote(token); !t.IsJWT(token) {
		return nil
	}
	return token
}

// IsJWT reports whether a token is none of the set's secrets, and is to be verified as a JWT.
func (t *Tokens) IsJWT(token []byte) bool {
	return t.HasIssuers() && jwt.Resembles(token) && t.find(token) == nil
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
