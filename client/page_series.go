package client

import (
	"bytes"
	"math"
	"strconv"
	"unicode/utf8"
)

// decodeSeriesEnd decodes the JSON of a binary page that continues a series of polls and has no resets, in exactly the
// form that the server writes. For any other it returns false, and leaves p as it is.
//
// A member that keeps up gets such a page for each message, and encoding/json would be most of the time from its
// arrival until the program has the message.
func (p *page) decodeSeriesEnd(text []byte) bool {
	s := exactScanner{rest: text}
	s.number(`{"count":`, math.MaxUint64)
	s.expect(`,"partitions":[`)
	var ends []partitionEnd
	for more := true; more; more = s.skip(",") {
		ends = append(ends, scanPartitionEnd(&s))
	}
	s.expect(`],"truncated":`)
	truncated := s.skip("true")
	if !truncated {
		s.expect("false")
	}
	token := s.text(`,"page":`)
	s.number(`,"heartbeat_ms":`, math.MaxUint64)
	generation := s.number(`,"generation":`, math.MaxUint64)
	if s.failed || string(s.rest) != "}" {
		return false
	}
	p.Partitions, p.Truncated = ends, truncated
	p.Token, p.Generation = token, generation
	return true
}

func scanPartitionEnd(s *exactScanner) (end partitionEnd) {
	end.Topic = s.text(`{"topic":`)
	end.Partition = int(s.number(`,"partition":`, math.MaxInt32))
	end.Count = uint32(s.number(`,"count":`, math.MaxUint32))
	end.Next = s.number(`,"next_offset":`, math.MaxUint64)
	if !s.skip(`,"committed_offset":null`) {
		end.Committed = s.number(`,"committed_offset":`, math.MaxUint64)
	}
	end.History = s.text(`,"history":`)
	s.expect("}")
	return end
}

// exactScanner reads JSON whose members come in a known order, without spaces or escapes. Once it has failed, it skips
// nothing more, and its results mean nothing.
type exactScanner struct {
	rest   []byte
	failed bool
}

func (s *exactScanner) skip(prefix string) (found bool) {
	if !s.failed {
		s.rest, found = bytes.CutPrefix(s.rest, []byte(prefix))
	}
	return found
}

func (s *exactScanner) expect(prefix string) { s.failed = !s.skip(prefix) }

func (s *exactScanner) number(prefix string, most uint64) uint64 {
	s.expect(prefix)
	digits := 0
	for digits < len(s.rest) && '0' <= s.rest[digits] && s.rest[digits] <= '9' {
		digits++
	}
	n, err := strconv.ParseUint(string(s.rest[:digits]), 10, 64)
	s.rest = s.rest[digits:]
	s.failed = s.failed || err != nil || n > most
	return n
}

func (s *exactScanner) text(prefix string) string {
	s.expect(prefix)
	s.expect(`"`)
	text, rest, closed := bytes.Cut(s.rest, []byte(`"`))
	s.rest = rest
	s.failed = s.failed || !closed || bytes.IndexByte(text, '\\') >= 0 || !utf8.Valid(text)
	return string(text)
}
