package httpparse

// Parser parses request heads. Use one per loop: between calls it keeps only the last Request, and reuses its field
// array (48 bytes × fields). The zero value is ready to use. It is not safe for concurrent use.
type Parser struct {
	Request Request

	stop Progress // where the last Head ran out of bytes
}

// Progress records how much of an incomplete head has been scanned. It takes 12 bytes and is kept with the connection
// until the head is complete. The zero value means "from the start".
type Progress struct {
	next int32 // the first byte not looked at
	end  int32 // with this many bytes in the buffer a limit must be checked
	part part
}

// part is a run of bytes of one class.
type part uint8

const (
	partUnknown part = iota // look at everything again
	partToken               // in a field name
	partTarget
	partValue
)

// Head parses one request head from the start of buf into p.Request. It returns the head's size, or 0 if buf holds a
// valid but incomplete head, or a *Error. A nil lim means DefaultLimits. It never blocks, allocates or keeps state:
// pass the whole buf again when more has arrived, or use Resume.
//
// After an error, p.Request holds what preceded the offending byte. Method is the useful part: a response to HEAD has
// no body, even if it is an error.
func (p *Parser) Head(buf []byte, lim *Limits) (n int, err error) {
	if lim == nil {
		lim = &defaultLimits
	}
	p.stop = Progress{}
	n, e := p.head(buf, lim)
	if e == nil {
		return n, nil
	}
	if e == errMore {
		return 0, nil
	}
	return 0, e
}

var defaultLimits = DefaultLimits()

// Resume is like Head, for a head that may arrive in many pieces. at belongs to the connection and must be zero before
// a head's first byte; Resume resets it when the head is complete. buf must hold the same bytes as last time, plus any
// new ones.
//
// Head starts over on every call. That suits heads that arrive in one or two segments (nearly all), but is quadratic
// for one that arrives byte by byte. Resume remembers, in 12 bytes per connection, the part of the line where the input
// ended. It scans only the new bytes while they stay within that part, and falls back to Head at the first byte that
// could be significant. A line has at most five such bytes, so a head costs at most its line count times its size, 100
// × 32 KiB, rather than the square of its size. Rejected: keeping the whole parser state between calls, which needs
// offsets for every field in every connection and was slower for heads that arrive whole.
func (p *Parser) Resume(buf []byte, at *Progress, lim *Limits) (n int, err error) {
	if at.onlyContinues(buf) {
		return 0, nil
	}
	n, err = p.Head(buf, lim)
	*at = p.stop
	return n, err
}

// onlyContinues reports whether everything from at.next on continues the part that was cut, and
// notes that it has been looked at.
func (at *Progress) onlyContinues(buf []byte) bool {
	if at.part == partUnknown || len(buf) >= int(at.end) || len(buf) < int(at.next) {
		return false
	}
	i := int(at.next)
	switch at.part {
	case partToken:
		i = scanToken(buf, i)
	case partTarget:
		i = scanTarget(buf, i)
	case partValue:
		i = scanValue(buf, i)
	}
	at.next = int32(i)
	return i == len(buf)
}

// more records that the bytes ended inside a part, all of b being looked at.
func (p *Parser) more(b []byte, in part) *Error {
	p.stop.next, p.stop.part = int32(len(b)), in
	return errMore
}

// limit passes a leaf's error on, except that errMore becomes tooLarge where the leaf was
// shown all that it may be shown, which is the first end bytes of size.
func (p *Parser) limit(err *Error, size, end int, tooLarge *Error) *Error {
	if err != errMore {
		return err
	}
	if size >= end {
		p.stop = Progress{}
		return tooLarge
	}
	p.stop.end = int32(end)
	return errMore
}

// head makes one pass from left to right. The line parsers (requestLine, fieldLine) take the bytes and an index, and
// return the index after what they read, an error, or errMore.
//
// Limits are enforced by truncating the input: the line parsers see only the bytes up to the limit, and if they ask for
// more, the head is too large. An error before the limit is therefore always found first, however the input was split.
func (p *Parser) head(buf []byte, lim *Limits) (int, *Error) {
	r := &p.Request
	*r = Request{ContentLength: -1, Fields: r.Fields[:0]}

	start, err := skipBlankLines(buf)
	if err != nil {
		return 0, err
	}
	lineMax := min(lim.RequestLineMax, lim.HeadMax)
	i, err := p.requestLine(cut(buf, start+lineMax), start)
	if err != nil {
		return 0, p.limit(err, len(buf), start+lineMax, ErrTargetTooLong)
	}
	var s seen
	i, err = p.fieldLines(cut(buf, start+lim.HeadMax), i, lim.FieldsMax, &s)
	if err != nil {
		return 0, p.limit(err, len(buf), start+lim.HeadMax, ErrHeadTooLarge)
	}
	r.HeadSize = i
	return i, r.finish(&s, lim.BodyMax)
}

// cut returns b without what lies beyond max bytes.
func cut(b []byte, max int) []byte {
	if len(b) > max {
		return b[:max]
	}
	return b
}

// skipBlankLines returns the index of the first byte that is not part of an empty line.
func skipBlankLines(b []byte) (int, *Error) {
	i := 0
	for i < len(b) && (b[i] == '\r' || b[i] == '\n') {
		if i == 2*blankLinesMax {
			return 0, ErrBlankLines
		}
		if err := lineEnd(b, i); err != nil {
			return 0, err
		}
		i += 2
	}
	if i == len(b) {
		return 0, errMore
	}
	return i, nil
}

// lineEnd wants CRLF at i.
func lineEnd(b []byte, i int) *Error {
	switch {
	case i == len(b):
		return errMore
	case b[i] != '\r':
		return ErrLineEnd
	case i+1 == len(b):
		return errMore
	case b[i+1] != '\n':
		return ErrLineEnd
	}
	return nil
}

// fieldLines reads field lines up to and including the blank line after them.
func (p *Parser) fieldLines(b []byte, i, fieldsMax int, s *seen) (int, *Error) {
	for i < len(b) && b[i] != '\r' {
		if len(p.Request.Fields) == fieldsMax {
			return 0, ErrFieldsTooMany
		}
		next, err := p.fieldLine(b, i, s)
		if err != nil {
			return 0, err
		}
		i = next
	}
	if err := lineEnd(b, i); err != nil {
		return 0, err
	}
	return i + 2, nil
}
