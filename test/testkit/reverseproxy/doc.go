// Package reverseproxy stands between a client and a server, so that a test can watch, refuse or change requests and
// responses. It is not part of package testkit, because most users of that would link net/http for nothing.
package reverseproxy
