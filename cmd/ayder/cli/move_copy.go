package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"ayder/broker"
	"ayder/link"
)

const (
	movePageBytes = 1 << 20
	moveListMax   = 32 // offsets, or writers, in one request; with the largest metadata they fit its limit
)

// catchUp creates the new topic, and copies until it has all that the old one had a moment ago. It writes as a link
// does, so each page is stored once.
func (m *mover) catchUp() error {
	if err := m.step(&m.to, "create", map[string]any{"settings": m.from.Settings}); err != nil {
		return err
	}
	m.to.Move = broker.TopicMove{From: m.from.Source.ID(), Arriving: true}
	err := m.copyPages()
	for refusal(err).Code == "position_mismatch" { // A page was stored although its answer was lost.
		err = m.copyPages()
	}
	if err != nil {
		return err
	}
	return m.refresh(&m.to)
}

func (m *mover) copyPages() error {
	sender := link.Sender{Link: broker.MoveLink, History: m.from.Source.ID(), Partitions: uint32(len(m.from.Ranges))}
	var stored link.Opened
	if err := m.post(&m.to, "/link-open", sender, &stored); err != nil {
		return err
	}
	q := link.Query{Positions: stored.Positions, Bytes: min(stored.Bytes, movePageBytes)}
	var earlier []link.Range // of the last page
	for more := true; more; q.First++ {
		page, err := m.read(&m.from, q)
		if err != nil || (len(page.Parts) == 0 && !page.More) {
			return err
		}
		count := 0
		for i := range page.Parts {
			part := &page.Parts[i]
			part.To.Lineage = "" // or a second writer would keep it; a move never goes on from a fork
			part.Into, part.From = part.Partition, q.Positions[part.Partition]
			q.Positions[part.Partition] = part.To
			count += int(part.Count)
		}
		// Beside its producers, each page of a compacted topic may leave some of the newest messages to the next.
		more = page.More && !slices.EqualFunc(q.Positions, earlier, func(at link.Position, held link.Range) bool {
			return at.Next >= held.Next
		})
		earlier = page.Ranges
		page.Sender = sender
		page.Ranges = nil
		write := call{method: http.MethodPost, path: m.to.path("/link-write"), body: page.Encode(), repeat: true}
		if _, _, err := m.to.client.do(m.ctx, write); err != nil {
			return err
		}
		m.progress.add(count, page.Bytes)
	}
	return nil
}

func (m *mover) read(e *moveTopic, q link.Query) (*link.Page, error) {
	q.Source = e.Source
	body, _ := json.Marshal(q) // It has only texts and numbers.
	ask := call{method: http.MethodPost, path: e.path("/link-read"), body: body, repeat: true, asks: true}
	body, _, err := e.client.do(m.ctx, ask)
	if err != nil {
		return nil, err
	}
	page, err := link.DecodePage(body)
	switch {
	case err != nil:
		return nil, err
	case page.Source != e.Source || len(page.Ranges) != len(q.Positions):
		return nil, fmt.Errorf("topic %s has grown, or was made anew", e.name)
	case page.Diverged != nil:
		return nil, conflictf("topic %s no longer has what was copied, as after a restore: begin anew", e.name)
	}
	return page, nil
}

// copyPositions gives each partition its groups' offsets, its writers and its floor.
func (m *mover) copyPositions() error {
	for n, held := range m.from.Ranges {
		var has struct {
			Offsets []struct {
				Group    string `json:"group"`
				Offset   uint64 `json:"offset"`
				Metadata string `json:"metadata"`
			}
			Writers []json.RawMessage
		}
		ask := getCall(m.from.path("/move"), url.Values{"partition": {strconv.Itoa(n)}})
		if err := m.from.client.fetch(m.ctx, ask, &has); err != nil {
			return err
		}
		known := map[uint64]uint64{}
		translate := func(offset uint64) (_ uint64, err error) {
			if _, ok := known[offset]; !ok {
				known[offset], err = m.translate(n, offset)
			}
			return known[offset], err
		}
		floor, err := translate(held.Earliest)
		for i := 0; i < len(has.Offsets) && err == nil; i++ {
			o := &has.Offsets[i]
			if o.Offset < held.Earliest {
				m.note("group %s had not read messages that are deleted; it goes on with the oldest", o.Group)
			}
			o.Offset, err = translate(max(o.Offset, held.Earliest))
		}
		if err == nil {
			err = adopt(m, n, "offsets", has.Offsets)
		}
		if err == nil {
			err = adopt(m, n, "writers", has.Writers)
		}
		if err == nil && floor > m.to.Ranges[n].Earliest { // These were deleted after they had been copied.
			err = m.step(&m.to, "trim", map[string]any{"partition": n, "before_offset": floor})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func adopt[T any](m *mover, partition int, field string, list []T) error {
	for some := range slices.Chunk(list, moveListMax) {
		if err := m.step(&m.to, "adopt", map[string]any{"partition": partition, field: some}); err != nil {
			return err
		}
	}
	return nil
}

// translate returns the offset in the copy of the first message at or after an offset of the old topic.
//
// Counted from the end, that is the same place unless compaction or a repair has left holes, which the copy lacks. Then
// it is later. The holes may have grown since the copy was made, so the message is looked for.
func (m *mover) translate(partition int, offset uint64) (uint64, error) {
	oldEnd, newEnd := m.from.Ranges[partition].Next, m.to.Ranges[partition].Next
	var wanted uint32
	offset, err := m.find(&m.from, partition, offset, func(sum uint32) bool {
		wanted = sum
		return true
	})
	if err != nil {
		return 0, err
	}
	least := newEnd - min(oldEnd-offset, newEnd)
	at, err := m.find(&m.to, partition, least, func(sum uint32) bool { return sum == wanted })
	if at == newEnd { // The copy has deleted it, and so all before it.
		at = least
	}
	return at, err
}

// find returns the offset of the first message from an offset on whose checksum fits, or the partition's end. Beyond
// the first message the partition must have no holes.
func (m *mover) find(e *moveTopic, partition int, offset uint64, fits func(sum uint32) bool) (uint64, error) {
	q := link.Query{Positions: make([]link.Position, len(e.Ranges)), First: uint32(partition), Bytes: 1}
	for i, held := range e.Ranges {
		q.Positions[i].Next = held.Next
	}
	end := e.Ranges[partition].Next
	for q.Positions[partition].Next = offset; q.Positions[partition].Next < end; q.Bytes = movePageBytes {
		page, err := m.read(e, q)
		if err != nil {
			return 0, err
		}
		sums, err := page.Sums()
		if err != nil {
			return 0, err
		}
		for _, part := range page.Parts {
			if int(part.Partition) != partition {
				return 0, fmt.Errorf("topic %s has changed although it was closed", e.name)
			}
			if i := slices.IndexFunc(sums, fits); i >= 0 {
				return part.Offset + uint64(i), nil
			}
			q.Positions[partition] = part.To
		}
	}
	return end, nil
}
