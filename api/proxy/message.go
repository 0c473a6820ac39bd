package proxy

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/httpparse"
	"ayder/internal/budget"
)

// Declined reports that the sender wants a redirect instead. A follower marks what it forwards this way, so a request
// makes only one hop within a cluster.
func Declined(r *httpparse.Request) bool { return string(r.Lookup("ayder-forward")) == "0" }

// RoutedByOlder reports that r has come through another cluster's node that knows no histories. That node checks
// parameters and atomic writes before it forwards them, so it would refuse a history that the client sends back.
func RoutedByOlder(r *httpparse.Request) bool {
	return r.Lookup("ayder-routed") != nil && r.Lookup("ayder-routed-history") == nil
}

// WaitedMax is more than any long poll waits.
const WaitedMax = (1<<31 - 1) * time.Millisecond

// Client is what a follower tells the leader about a request's client.
type Client struct {
	Waited time.Duration // since its request came
	Wrote  uint64        // the index of a write on its connection, which a read must see; 0: none
	Routed string        // if set, the request is for another cluster, whose followers may pass it on; see routing.Mark
}

// Forwarded reports whether r comes from a follower.
func Forwarded(r *httpparse.Request) (c Client, ok bool) {
	field := r.Lookup("ayder-forwarded")
	if field == nil {
		return c, false
	}
	waited, wrote, _ := strings.Cut(string(field), " ")
	ms, err := strconv.ParseUint(waited, 10, 31)
	c.Waited = time.Duration(ms) * time.Millisecond
	if err == nil && wrote != "" {
		c.Wrote, err = strconv.ParseUint(wrote, 10, 64)
	}
	return c, err == nil
}

func (c Client) field() string {
	field := strconv.FormatInt(min(c.Waited, WaitedMax).Milliseconds(), 10)
	if c.Wrote != 0 {
		field += " " + strconv.FormatUint(c.Wrote, 10)
	}
	return field
}

// Request is a client's request as it is sent to the leader.
type Request struct {
	Write       bool                 // it may change something
	Waits       bool                 // it is a long poll, even if it is a write
	AwaitMemory func(size int) error // has Memory hold size bytes; nothing large is read before it returns
	Memory      *budget.Claim
	Transit     *budget.Claim   // if set, it must hold what Memory holds while that is still arriving
	TransitMax  int             // but no more than this, so that one huge answer leaves some to other tokens
	UploadBytes int             // the memory for uploads that it holds until it is answered
	EventBytes  int             // what a large event of a stream is expected to take at most
	Leadership  context.Context // if set, its end stops an attempt to connect: a dead machine does not refuse
	client      Client
	made        time.Time
	method      string
	head, body  []byte
}

// reserve gets memory for what is about to be read. Transit keeps a slow sender from holding all of it.
func (r *Request) reserve(ctx context.Context, size int) error {
	if r.Transit != nil {
		if err := r.Transit.Wait(ctx, min(size, r.TransitMax)); err != nil {
			return err
		}
	}
	return r.AwaitMemory(size)
}

// hopFields describe how a request came to this node, and are not passed on.
var hopFields = []string{
	"host", "connection", "keep-alive", "upgrade", "http2-settings", "te", "trailer", "transfer-encoding",
	"content-length", "expect", "ayder-forward", "ayder-forwarded", "ayder-redirect",
}

// IsHopField reports that the leader would not see this field as the client sent it.
func IsHopField(name []byte) bool {
	return slices.ContainsFunc(hopFields, func(hop string) bool { return httpparse.EqualFold(name, hop) })
}

// NewRequest copies the head and keeps body. inflated says that body has lost its Content-Encoding.
func NewRequest(r *httpparse.Request, to Target, body []byte, inflated bool, c Client) *Request {
	onward := "Ayder-Forward: 0"
	if c.Routed != "" {
		onward = "Ayder-Routed: " + c.Routed + "\r\nAyder-Routed-History: on"
	}
	head := fmt.Appendf(make([]byte, 0, r.HeadSize+128),
		"%s %s HTTP/1.1\r\nHost: %s\r\n%s\r\nContent-Length: %d\r\n",
		r.MethodText, r.Target, to.Addr, onward, len(body))
	for _, f := range r.Fields {
		if IsHopField(f.Name) || (inflated && httpparse.EqualFold(f.Name, "content-encoding")) {
			continue
		}
		head = fmt.Appendf(head, "%s: %s\r\n", f.Name, f.Value)
	}
	return &Request{method: string(r.MethodText), head: head, body: body, client: c, made: time.Now()}
}

// wholeHead counts the time of earlier attempts as waited.
func (r *Request) wholeHead() []byte {
	c := r.client
	c.Waited += time.Since(r.made)
	return fmt.Appendf(r.head, "Ayder-Forwarded: %s\r\n\r\n", c.field())
}

