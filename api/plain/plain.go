// Package plain holds the HTTP calls that are not on the hot path: topics, groups, queries, the cluster, status.
//
// A handler is ordinary sequential code on its own goroutine. It reads the Request, calls the broker, which may block,
// and returns a struct for encoding/json or an error. Package api has already checked the token, path and query, and
// holds the connection until the handler returns. DescribeTopic is a short example.
package plain

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strconv"
	"sync/atomic"
	"time"

	"ayder/api/proxy"
	"ayder/api/routing"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/internal/audit"
	"ayder/internal/budget"
	"ayder/internal/health"
	"ayder/internal/metrics"
	"ayder/internal/timing"
	"ayder/internal/units"
	"ayder/internal/warn"
	"ayder/link"
	"ayder/link/edges"
	"ayder/push"
	"ayder/tier"
	"ayder/tier/remote"
)

// Handler serves one call. What it returns is the body of a 200 answer, unless it is a Response.
type Handler func(*Request) (any, error)

// Options are what only the program around the broker knows.
type Options struct {
	Exposition   *metrics.Exposition
	Observe      func(*metrics.Sample)                      // adds the log, the network and the backend
	Backup       Backup                                     // nil: the log cannot be copied
	Self         func() Self                                // may block, and may be nil
	Problems     func(l *health.List, details, admin bool)  // adds memory, certificates and the backup; may be nil
	Host         func(since time.Duration) []health.Finding // may block, and may be nil
	Peers        *proxy.Proxy                               // nil: the other nodes are not asked for their problems
	Storage      Storage
	Push         *push.Service
	Links        *link.Service
	Tiers        *tier.Service
	TierReads    func() remote.Stats                     // does not block; may be nil
	Edges        *edges.Table                            // may be nil
	Router       *routing.Router                         // nil: this cluster has all names
	Erase        func(archives []string) (Erased, error) // blocks
	CommitIsLast wire.CommitIsLast
	DevMode      bool // the token is "dev", and the console may know it

	CheckDirectory func() // stops the log if its directory has gone; may block briefly, and may be nil
}

// Server is what all requests share.
type Server struct {
	Options
	Broker    *broker.Broker
	Routes    []string           // names, by the numbers that timings are recorded under
	Recorders []*timing.Recorder // by loop, which alone may use its own

	RepeatedCommits RepeatedCommits
	RefusedWrites   warn.Topics

	StreamMemory, SeriesMemory *budget.Pool // for streams of patterns and series of polls, by TokenIdentity

	selfCalls atomic.Int32 // calls of Self under way
	checks    problemChecks
}

// Request is one request, with its access to the broker. It owns its bytes.
type Request struct {
	*broker.Call
	Server *Server
	Began  int64 // netpoll.Now when its last byte came; 0 after a wait for memory, which uses up no timeout

	Path  map[string]string // variables, by their names in the route
	Query map[string]string // parameters that were given
	Body  []byte

	Statement *Statement // in Body: given for the call of SQL, and set by those that define a pipeline

	Effects []audit.Field // for the audit line: what the call has done, where its body does not say that

	Accept, AcceptEncoding, IfNoneMatch []byte

	Puller string // the link that asks for a page, if it says so
	FromGo bool   // a registry's client has the User-Agent of a Go program

	// For a call that asks other clusters or nodes.
	Authorization []byte
	Secure        bool // it came over TLS

	TrailingSlash bool // the path ends with one, which changes what relative addresses in a page mean
	OverLimit     bool // it is a probe on a connection beyond the limit

	// Progress reports that the response is taking a while. A client that accepts JSON lines is sent the line, and
	// later the response as the last line. Any goroutine may call it.
	Progress func(line []byte)
	// Send begins or continues a response of that content type. It ends when the handler returns, with the Header of
	// its Response as the trailer, or breaks off with its error. Send is nil if the client could not tell those apart.
	// The chunk must not change until taken is closed.
	Send func(contentType string, chunk []byte) (taken <-chan struct{})

	pace broker.Pacer
}

// number is a query parameter that was checked to be one.
func (r *Request) number(name string, otherwise int) int {
	if n, err := strconv.Atoi(r.Query[name]); err == nil {
		return n
	}
	return otherwise
}

// duration is a query parameter that was checked to be one.
func (r *Request) duration(name string, otherwise time.Duration) time.Duration {
	if d, ok := units.ParseDurationOrMs(r.Query[name]); ok {
		return d
	}
	return otherwise
}

// role is the last part of a read's response. It warns that a follower may be behind its leader.
type role struct {
	Role string `json:"role,omitempty"`
}

func (r *Request) role() role {
	if r.Follower {
		return role{"follower"}
	}
	return role{}
}

// ok is the field that successful answers begin with. It is always true.
type ok struct{}

// MarshalJSON implements json.Marshaler.
func (ok) MarshalJSON() ([]byte, error) { return []byte("true"), nil }

// orNull is nil for the empty string.
func orNull(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// Response is an answer with more to say than a body.
type Response struct {
	Status      int
	ContentType string // empty: JSON
	Header      string // further lines, each with CRLF
	Body        []byte

	value any // if set, Body is made of it
}

// createdIf answers 201 if the call has created something, else 200.
func createdIf(created bool, value any) Response {
	if created {
		return Response{Status: 201, value: value}
	}
	return Response{Status: 200, value: value}
}

// Serve calls h and renders its answer, within memory that is reserved first. The claim is the caller's to release.
// A read may be repeated, so that no large answer is ever kept without memory.
func (h Handler) Serve(r *Request, lane *broker.Lane, read bool) (Response, *budget.Claim, error) {
	var value any
	var failed error
	served := false // a write has had its effect
	render := func() (response Response, size int) {
		if !served {
			value, failed = h(r)
		}
		served = !read
		if failed == nil {
			response, failed = encode(value)
		}
		if read {
			value = nil
		}
		return response, cap(response.Body)
	}
	response, claim, err := broker.Render(r.Call, lane, render)
	if err != nil && served { // a refusal would say that nothing was changed
		response, _ = render()
		claim, err = r.Server.Broker.ClaimMemory(r.Scope), nil
		claim.Resize(cap(response.Body))
	}
	return response, claim, cmp.Or(err, failed)
}

// encode makes the body of what a handler has returned.
func encode(value any) (response Response, err error) {
	response, is := value.(Response)
	if !is {
		response = Response{Status: 200, value: value}
	}
	if response.value != nil {
		var body bytes.Buffer
		err = newEncoder(&body).Encode(response.value)
		response.Body, response.value = body.Bytes(), nil
	}
	return response, err
}

func newEncoder(body *bytes.Buffer) *json.Encoder {
	e := json.NewEncoder(body)
	e.SetEscapeHTML(false)
	return e
}
