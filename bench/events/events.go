// Package events makes the JSON events that several benchmarks send.
package events

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

// An event begins with its time. Adding timeBase gives every time 16 digits.
const (
	timeFrom, timeTo = len(`{"due":"`), timeFrom + 16
	timeBase         = 1e15
)

const eventFormat = `{"due":"0000000000000000","event_id":"%016x%016x","type":%q,` +
	`"occurred_at":"2027-01-02T08:%02d:%02d.%03dZ","user":{"id":%d,"country":%q,"plan":%q},"session_id":"%016x",` +
	`"page":{"url":"https://shop.example.com/%s/item-%d","referrer":%q},"context":{"user_agent":"Mozilla/5.0 (%s) ` +
	`AppleWebKit/537.36 (KHTML, like Gecko) Chrome/%d.0.0.0 Safari/537.36","locale":%q,"app_version":"4.%d.%d"},` +
	`"properties":{"sku":"SKU-%06d","quantity":%d,"price_cents":%d,"currency":%q,"in_stock":true}}`

// New generates a web shop's events of about 590 bytes. They are more than a batch holds, so that compression
// never finds the same one twice.
func New() (events [][]byte) {
	pick := func(from ...string) string { return from[rand.N(len(from))] }
	for range 1 << 15 {
		events = append(events, fmt.Appendf(nil, eventFormat, rand.Uint64(), rand.Uint64(),
			pick("product_viewed", "cart_updated", "checkout_started", "order_paid"), rand.N(60), rand.N(60),
			rand.N(1000), rand.IntN(1e7), pick("DE", "US", "FR", "BR", "JP"), pick("free", "plus", "business"),
			rand.Uint64(), pick("shoes", "garden", "books", "kitchen"), rand.IntN(1e5),
			pick("https://search.example.org/", "https://mail.example.net/inbox", ""),
			pick("Windows NT 10.0; Win64; x64", "X11; Linux x86_64", "Linux; Android 15"), 140+rand.N(16),
			pick("de-DE", "en-US", "pt-BR"), rand.N(9), rand.N(4), rand.IntN(1e6), 1+rand.N(4), rand.N(30000),
			pick("EUR", "USD")))
	}
	return events
}

// WithTime returns a copy of an event with that time.
func WithTime(event []byte, at time.Duration) []byte {
	event = slices.Clone(event)
	_ = strconv.AppendInt(event[:timeFrom], int64(at)+timeBase, 10)
	return event
}

// TimeOf returns what WithTime has put into an event.
func TimeOf(event []byte) (time.Duration, error) {
	n, err := strconv.ParseInt(string(event[timeFrom:timeTo]), 10, 64)
	return time.Duration(n - timeBase), err
}
