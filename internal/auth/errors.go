package auth

import (
	"errors"
	"fmt"

	"ayder/internal/jwt"
)

var (
	// errMissing: the request carries no Authorization field, or an empty one. 401.
	errMissing = errors.New("authorization is missing")

	// errUnknown: the field names no token of ours, or a scheme other than Bearer and Basic. 401.
	errUnknown = errors.New("token is unknown")

	// errWholeLine is errUnknown for what may be a line of the file of tokens.
	errWholeLine = fmt.Errorf("%w; of a line like SECRET@GRANTS, send only the secret", errUnknown)

	// ErrExpired is the refusal of a scope whose time is over.
	ErrExpired = errors.New("the token has expired")
)

// Why a JWT is refused, besides the errors of package jwt.
var (
	errIssuer   = errors.New("the JWT's issuer is unknown")
	errAudience = errors.New("the JWT is for another audience")
	errNoRule   = errors.New("no rule matches the JWT")
	errBusy     = errors.New("too many JWTs are waiting to be verified")
)

// IsTemporary reports whether a JWT was not verified for a reason that may pass, so that it need not be a bad one.
func IsTemporary(err error) bool { return err == errBusy || errors.Is(err, jwt.ErrUnavailable) }
