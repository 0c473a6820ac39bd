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

// positionParams say where a read of a topic begins. The holder of a ticket may add each of them once, because
// Last-Event-ID lets it choose any position anyway. If one is signed too, the later one counts.
var positionParams = []param{pCursor, pOffset, pHistory, pSince}

// takesPosition is true for the reads that know Last-Event-ID. In a list or a feed, a signed position is a limit.
func (r *route) takesPosition() bool { return r.params.has(pOffset) && r.params.has(pSince) }

// issuedQueries returns what a query may have been when its ticket was issued: itself, and itself without any of the
// parameters that the holder may have added. Those are eight at most.
func (r *route) issuedQueries(query []byte) [][]byte {
	all := [][]byte{query}
	for _, p := range positionParams {
		if !r.takesPosition() || !r.params.has(p) {
			continue
		}
		for _, with := range all {
			if without, found := cutLast(with, p); found {
				all = append(all, without)
			}
		}
	}
	return all
}

// cutLast takes the last occurrence of a parameter out of a query.
func cutLast(query []byte, p param) (rest []byte, found bool) {
	pairs := bytes.Split(query, []byte("&"))
	for i, pair := range slices.Backward(pairs) {
		if name, _, _ := bytes.Cut(pair, []byte("=")); paramOf(name) == p {
			return bytes.Join(slices.Delete(pairs, i, i+1), []byte("&")), true
		}
	}
	return query, false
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
