package auth

import "errors"

var (
	// errMissing: the request carries no Authorization field, or an empty one. 401.
	errMissing = errors.New("authorization is missing")

	// errUnknown: the field names no token of ours, or a scheme other than Bearer and Basic. 401.
	errUnknown = errors.New("token is unknown")
)
