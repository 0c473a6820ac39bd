package eval

import (
	"cmp"
	"math"
	"slices"

	"ayder/query"
)

// cursorPreview knows the earliest event time among the unread messages of a partition that is in no order. They are
// decoded once more for that, but the windows stay open only as long as they have to.
type cursorPreview struct {
	previewedTo uint64
	previewMark bookmark
	lows        []previewLow // rising in both: a page is left out if a later one has a time as early
}

// previewLow is the earliest time in a page.
type previewLow struct {
	end uint64
	ms  int64
}

// lowestUnread is noTime if no unread message has a time that matters.
func (c *pipeCursor) lowestUnread() int64 {
	for len(c.lows) > 0 && c.lows[0].end <= c.read {
		c.lows = c.lows[1:]
	}
	if len(c.lows) == 0 {
		return noTime
	}
	return c.lows[0].ms
}

func (s *pipeSource) forgetPreview() {
	for _, c := range s.cursors {
		c.cursorPreview = cursorPreview{}
	}
}

// preview does a step's worth of that, and reports whether it has come to the ends of the last scan.
func (r *Executor) preview() (done bool, err error) {
	var page scanPage
	left := pipeTableBytes
	for i := range r.sources {
		s := &r.sources[i]
		for j := 0; s.previewed && j < len(s.cursors); j++ {
			for c := s.cursors[j]; max(c.previewedTo, c.read) < c.end; left -= page.size() + 1 {
				if r.previewing = left <= 0; r.previewing {
					return false, nil
				}
				if err := r.previewPage(s, c, &page); err != nil {
					return false, err
				}
			}
		}
	}
	r.previewing = false
	return true, nil
}

func (r *Executor) previewPage(s *pipeSource, c *pipeCursor, page *scanPage) error {
	at := c.between(max(c.previewedTo, c.read), c.end, r.headers)
	at.mark = c.previewMark
	page.reset()
	if err := r.fill(page, at, pipePreviewMessages, scanPageBytes); err != nil {
		return err
	}
	var m query.Message
	c.label(&m)
	low, latest := previewLow{at.next, math.MaxInt64}, r.latest(s.index)
	for i := range page.messages {
		page.get(i, &m)
		ms, ok := int64(m.TimeMs), true
		if s.clock != nil {
			ms, ok = s.clock(&m)
		}
		if ok && ms < low.ms && (latest == noTime || !r.isBehind(ms, latest)) { // waiting for a late one helps nobody
			low.ms = ms
		}
	}
	if low.ms != math.MaxInt64 {
		i, _ := slices.BinarySearchFunc(c.lows, low, func(a, b previewLow) int { return cmp.Compare(a.ms, b.ms) })
		c.lows = append(c.lows[:i], low)
	}
	c.previewedTo, c.previewMark = at.next, at.mark
	return nil
}