// Answer is the leader's response, without the header fields that every node adds itself.
type Answer struct {
	Status      int
	ContentType string
	Header      string // further lines, each with CRLF
	Trailer     string // the same, after a stream
	Body        []byte // after HEAD, only its length counts
	Stream      bool
	MidPage     bool   // Body is a part of a page, and not its last
	BatchID     uint64 // from Ayder-Batch-Id, which is in Header too; 0: there is none
}

// Refuses reports whether a is the error response for p.
func (a *Answer) Refuses(p *problem.Error) bool {
	return a.Status >= 400 && bytes.Contains(a.Body, []byte(`"error":"`+p.Code+`"`))
}

// ConnLimitMessage tells the refusal of a connection from other overloads. Nodes of later releases go by it.
const ConnLimitMessage = "The server has reached its limit of connections; try again"

// RefusesConn reports that the node did nothing because it had no room for the connection. Another may have.
func (a *Answer) RefusesConn() bool {
	return a.Refuses(problem.Overloaded) && bytes.Contains(a.Body, []byte(ConnLimitMessage))
}

// respell undoes what net/http does to the names that scripts look for.
var respell = map[string]string{"Etag": "ETag", "Www-Authenticate": "WWW-Authenticate"}

func answerOf(r *http.Response) *Answer {
	a := &Answer{Status: r.StatusCode, ContentType: r.Header.Get("Content-Type"), Stream: len(r.TransferEncoding) > 0}
	index, _, _ := strings.Cut(r.Header.Get("Ayder-Batch-Id"), ".") // a history may follow
	a.BatchID, _ = strconv.ParseUint(index, 10, 63)
	for name, values := range r.Header {
		switch {
		case name == "Date", name == "Server-Timing", name == "Connection", name == "Content-Type",
			name == "Content-Length", name == "X-Accel-Buffering", strings.HasPrefix(name, "Access-Control-"):
			continue
		case name == "Vary":
			values = slices.DeleteFunc(values, func(v string) bool { return v == "Origin" })
		case respell[name] != "":
			name = respell[name]
		}
		for _, v := range values {
			if !a.Stream || name != "Cache-Control" || v != "no-store" { // every node says that of a stream
				a.Header += name + ": " + v + "\r\n"
			}
		}
	}
	return a
}

// relay passes a stream on in whole events or lines, because the follower may put a heartbeat or the end between any
// two pieces.
func relay(ctx context.Context, body io.Reader, a *Answer, r *Request, stream func(*Answer)) error {
	end := []byte("\n")
	switch a.ContentType {
	case wire.PagesType:
		return relayPages(body, a, stream)
	case wire.EventsType:
		end = []byte("\n\n")
	}
	stream(a)
	var buf []byte
	for {
		// Memory for the whole event is reserved at once, or many could each wait with a part of one.
		if len(buf) > smallBytes && r.Memory.Bytes() == 0 {
			if err := r.reserve(ctx, r.EventBytes); err != nil {
				return err
			}
		}
		buf = slices.Grow(buf, smallBytes/4)
		searched := max(len(buf)-1, 0)
		n, err := body.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		if a.Body = whole(buf, searched, end); len(a.Body) > 0 {
			if r.Memory.Bytes() > 0 {
				r.Memory.Resize(cap(buf))
			}
			r.Transit.Release()
			stream(a)
			r.Memory.Release()
			rest := buf[len(a.Body):]
			a.Body = nil
			if cap(buf) > smallBytes {
				buf = nil
			}
			buf = append(buf[:0], rest...)
		}
		switch {
		case err == io.EOF && len(buf) > 0 && a.ContentType != wire.EventsType: // the client must see that it lacks it
			return io.ErrUnexpectedEOF
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		}
	}
}

// whole returns the part of buf that can be forwarded; buf has no terminator before searched. Spaces between lines are
// a heartbeat.
func whole(buf []byte, searched int, end []byte) []byte {
	i := bytes.LastIndex(buf[searched:], end)
	switch {
	case i < 0:
		return buf[:len(buf)-len(bytes.TrimLeft(buf, " "))]
	case len(end) == 1: // A cell of CSV may look like events.
		return buf[:searched+i+1]
	}
	return withoutLoneData(buf[:searched+i+len(end)])
}

// withoutLoneData holds back a data event of a durable stream until its control event has come. If the response ended
// between the two, the client would accept the data and then request it again.
func withoutLoneData(events []byte) []byte {
	last := 0
	if i := bytes.LastIndex(events[:len(events)-1], []byte("\n\n")); i >= 0 {
		last = i + 2
	}
	if bytes.HasPrefix(events[last:], []byte("event: data\n")) {
		return events[:last]
	}
	return events
}
