// Package auth decides who may do what: it parses the configured tokens and checks an Authorization
// field against them.
//
// # Tokens and scopes
//
//	token list       = token *( ":" token )          one line per token in a file, "#" starts a comment line
//	token            = secret [ "@" scope ]          no scope: everything
//	scope            = grant *( "," grant ) *( ";" option )
//	grant            = role *( "+" role ) [ "/" prefix | "=" name | "/*" ]
//	role             = "read" | "write" | "admin"    none implies another
//	                 | "view"                        read, but in no group
//	                 | "group"                       names the groups in which viewed topics may be consumed
//	option           = "name=" label
//	                 | "expires=" time               a date, which begins at 00:00 UTC, or RFC 3339
//	                 | "rate=" N "/s"                requests per second; N may end in K or M
//	                 | "burst=" N                    requests at once after a pause; by default one second's worth
//	                 | "daily=" N                    requests per day; they come back evenly over 24 hours
//	                 | "bytes=" N "/s"               bytes of request bodies per second, once decompressed;
//	                                                 N may have a unit, as in 5MB or 1GiB
//
// For example secret@read=orders,write/invoices.;name=billing;rate=1000/s.
//
// The list is the value of AYDER_BEARER_TOKENS, which also accepts the C program's format, t1@rate:burst:daily,t2.
//
// White space and quotes around a token are not part of it. A plain word of up to 15 bytes without a scope is
// ignored if the set has a real secret or a rule for JWTs.
//
// The scope starts at the last "@", so that a scoped secret may contain one. The prefix restricts the names of topics
// and KV namespaces, and the paths of streams; all but a name's bytes and "/" are percent-encoded in it. The server
// refuses to start on anything it does not understand. What it understands, but was probably meant otherwise, is in
// [Tokens.Warnings].
//
// # JWTs
//
// A file may also have these lines. No token has white space in it, so none can be mistaken for them.
//
//	issuer NAME URL audience=AUDIENCE [ keys-file=PATH | remote=NAME ]
//	jwt ISSUER CLAIM=VALUE... SCOPE                  the first that matches counts; a grant's name may have {sub}
//	ticket-secret SECRET
//
// [Holder.Verify] checks a JWT off the loops, and [Tokens.Remembered] finds it again. Its scope keeps its claims, so
// [Tokens.Renew] can hold it against new rules and keys without a second check of the signature.
//
// # Secrets
//
// The secrets are not stored. Only SHA-256 digests with a random per-process salt are kept, plus a key for each token's
// tickets.
//
// A presented token is hashed once; the first eight bytes of its digest find the entry, and subtle.ConstantTimeCompare
// decides. The lookup's timing leaks nothing, because without the salt an attacker cannot control the digest. Nothing
// in this package prints a token; errors identify it by its position.
//
// # Reloading
//
// [Tokens] never change once parsed. A [Holder] swaps the whole set atomically; a caller that caches the result of
// Check (package api does, per connection) stores the *Tokens with it and compares the pointer.
package auth
