// Package page renders stored messages for consumers: as one response or as a chunk of a stream, in Ayder's own JSON
// or binary form, as CloudEvents or for FeedAPI. It appends bytes by hand, because encoding/json is five to ten times
// slower.
package page

import (
	"slices"
	"strconv"

	"ayder/api/internal/cloudevent"
	"ayder/broker"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// Form describes the text that surrounds the messages.
type Form uint8

// The forms.
const (
	JSON   Form = iota // one JSON value
	Events             // server-sent events
	Lines              // a JSON value per line
	Binary             // see binary.go; only for the Native dialect, and one partition at a time
)

// Streams reports whether an answer in this form has no end of its own.
func (f Form) Streams() bool { return f == Events || f == Lines }

// Dialect is how a message looks, and how an answer ends.
type Dialect uint8

// The dialects.
const (
	Native Dialect = iota
	Feed           // FeedAPI, version 2
	FeedV1         // its predecessor ZeroEventHub
	CloudEvents
)

// Style is how messages are rendered.
type Style struct {
	Form    Form
	Dialect Dialect
	Base64  bool // also for text
	Decodes Decodes
}

// Source says whose messages a page shows, and how.
type Source struct {
	Style
	Stream  record.Stream
	Topic   string   // its name; in the Native dialect only if each message is to say it
	Headers [][]byte // names of those that a feed's client wants
	Filter  *Filter
	History broker.History // covers the messages that are shown
}

// Limiter is asked before each message is rendered whether the text may grow to a size. It may also pause a worker.
type Limiter interface{ Fits(size int) bool }

// Restores is the broker, which knows the frames whose offsets other messages may have had.
type Restores interface{ FollowsRestore(frameMs uint64) bool }

// Estimate is about how long the text for so many stored bytes is. Only many escapes make it longer.
func Estimate(stored int) int { return stored + stored/3 + 256 }

// Grow adds capacity to b for a message of that estimate, and for the end of the page. Otherwise a large one is copied
// again and again as it grows, the last time on a loop.
func Grow(b []byte, estimate int) []byte {
	const large = 64 << 10
	if estimate < large {
		return b
	}
	return slices.Grow(b, estimate+large/4)
}

// Page is a run of a partition's messages being rendered. It owns everything that it needs, so any goroutine can read
// the messages if they are not in memory.
type Page struct {
	Source
	First, End uint64          // the offsets that may be shown
	Reached    uint64          // where the reader was, which may be below First; or where the search has ended
	FromFloor  bool            // the client has no position of its own, so First may rise with the floor
	Since      uint64          // skip to the first message that is not older, in milliseconds; 0 once that is found
	Limit      int             // messages
	Bytes      int             // of Out; the first message may exceed it
	Committed  uint64          // the group's offset, as the client counts
	NoCommit   bool            // Committed is shown as null
	Follower   bool            // this node does not lead
	Query      []byte          // what a link to the next page repeats of the request
	NoIDs      bool            // Events have none
	Marked     bool            // stop at a gap, and fill Ends
	Resets     []problem.Reset // what the reader skips, which a Native page says at its end
	Limiter    Limiter         // ends the page, even before its first message; may be nil
	Restores   Restores        // only CloudEvents need it

	WholeLimit, WholeBytes int // of a poll, where Limit and Bytes end the share of one partition

	Out         []byte
	Next        uint64 // after the last message in Out
	Count       int
	Payload     int    // bytes of values and keys
	LastFrameMs uint64 // the time of the frame with the last message in Out
	Ends        []Mark // one for each message

	frameMs       uint64  // of the section that is being read
	skipped       int     // bytes of the messages that Filter has left out
	partitionText []byte  // `,"partition":N,`
	timeMs        uint64  // what timeText says
	timeText      []byte  // `,"ts_ms":N`
	table         *[]byte // of a Binary page, until EndMessages
	saved         int     // see Saved
	countBefore   int     // Count when Read began
	scanner       *jsonscan.Scanner
	message       record.Record
}

// Mark is the length of Out, and Payload, after a message.
type Mark struct{ End, Payload int }

// Reset begins the page again, in buf.
func (pg *Page) Reset(buf []byte) {
	pg.Out = buf[:0]
	pg.Next = pg.First
	pg.Count = 0
	pg.Payload = 0
	pg.skipped = 0
	pg.saved = 0
	switch {
	case pg.Form == Binary:
		pg.beginBinary()
	case pg.Form != JSON:
	case pg.Dialect == CloudEvents:
		pg.Out = append(pg.Out, '[')
	default:
		pg.Out = append(pg.Out, `{"messages":[`...)
	}
}

// Read appends messages from Next on, until the page is full or End is reached. Without block it may stop with
// broker.ErrCold.
func (pg *Page) Read(r broker.Reader, block bool) error {
	if !block && (pg.Since != 0 || (pg.Filter != nil && pg.End > pg.Next+FilterInlineMax)) {
		return broker.ErrCold
	}
	if pg.Since != 0 {
		var err error
		if pg.Next, err = broker.SeekTime(r, pg.Stream, pg.Next, pg.End, pg.Since); err != nil || pg.Next == pg.End {
			return err
		}
		pg.Since, pg.Reached = 0, pg.Next
	}
	pg.namePartition()
	_, err := pg.keepingCompressed(r).Read(pg.Stream, pg.Next, pg.End, block, pg.section)
	return err
}

func (pg *Page) namePartition() {
	text := pg.partitionText[:0]
	if pg.Dialect == Native && pg.Topic != "" {
		text = jsonscan.AppendString(append(text, `,"topic":`...), []byte(pg.Topic))
	}
	pg.partitionText = append(jsonscan.AppendUintMember(text, "partition", uint64(pg.Stream.Partition)), ',')
}

// Skipped is the size of the messages that the filter has left out.
func (pg *Page) Skipped() int { return pg.skipped }

// Missing reports that a page was read and lacks a message that should be there.
func (pg *Page) Missing() bool { return pg.Count == 0 && pg.skipped == 0 && pg.Next < pg.End }

// section appends the section's messages from pg.Next on; false when the page is full.
func (pg *Page) section(s record.Section) bool {
	if eval.IsGap(&s) && !pg.Marked {
		pg.Next = s.Base
	}
	if s.IsCompressed() {
		return s.Base == pg.Next && pg.appendStored(&s)
	}
	it := s.Records()
	offset := s.Base
	if offset < pg.Next {
		it.Skip(int(pg.Next - offset))
		offset = pg.Next
	}
	if offset != pg.Next { // the floor has overtaken this reader: what it asks for is gone
		return false
	}
	pg.frameMs = s.FrameMs
	for m := &pg.message; it.Read(m); {
		if offset >= pg.End || pg.Count >= pg.Limit || !pg.append(offset, m) {
			return false
		}
		offset++
		pg.Next, pg.LastFrameMs = offset, s.FrameMs
	}
	return true
}

// append renders a message. It returns false if that makes the page too large or there is no memory.
func (pg *Page) append(offset uint64, m *record.Record) bool {
	if !pg.Filter.passes(m) {
		return pg.skip(m)
	}
	if pg.Form == Binary {
		return pg.appendBinary(offset, m)
	}
	if pg.Count > 0 && pg.Bytes < len(pg.Out)+len(m.Key)+len(m.Value)+pageEndBytes {
		return false // in any encoding; whether it fits in this one is known once it is rendered
	}
	size := Estimate(storedBytes(m))
	if !pg.fits(len(pg.Out) + size) {
		return false
	}
	b := pg.appendOne(pg.open(Grow(pg.Out, size), offset), offset, m)
	if b = pg.close(b, offset); pg.Count > 0 && pg.Bytes < len(b)+pageEndBytes {
		return false
	}
	pg.Out = b
	pg.Count++
	pg.Payload += len(m.Value) + len(m.Key)
	if pg.Marked {
		pg.Ends = append(pg.Ends, Mark{len(b), pg.Payload})
	}
	return true
}

func (pg *Page) fits(size int) bool { return pg.Limiter == nil || pg.Limiter.Fits(size) }

// open appends what stands before a message.
func (pg *Page) open(b []byte, offset uint64) []byte {
	switch {
	case pg.Form == Events && pg.NoIDs:
		return append(b, "data: "...)
	case pg.Form == Events:
		b = append(b, "id: "...)
		b = strconv.AppendUint(b, offset, 10)
		return append(b, "\ndata: "...)
	case pg.Form == JSON && pg.Count > 0:
		return append(b, ',')
	}
	return b
}

// close appends the text that follows a message.
//
// An event's id is its offset, which programs parse as a number. A block without data follows. It is not an event, but
// sets the id that an EventSource resumes from (HTML standard, section 9.2.6). That id is a cursor, which also
// names its topic and its history. It is written without a space, so scripts that look for "id: " find only offsets.
func (pg *Page) close(b []byte, offset uint64) []byte {
	switch pg.Form {
	case Events:
		if pg.NoIDs {
			return append(b, '\n', '\n')
		}
		return pg.AppendEventID(append(b, '\n', '\n'), offset+1)
	case Lines:
		return append(b, '\n')
	}
	return b
}

// AppendEventID ends a block of an event stream with the id that resumes at an offset.
func (s *Source) AppendEventID(b []byte, offset uint64) []byte {
	return append(AppendCursor(append(b, "id:"...), s.Stream, offset, s.History), '\n', '\n')
}

func (pg *Page) appendOne(b []byte, offset uint64, m *record.Record) []byte {
	switch pg.Dialect {
	case Feed, FeedV1:
		return pg.appendFeedEvent(b, m)
	case CloudEvents:
		s := pg.Stream
		at := cloudevent.Place{Topic: pg.Topic, TopicID: s.Topic, Partition: s.Partition, Offset: offset}
		at.Reused = pg.Restores.FollowsRestore(pg.frameMs)
		return cloudevent.Append(b, m, at, pg.scan())
	}
	return pg.appendMessage(b, offset, m)
}

// scan is the page's scanner, which only dialects need.
func (pg *Page) scan() *jsonscan.Scanner {
	if pg.scanner == nil {
		pg.scanner = new(jsonscan.Scanner)
	}
	return pg.scanner
}

// Finish ends a page that is a whole answer, and returns it.
func (pg *Page) Finish() []byte {
	switch pg.Dialect {
	case Feed, FeedV1:
		return pg.AppendCheckpoint(pg.Out, pg.Next)
	case CloudEvents:
		return append(pg.Out, ']')
	}
	return pg.finishNative()
}
