// Package httpparse parses HTTP/1.1 requests from bytes that the caller has received.
//
// It has no connection, goroutine or buffer of its own. The caller passes all of a connection's unconsumed bytes and
// gets one of three results (the same contract as picohttpparser):
//
//	n > 0              the head is complete and n bytes long; Parser.Request describes it
//	n == 0, err == nil valid so far; call again with the same bytes plus new ones
//	err != nil         the client broke a rule; err is a *Error with the status to respond with
//
// The body, if any, follows the head: either Request.ContentLength raw bytes, or a chunked stream for a Chunked
// decoder.
//
// The parser accepts the grammar of RFC 9110 and RFC 9112 without their optional leniency, which benefits no client and
// enables request smuggling. Lines end in CRLF, field lines are not folded, there is one Host and at most one all-digit
// Content-Length, and the only transfer coding is a single chunked. Four oddities are accepted because real clients
// send them: blank lines before a request, octets above 0x7f in field values, characters like `"` and `|` in a target,
// and leading zeros in a length.
//
// The first offending byte determines the error, and it is reported as soon as that byte arrives, so the result does
// not depend on how the network split the request. Checks that need a whole line (is this Host valid?) run at its CRLF;
// those that need the whole head (is there a Host?) run at the blank line. After an error the connection's framing is
// lost: respond once, then close.
//
// A Request points into the input, so nothing is copied or allocated. It is invalid once those bytes move or change.
package httpparse
