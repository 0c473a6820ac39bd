package objstore

import (
	"bytes"
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"unicode/utf8"
)

// answer is a whole response, which may come from a proxy or a web server instead of the store.
type answer struct {
	status int
	header http.Header
	body   []byte
}

// root is the name of the body's first element in lower case, if the body begins like XML or HTML.
func (a *answer) root() string {
	for d := xml.NewDecoder(bytes.NewReader(a.body[:min(len(a.body), 4096)])); ; {
		switch token, _ := d.RawToken(); t := token.(type) {
		case nil:
			return ""
		case xml.StartElement:
			return strings.ToLower(t.Name.Local)
		case xml.CharData:
			if len(bytes.Trim(t, " \t\r\n\uFEFF")) > 0 {
				return ""
			}
		}
	}
}

// isHTML asks for valid text first, because an encrypted object may begin with anything.
func (a *answer) isHTML() bool {
	return len(a.body) > 0 && utf8.Valid(a.body) && (strings.HasPrefix(a.header.Get("Content-Type"), "text/html") ||
		strings.HasPrefix(http.DetectContentType(a.body), "text/html") || a.root() == "html")
}

// isObject tells whether a successful GET was answered by a store.
func (a *answer) isObject() bool {
	return !a.isHTML() && (a.header.Get("ETag") != "" || a.header.Get("Last-Modified") != "")
}

// isPart tells whether a successful GET was answered with a range, which may look like anything. rclone sends one with
// the status 200.
func (a *answer) isPart() bool {
	return a.status == http.StatusPartialContent || a.header.Get("Content-Range") != ""
}

// isWriteResult tells whether a successful PUT or DELETE was answered by a store, which has little to say.
func (a *answer) isWriteResult() bool {
	return len(bytes.TrimSpace(a.body)) == 0 ||
		(!a.isHTML() && a.root() != "error" && (a.header.Get("ETag") != "" || a.root() != ""))
}

// refusal is an answer that is not what was asked for.
type refusal struct {
	status        int
	Code, Message string // empty unless the body is an error of S3
}

func (a *answer) refusal() *refusal {
	r := &refusal{status: a.status}
	if a.root() == "error" {
		_ = xml.Unmarshal(a.body, r) // what is missing stays empty
	}
	return r
}

func (r *refusal) Error() string {
	if r.Code == "" {
		return strings.TrimSpace(fmt.Sprintf("status %d %s", r.status, http.StatusText(r.status)))
	}
	return strings.Join(strings.Fields(fmt.Sprintf("%.300s (%d %.60s)", r.Message, r.status, r.Code)), " ")
}

// notImplemented goes by the code too, which some stores send with the status 400.
func (r *refusal) notImplemented() bool {
	return r.status == http.StatusNotImplemented || r.Code == "NotImplemented"
}

func (r *refusal) keysExpired() bool {
	return r.Code == "ExpiredToken" || r.Code == "ExpiredTokenException" || r.Code == "TokenRefreshRequired"
}

func (r *refusal) concernsKeys() bool {
	return r.keysExpired() || r.Code == "InvalidToken" || r.status == http.StatusForbidden ||
		r.status == http.StatusUnauthorized
}

// transientCodes are the errors of S3 and STS that ask for another try, whatever their status.
var transientCodes = map[string]bool{
	"ConditionalRequestConflict": true, "OperationAborted": true, // another write to the name is under way
	"RequestTimeout": true, "IncompleteBody": true, "BadDigest": true, // the request has suffered on its way
	"SlowDown": true, "Throttling": true, "ThrottlingException": true, "RequestLimitExceeded": true,
	"RequestThrottled": true, "InternalError": true, "ServiceUnavailable": true, "IDPCommunicationError": true,
}

func isTransientStatus(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests, 499: // the last is nginx's, for a broken connection
		return true
	case http.StatusNotImplemented, http.StatusHTTPVersionNotSupported, http.StatusInsufficientStorage:
		return false
	}
	return status >= 500
}

// isTransientConnectionError is false if TLS shows that a setting is wrong. A name that does not resolve is transient:
// in a container, that is how a store looks while it restarts.
func isTransientConnectionError(err error) bool {
	op, _ := errors.AsType[*net.OpError](err)
	return !errors.As(err, new(*tls.CertificateVerificationError)) && !errors.As(err, new(tls.RecordHeaderError)) &&
		!errors.Is(err, http.ErrSchemeMismatch) && (op == nil || op.Op != "remote error")
}
