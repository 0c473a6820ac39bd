package api

import (
	"slices"

	"ayder/api/page"
)

// sharedPoll has the messages of the last poll that a loop has made in this turn. New messages wake a member of every
// group, one after the other, and those that keep up all want the same. So only the first reads and encodes them.
type sharedPoll struct {
	page page.Page
	list []position // empty: there is none
}

func (s *sharedPoll) clear() { s.list = s.list[:0] }

// keep copies a page that has just been read, if it has all messages of its partitions.
func (s *sharedPoll) keep(pp *pollPage) {
	if pp.page.Count == 0 || len(pp.list) > sharedPartitionsMax || pp.truncated() {
		return
	}
	out := append(s.page.Out[:0], pp.page.Out...)
	s.page, s.list = pp.page, append(s.list[:0], pp.list...)
	s.page.Out, s.page.Limiter = out, nil
}

// copyTo does the work of pp.read and returns true, if pp wants the same messages and has room for them.
func (s *sharedPoll) copyTo(pp *pollPage) bool {
	pg := &pp.page
	if len(s.list) == 0 || len(s.list) != len(pp.list) || s.page.Style != pg.Style ||
		s.page.Count > pp.limit || !s.page.Within(pp.bytes) {
		return false
	}
	// Members take turns at which partition comes first. That matters only in a page that is full.
	at := slices.IndexFunc(pp.list, func(p position) bool { return p.stream == s.list[0].stream })
	if at < 0 || !sameRanges(pp.list[at:], s.list) || !sameRanges(pp.list[:at], s.list[len(s.list)-at:]) ||
		!pg.Limiter.Fits(len(s.page.Out)) {
		return false
	}
	rotate(pp.list, at)
	for i := range pp.list {
		pp.list[i].next, pp.list[i].count = s.list[i].next, s.list[i].count
	}
	out := append(pg.Out[:0], s.page.Out...)
	*pg = s.page
	pg.Out = out
	return true
}

// sameRanges reports whether all begins with the ranges of offsets that some has.
func sameRanges(some, all []position) bool {
	return slices.EqualFunc(some, all[:len(some)], func(a, b position) bool {
		return a.stream == b.stream && a.first == b.first && a.end == b.end
	})
}

// rotate moves the first n positions to the end.
func rotate(list []position, n int) {
	slices.Reverse(list[:n])
	slices.Reverse(list[n:])
	slices.Reverse(list)
}
