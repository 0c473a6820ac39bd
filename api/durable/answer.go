package durable

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/httpparse"
)

// Header lines.
const (
	// Safety is in every answer.
	Safety = "X-Content-Type-Options: nosniff\r\nCross-Origin-Resource-Policy: cross-origin\r\n"

	// A stream may be HTML. It must not run as a page of this origin, where the console keeps its token.
	sandbox = "Content-Security-Policy: sandbox\r\n"

	noStore   = "Cache-Control: no-store\r\n"
	cacheable = "Cache-Control: private, max-age=60, stale-while-revalidate=300\r\n"
	// A response that reaches the tail of an open stream is soon stale. A browser must revalidate it, and may get a
	// 304.
	revalidate = "Cache-Control: private, no-cache\r\n"
)

const (
	cursorEpoch    = 1728432000 // 2024-10-09, as the protocol says
	cursorInterval = 20         // seconds
	cursorJitter   = 3600 / cursorInterval
)

// NextCursor returns the cursor for a live reader that sent the given one (0 if none). It is always higher, so that no
// cache serves this response for the reader's next request.
func NextCursor(sent uint64) uint64 {
	if now := uint64(max(time.Now().Unix()-cursorEpoch, 0)) / cursorInterval; now > sent {
		return now
	}
	return sent + 1 + rand.Uint64N(cursorJitter)
}

// AppendOffset renders an offset so that later ones sort after it.
func AppendOffset(dst []byte, o broker.StreamOffset) []byte {
	return o.History.AppendSuffix(appendDigits(append(appendDigits(dst, o.ID), '_'), o.Position))
}

func appendDigits(dst []byte, n uint64) []byte {
	var digits [offsetDigits]byte
	for i := len(digits) - 1; i >= 0; i-- {
		digits[i], n = '0'+byte(n%10), n/10
	}
	return append(dst, digits[:]...)
}

func appendTail(dst []byte, o broker.StreamOffset, closed bool) []byte {
	dst = append(AppendOffset(append(dst, "Stream-Next-Offset: "...), o), "\r\n"...)
	if closed {
		dst = append(dst, "Stream-Closed: true\r\n"...)
	}
	return dst
}

func appendNumber(dst []byte, name string, n uint64) []byte {
	return append(strconv.AppendUint(append(append(dst, name...), ": "...), n, 10), "\r\n"...)
}

// Created is the status and the header of the answer to a PUT.
func Created(got *broker.StreamChange, r *httpparse.Request, secure bool) (status int, header string) {
	h := appendTail([]byte(Safety), got.Next(), got.Closed)
	if !got.Changed {
		return 200, string(h)
	}
	return 201, string(h) + Location(r, secure)
}

// Location is the header line with the URL of the stream that r has created.
func Location(r *httpparse.Request, secure bool) string {
	if len(r.Host) == 0 {
		return ""
	}
	scheme := "http"
	if secure || httpparse.EqualFold(r.Lookup("x-forwarded-proto"), "https") {
		scheme = "https"
	}
	return fmt.Sprintf("Location: %s://%s%s\r\n", scheme, r.Host, r.Path)
}

// Appended is the same for a POST.
func Appended(got *broker.StreamChange, w *engine.StreamWrite) (status int, header string) {
	var buf [256]byte
	h := appendTail(append(buf[:0], Safety...), got.Next(), got.Closed)
	if len(w.Producer.ID) == 0 {
		return 204, string(h)
	}
	h = appendNumber(appendNumber(h, "Producer-Epoch", got.Epoch), "Producer-Seq", got.Seq)
	if got.Changed && len(w.Data) > 0 {
		return 200, string(h)
	}
	return 204, string(h)
}

// Refused adds to a POST's error the details that the client needs to continue.
func Refused(got *broker.StreamChange, w *engine.StreamWrite) error {
	var h []byte
	switch err := got.Refusal; {
	case errors.Is(err, problem.StreamClosed):
		h = appendTail(h, got.Next(), true)
	case errors.Is(err, problem.StaleEpoch):
		h = appendNumber(h, "Producer-Epoch", got.Epoch)
	case errors.Is(err, problem.SequenceGap):
		h = appendNumber(appendNumber(h, "Producer-Expected-Seq", got.Seq), "Producer-Received-Seq", w.Producer.Seq)
	default:
		return err
	}
	e := wire.From(got.Refusal)
	e.Header = string(h)
	return e
}

// Described is the header of the answer to a HEAD.
func Described(s *engine.DurableStream, tail broker.StreamOffset) string {
	h := appendTail([]byte(Safety+noStore), tail, s.Closed)
	if s.Sliding {
		h = appendNumber(h, "Stream-TTL", s.TTLMs/1000)
	} else if s.ExpiryMs != 0 {
		at := time.UnixMilli(int64(s.ExpiryMs)).UTC()
		h = append(at.AppendFormat(append(h, "Stream-Expires-At: "...), "2006-01-02T15:04:05.000Z"), "\r\n"...)
	}
	return string(h)
}

// Ended reports that a page that has been read is the last that its stream will ever have.
func Ended(p *broker.StreamPage) bool { return p.AtTail() && p.Stream.Closed }

// Read returns the status and headers of the response for a page. known is the request's If-None-Match.
func Read(p *broker.StreamPage, q *Query, known []byte) (status int, header string) {
	next := p.Next()
	h := appendTail(append(make([]byte, 0, 512), Safety+sandbox...), next, Ended(p))
	if p.AtTail() {
		h = append(h, "Stream-Up-To-Date: true\r\n"...)
	}
	if q.Live == LongPoll && !Ended(p) {
		h = appendNumber(h, "Stream-Cursor", NextCursor(q.Cursor))
	}
	switch {
	case q.Live == LongPoll && p.First == p.End.Position:
		return 204, string(append(h, noStore...))
	case q.Now:
		return 200, string(append(h, noStore...))
	case q.Offset.ID != p.Stream.ID, p.AtTail() && !Ended(p): // a later stream may have the same start or source
		h = append(h, revalidate...)
	default:
		h = append(h, cacheable...)
	}
	state := ""
	if Ended(p) {
		state = ":c"
	} else if !p.AtTail() {
		state = ":more"
	}
	tag := fmt.Sprintf(`"%d:%d:%d%s%s"`, p.Stream.ID, p.First, p.End.Position, next.History.AppendSuffix(nil), state)
	h = append(append(append(h, "ETag: "...), tag...), "\r\n"...)
	if wire.NotModified(known, tag) {
		return 304, string(h)
	}
	return 200, string(h)
}

// EventsHeader is the header of an answer with events.
func EventsHeader(contentType string) string {
	const always = Safety + "Cache-Control: no-cache\r\n"
	if isText(contentType) {
		return always
	}
	return always + "Stream-SSE-Data-Encoding: base64\r\n"
}

// AppendControlEvent tells an event reader its position after a page.
func AppendControlEvent(dst []byte, p *broker.StreamPage, cursor uint64) []byte {
	dst = AppendOffset(append(dst, "event: control\ndata:{\"streamNextOffset\":\""...), p.Next())
	if Ended(p) {
		dst = append(dst, `","streamClosed":true`...)
	} else {
		dst = append(strconv.AppendUint(append(dst, `","streamCursor":"`...), cursor, 10), '"')
	}
	if p.AtTail() {
		dst = append(dst, `,"upToDate":true`...)
	}
	return append(dst, "}\n\n"...)
}
