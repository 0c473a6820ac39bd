package client

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
)

// This file is the table "Which errors are retried" of docs/reference/libraries.md. All libraries have the same.

const statusClientClosed = 499 // nginx's, which a gateway in front of it may pass on

// withoutEffect are the codes of a 503 after which any request may be repeated.
var withoutEffect = []Code{
	"no_leader", "overloaded", "starting", "node_removed", "not_upgraded", "leader_without_tls",
	"cluster_unreachable", "routes_differ", "out_of_order",
	"change_failed", "erase_unfinished", "stream_ended", // No produce gets these.
}

// classify reports whether q gets another attempt after err, and whether this one may have taken effect.
func (c *Client) classify(q *Request, err error) (temporary, uncertain bool) {
	temporary, uncertain = classify(err)
	switch {
	case !q.refusedAt.IsZero() && time.Since(q.refusedAt) >= c.options.RetryFor:
	case isUnauthorized(err):
		temporary = c.options.WaitForToken && q.ofTask() && c.tokens.mayBeLate()
	case failedOnTheWay(err):
		temporary = temporary || q.ofTask() || q.keyed()
	}
	return temporary, uncertain
}

// classify is the part that holds for every request.
func classify(err error) (temporary, uncertain bool) {
	if e, ok := errors.AsType[netError](err); ok {
		return true, e.sent
	}
	e, ok := errors.AsType[*Error](err)
	if !ok {
		cut := errors.Is(err, io.ErrUnexpectedEOF)
		return cut, cut
	}
	var says struct{ Uncertain bool } // A batch for several partitions can be refused halfway with any code.
	partly := json.Unmarshal(e.Body, &says) == nil && says.Uncertain
	switch e.Status {
	case http.StatusTemporaryRedirect, http.StatusTooManyRequests:
		return true, partly
	case http.StatusServiceUnavailable:
		return true, partly || !hasCode(e, withoutEffect...)
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		return true, true
	case http.StatusInternalServerError:
		return false, true
	}
	return false, partly || (failedOnTheWay(e) && isGatewayError(e))
}

// mayBePermanent reports whether err is retried although it need not be an outage: the token may be revoked, or a
// gateway may never take this request. So even a producer, or a task whose other requests succeed, stops at RetryFor.
func mayBePermanent(err error) bool {
	outage, _ := classify(err)
	return !outage && (isUnauthorized(err) || failedOnTheWay(err))
}

// failedOnTheWay reports whether a response is a timeout or a gateway's failure, and so no verdict on the request.
func failedOnTheWay(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Status == http.StatusRequestTimeout || (e.Status >= statusClientClosed && isGatewayError(e)))
}

// isGatewayError reports whether a response cannot be Ayder's. Some gateways also send JSON with a field "error".
func isGatewayError(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Code == "" || strings.Trim(e.Code, "abcdefghijklmnopqrstuvwxyz0123456789_") != "" ||
		e.Status == statusClientClosed || e.Status > http.StatusInsufficientStorage)
}
