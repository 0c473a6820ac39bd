package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
)

// Failures of the network, for errors.Is. When a call's deadline passes, its error matches [context.DeadlineExceeded].
// If an attempt had failed, or a write is in doubt, it also matches the cause: ErrUnreachable, ErrTimeout or the
// server's last refusal.
var (
	// ErrUncertain accompanies the error of a write that the server may have carried out.
	ErrUncertain = errors.New("the request may or may not have taken effect")
	// ErrUnreachable means that the last attempt could not connect.
	ErrUnreachable = errors.New("cannot reach the server")
	// ErrTimeout means that the last attempt ended because the server was silent.
	ErrTimeout = errors.New("no response from the server")
	// ErrNoToken means that the last attempt was not sent, because [Options.TokenFunc] has failed or was too slow.
	ErrNoToken = errors.New("cannot get a token")
)

// ErrOldServer means that the server lacks something which the client relies on. The error also matches the server's
// refusal, if there was one. It stops a producer even with [ProducerOptions.OnFailure].
var ErrOldServer = errors.New("this needs a server of version 0.8.0 or newer")

// explainOldServer is for a request whose parameters and fields are the library's own, so that none is mistyped. more
// are the further codes with which only an old server refuses it.
func explainOldServer(err error, more ...Code) error {
	if hasCode(err, "unknown_parameter", "unknown_field") || hasCode(err, more...) {
		return fmt.Errorf("%w: %w", ErrOldServer, err)
	}
	return err
}

// Code names a refusal. A server lists all codes at /docs/errors, and errors.Is matches any of them:
//
//	errors.Is(err, client.Code("disk_full"))
type Code string

// The refusals that programs most often act on.
const (
	ErrUnauthorized Code = "unauthorized"
	ErrForbidden    Code = "forbidden"
	ErrUnknownTopic Code = "unknown_topic"
	ErrUnknownKey   Code = "unknown_key"
	ErrCASMismatch  Code = "cas_mismatch"
	ErrNotAnInteger Code = "not_an_integer"
	ErrOverflow     Code = "overflow"
	ErrStaleReceipt Code = "stale_receipt"
	ErrFenced       Code = "fenced"
	ErrDiverged     Code = "diverged"
)

// Error returns the code.
func (c Code) Error() string { return string(c) }

// Error is a response that is not a success.
type Error struct {
	Status  int           `json:"-"`
	Code    string        `json:"error"` // empty if the response is not Ayder's, but a proxy's
	Message string        `json:"message"`
	Reason  string        `json:"reason"` // why the server is not ready
	Index   *int          `json:"index"`  // of the operation that [Client.Atomic] was refused for, if it was one
	Resets  []OffsetReset `json:"resets"` // why a position is not valid
	Line    int           `json:"line"`   // of a mistake in SQL, from 1
	Column  int           `json:"column"` // in that line, in characters from 1
	Header  http.Header   `json:"-"`
	Body    []byte        `json:"-"` // the response, for the fields that only some codes have
}

// Error returns the server's message, with status and code.
func (e *Error) Error() string {
	switch {
	case e.Reason != "":
		return "not ready: " + e.Reason
	case e.Code == "":
		return fmt.Sprintf("HTTP %d: %s", e.Status, e.Message)
	}
	return fmt.Sprintf("%s (%d %s)", e.Message, e.Status, e.Code)
}

// Is reports whether target is e's [Code].
func (e *Error) Is(target error) bool { return target == Code(e.Code) }

func readError(resp *http.Response) error {
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, errorBytesMax))
	if err != nil {
		return err
	}
	e := &Error{Status: resp.StatusCode, Header: resp.Header, Body: body}
	if json.Unmarshal(body, e) != nil || e.Code == "" {
		e.Message = string(body[:min(len(body), errorTextMax)])
	}
	return e
}

// netError is an attempt that got no complete response.
type netError struct {
	error
	sent bool // the server may have the request
}

func (e netError) Unwrap() error { return e.error }

// connected reports whether a failed attempt, or the health check before it, had a connection.
func connected(err error) bool {
	e, ok := errors.AsType[netError](err)
	return ok && (e.sent || connected(e.error))
}

func isTooLarge(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Status == http.StatusRequestEntityTooLarge
}

func isUnauthorized(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Status == http.StatusUnauthorized
}
