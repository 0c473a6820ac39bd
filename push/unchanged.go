package push

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"ayder/internal/record"
)

const unchangedMax = 32 // names in an endpoint's list, as many as a message has headers

// reservedHeaders are those that no producer may set. A name that ends with a hyphen is a prefix.
var reservedHeaders = []string{
	// Push's own.
	"user-agent", "webhook-id", "webhook-timestamp", "webhook-signature", "ayder-", "x-ayder-",
	// Those that frame the request, or belong to its connection.
	"host", "content-length", "content-encoding", "transfer-encoding", "te", "trailer", "expect",
	"connection", "keep-alive", "upgrade", "http2-settings", "proxy-",
	// Those by which a receiver knows who calls.
	"authorization", "cookie", "forwarded", "x-forwarded-", "x-real-ip",
}

// signatureHeaders are those of Standard Webhooks. An endpoint that lists them all passes on a sender's, and push's own
// then begin with "ayder-". A mix of both could not be verified.
var signatureHeaders = []string{"webhook-id", "webhook-timestamp", "webhook-signature"}

func passesSignature(names []string) bool {
	return !slices.ContainsFunc(signatureHeaders, func(name string) bool { return !hasName(names, name) })
}

func hasName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(other, name) })
}

func checkUnchanged(names []string) error {
	if len(names) > unchangedMax {
		return fmt.Errorf("unchanged_headers may have %d names", unchangedMax)
	}
	for _, name := range names {
		switch {
		case name == "" || len(name) > record.HeaderNameMax || strings.ContainsFunc(name, endsToken) ||
			strings.Contains(name, "*"):
			return fmt.Errorf("unchanged_headers: %.80q is not the name of a header", name)
		case hasName(signatureHeaders, name):
			if !passesSignature(names) {
				return fmt.Errorf("unchanged_headers: list all of %s, or none", strings.Join(signatureHeaders, ", "))
			}
		case isReserved(name):
			return fmt.Errorf("unchanged_headers: a message may not set %s; it arrives as X-Ayder-H-%[1]s", name)
		}
	}
	return nil
}

// isReserved takes an underscore for a hyphen, as receivers behind CGI or WSGI do.
func isReserved(name string) bool {
	name = strings.ReplaceAll(strings.ToLower(name), "_", "-")
	return slices.ContainsFunc(reservedHeaders, func(reserved string) bool {
		return name == reserved || (strings.HasSuffix(reserved, "-") && strings.HasPrefix(name, reserved))
	})
}

// sendsUnchanged reports whether a message's header is listed, and has a value that HTTP can carry under that name.
func (e *Settings) sendsUnchanged(name, value []byte) bool {
	return hasName(e.UnchangedHeaders, string(name)) && !bytes.ContainsFunc(value, isControl) &&
		(!strings.EqualFold(string(name), "content-type") || isMediaType(string(value)))
}
