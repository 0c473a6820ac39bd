package client

import (
	"errors"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"ayder/internal/binarypage"
)

// This file decides when batches and pages go as plain text, because a gateway does not pass their binary or compressed
// form. All libraries have the same rules, and test/clients/format_test.go has the cases:
//
//   - If compressed rows, which only Go sends, are refused or too large, the topic's batches do without them for
//     upgradeEvery.
//   - If another binary attempt is refused, or its page does not decode, it is repeated as text at once.
//   - If its outcome is unknown, the usual retries are text.
//   - If text then succeeds, the client warns once, and stays with text for upgradeEvery. An outage also leaves an
//     outcome unknown, so that has to happen twice in a row.

// plainTextVariable is Options.PlainText for a program that cannot be changed.
const plainTextVariable = "AYDER_PLAIN_TEXT"

func plainTextInEnvironment() bool {
	return !slices.Contains([]string{"", "0", "false"}, os.Getenv(plainTextVariable))
}

// wireFormat is what a client has learned about either its batches or its pages. Concurrent requests may overwrite each
// other's findings, which costs an attempt.
type wireFormat struct {
	suspect  atomic.Bool // text has succeeded where binary had failed, and binary has not succeeded since
	failedAt atomic.Pointer[time.Time]
	warned   atomic.Bool
}

func (f *wireFormat) allowsBinary() bool {
	at := f.failedAt.Load()
	return at == nil || time.Since(*at) >= upgradeEvery
}

// formatTrial is the format of one request across its attempts.
type formatTrial struct {
	binary   bool  // the current attempt is
	retest   bool  // the last binary attempt began while the format was suspect
	cause    error // why that has failed
	refused  bool  // and it was no outage
	cautious bool  // the current attempt is lines only as a precaution
	tooLarge bool  // those lines were, or its compressed rows, so the request goes on in binary
	rowBytes int   // the size of the current attempt, if that has compressed rows
}

// undecodable is the error of a page that has arrived whole.
type undecodable struct{ error }

func (e undecodable) Unwrap() error { return e.error }

func (c *Client) formatOf(q *Request) (_ *wireFormat, what string) {
	if q.batch != nil {
		return &c.root.batchFormat, "batches"
	}
	return &c.root.pageFormat, "pages"
}

// followInFormat is follow in the format that suits this attempt.
func (c *Client) followInFormat(w *watchdog, q *Request, s *server) (*http.Response, error) {
	switch {
	case q.batch != nil:
		return c.followBatch(w, q, s)
	case q.ofFeed && !c.chooseBinary(q, true, false):
		return c.follow(w, q.asText(), s)
	}
	return c.follow(w, q, s)
}

// asText asks for one uncompressed page in JSON.
func (q *Request) asText() *Request {
	text := *q
	text.Query, text.Header = maps.Clone(q.Query), maps.Clone(q.Header)
	text.Query.Del("stream_ms")
	text.Header.Del("Ayder-Compress")
	if strings.HasPrefix(q.Header.Get("Accept"), binarypage.Type) { // A PageReader may have a type of its own.
		text.Header.Set("Accept", "application/json")
	}
	return &text
}

// chooseBinary reports whether the next attempt of q is binary. A risky one could not be repeated as text.
func (c *Client) chooseBinary(q *Request, possible, risky bool) bool {
	t := &q.trial
	format, _ := c.formatOf(q)
	possible = possible && !c.options.PlainText && !t.refused && (q.grownFrom > 0 || format.allowsBinary())
	t.binary = possible && (t.tooLarge || (t.cause == nil && !risky))
	t.cautious = possible && !t.binary && q.batch != nil
	if t.binary {
		t.retest = format.suspect.Load()
	}
	return t.binary
}

// changesFormat is told of a failed attempt, and reports whether q goes again at once, in the other format.
func (c *Client) changesFormat(q *Request, err error) bool {
	t := &q.trial
	binary, cautious := t.binary, t.cautious
	rows := t.rowBytes > 0
	t.binary, t.cautious = false, false // The next attempt may fail before it has a format.
	t.rowBytes = 0
	switch _, uncertain := classify(err); {
	case uncertain && binary:
		t.cause = err
	case uncertain && q.grownFrom > 0: // A gateway may drop its lines for their size, so the formats alternate.
		t.cause = nil
	case uncertain:
	case rows && (q.mayRefuseFormat(err) || isTooLarge(err)): // A batch shrinks more as a whole.
		c.root.rowOffers.refused(q)
		t.tooLarge = t.tooLarge || isTooLarge(err)
		return true
	case binary && q.mayRefuseFormat(err):
		t.cause, t.refused = err, true
		return true
	case cautious && isTooLarge(err):
		t.tooLarge = true
		return true
	}
	return false
}

// mayRefuseFormat reports whether the same request could succeed as text. If it does not, it ends with the same error.
func (q *Request) mayRefuseFormat(err error) bool {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return errors.As(err, new(undecodable))
	}
	switch e.Status {
	case http.StatusBadRequest: // So the server refuses a batch that was altered, and a poll for its parameters.
		return q.batch != nil || isGatewayError(e)
	case http.StatusNotAcceptable, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity:
		return true
	case http.StatusUnauthorized, http.StatusRequestEntityTooLarge, http.StatusTooManyRequests:
		return false
	}
	return e.Status > http.StatusBadRequest && isGatewayError(e)
}

// noteFormat is told that q has succeeded.
func (c *Client) noteFormat(q *Request) {
	t := &q.trial
	format, what := c.formatOf(q)
	switch {
	case t.binary:
		format.suspect.Store(false)
	case t.cause != nil:
		format.suspect.Store(true)
		if t.refused || t.retest {
			format.failedAt.Store(new(time.Now()))
			if !format.warned.Swap(true) {
				c.warn("binary %s do not get through, so the client falls back to plain text "+
					"(%s=1 keeps it there): %w", what, plainTextVariable, t.cause)
			}
		}
	}
}
