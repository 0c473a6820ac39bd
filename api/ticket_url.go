package api

import (
	"bytes"
	"net/url"
	"slices"
	"strings"

	"ayder/httpparse"
)

// splitTicket is cutTicket, if the route takes tickets.
func (x *exchange) splitTicket() (query, ticket []byte) {
	if !x.route.takesTickets() {
		return x.req.Query, nil
	}
	return cutTicket(x.req.Query)
}

// cutTicket takes the ticket out of a query, if it has one. With it goes the parameter _, which clients add to get past
// caches.
func cutTicket(query []byte) (rest, ticket []byte) {
	if !bytes.HasPrefix(query, []byte("ticket=")) && !bytes.Contains(query, []byte("&ticket=")) {
		return query, nil
	}
	var others [][]byte
	for pair := range bytes.SplitSeq(query, []byte("&")) {
		if value, found := bytes.CutPrefix(pair, []byte("ticket=")); found && ticket == nil {
			ticket = []byte(respell(value, url.QueryUnescape, url.QueryEscape))
		} else if !bytes.HasPrefix(pair, []byte("_=")) {
			others = append(others, pair)
		}
	}
	return bytes.Join(others, []byte("&")), ticket
}

// canonicalQuery spells all queries alike that have the same parameters. Tickets may last for ever, so neither its
// result nor that of canonicalPath may ever change.
func canonicalQuery(query []byte) string {
	spell := func(text []byte) string { return readable.Replace(respell(text, url.QueryUnescape, url.QueryEscape)) }
	var pairs []string
	it := httpparse.Query(query)
	for name, value, ok := it.Next(); ok; name, value, ok = it.Next() {
		pairs = append(pairs, spell(name)+"="+spell(value))
	}
	slices.Sort(pairs)
	return strings.Join(pairs, "&")
}

var readable = strings.NewReplacer("%2C", ",", "%2F", "/", "%3A", ":", "+", "%20")

// canonicalPath gives each segment one spelling, unless an escape changes its meaning: clients resolve dots, and only a
// literal meta asks about a key.
func canonicalPath(path []byte) string {
	var segments []string
	for segment := range bytes.SplitSeq(path, []byte("/")) {
		text := respell(segment, url.PathUnescape, url.PathEscape)
		if text == "." || text == ".." || text == "meta" {
			text = string(segment)
		}
		segments = append(segments, text)
	}
	return strings.Join(segments, "/")
}

// respell leaves an invalid escape as it is, so that it equals no valid text.
func respell(text []byte, unescape func(string) (string, error), escape func(string) string) string {
	plain, err := unescape(string(text))
	if err != nil {
		return string(text)
	}
	return escape(plain)
}
