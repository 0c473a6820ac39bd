package objstore

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"time"
)

// Expiry is a lifecycle rule's plan to delete an object.
type Expiry struct {
	At   time.Time // zero if the store's date cannot be read
	Rule string
}

var (
	expiryDate = regexp.MustCompile(`expiry-date="([^"]*)"`)
	expiryRule = regexp.MustCompile(`rule-id="([^"]*)"`)
)

// Expiry reads a byte, because the refusal of a HEAD has no body that would tell its cause.
func (b *bucket) Expiry(ctx context.Context, name string) (*Expiry, error) {
	var header string
	_, err := b.do(ctx, request{
		method: http.MethodGet, key: b.key(name), header: http.Header{"Range": {"bytes=0-0"}},
		accepts: func(a *answer) bool {
			header = a.header.Get("X-Amz-Expiration")
			return a.status == http.StatusPartialContent || a.isObject()
		},
	})
	date := expiryDate.FindStringSubmatch(header)
	if err != nil || date == nil { // Amazon's directory buckets always say NotImplemented
		return nil, b.explainMissing(ctx, name, err)
	}
	var e Expiry
	e.At, _ = http.ParseTime(date[1])
	if rule := expiryRule.FindStringSubmatch(header); rule != nil {
		e.Rule = unescaped(rule[1])
	}
	return &e, nil
}

// unescaped returns a text as it is unless it is URL-encoded.
func unescaped(text string) string {
	if plain, err := url.QueryUnescape(text); err == nil {
		return plain
	}
	return text
}

func (directory) Expiry(context.Context, string) (*Expiry, error) { return nil, nil }
