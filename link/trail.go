package link

import (
	"slices"
	"sort"
	"strconv"
	"strings"

	"ayder/broker"
	"ayder/broker/eval"
	"ayder/engine"
	"ayder/internal/record"
)

// trail says which runs of the source have stored the messages before a position. A source that has been restored or
// cloned compares it with its own runs, and so finds the fork: the offset at which the two histories part. Neither a
// message's own time nor a right clock is needed for that.
type trail struct {
	storedMs uint64 // the time of the frame of the last message
	legs     []leg  // the latest first
}

// leg is the messages of one run in a partition. They end where the next leg begins.
type leg struct {
	run   string
	first uint64
}

// parseTrail returns an empty trail for a text that it cannot read.
func parseTrail(text string) (t trail) {
	fields := strings.Split(text, ".")
	storedMs, err := strconv.ParseUint(fields[0], 36, 64)
	if err != nil {
		return trail{}
	}
	for _, f := range fields[1:] {
		first, err := strconv.ParseUint(f[min(len(f), broker.RunIDBytes):], 36, 64)
		if err != nil {
			return trail{}
		}
		t.legs = append(t.legs, leg{f[:broker.RunIDBytes], first})
	}
	t.storedMs = storedMs
	return t
}

// String leaves out the oldest legs if they do not fit.
func (t trail) String() string {
	if len(t.legs) == 0 {
		return ""
	}
	text := strconv.FormatUint(t.storedMs, 36)
	for _, l := range t.legs {
		longer := text + "." + l.run + strconv.FormatUint(l.first, 36)
		if len(longer) > trailBytesMax {
			break
		}
		text = longer
	}
	return text
}

// enter notes that the messages from an offset on are a run's.
func (t *trail) enter(run string, first, storedMs uint64) {
	for len(t.legs) > 0 && t.legs[0].run != run && t.legs[0].first >= first {
		t.legs = t.legs[1:]
	}
	if len(t.legs) == 0 || t.legs[0].run != run {
		t.legs = append([]leg{{run, first}}, t.legs...)
	}
	t.storedMs = storedMs
}

// arrive notes that the present run has seen the partition at an offset, so that another history is noticed even before
// a message follows. The log has a frame of lastMs.
func (t *trail) arrive(now broker.Run, offset, lastMs uint64) {
	t.enter(now.ID, offset, max(lastMs, now.AfterMs+1))
}

// runs is those of a source, oldest first.
type runs []broker.Run

// at returns the index of the run that has written a frame of this time, or -1 if that is older than all.
func (rs runs) at(frameMs uint64) int {
	return sort.Search(len(rs), func(i int) bool { return rs[i].AfterMs >= frameMs }) - 1
}

// extend adds the messages of a frame to a trail. Those from before the oldest run count as that one's, since every
// log with that run has them too.
func (rs runs) extend(t *trail, first, frameMs uint64) {
	i := rs.at(frameMs)
	if len(rs) == 0 || (i < 0 && len(t.legs) > 0 && t.legs[0].run != rs[0].ID) {
		*t = trail{} // runs are missing between its last leg and this one
	}
	if len(rs) > 0 {
		t.enter(rs[max(i, 0)].ID, first, frameMs)
	}
}

// disown reports that a trail ends outside this log. That shows even when the message itself is gone.
func (rs runs) disown(t trail) bool {
	i := rs.at(t.storedMs)
	return len(t.legs) > 0 && i >= 0 && rs[i].ID != t.legs[0].run
}

func (rs runs) disownPosition(at Position) bool { return rs.disown(parseTrail(at.Trail)) }

// shelf is the messages that a partition holds, for a search by the times of their frames.
type shelf struct {
	call   *broker.Call
	reader broker.Reader
	stream record.Stream
	Range
}

func shelfOf(c *broker.Call, r broker.Reader, p *engine.Partition, held Range) shelf {
	return shelf{c, r, p.Stream(), held}
}

// stored returns the first message from an offset on, or Next if there is none, and the time of its frame.
func (s shelf) stored(offset uint64) (found, frameMs uint64, err error) {
	found = max(offset, s.Earliest)
	if found >= s.Next {
		return s.Next, 0, nil
	}
	seen := false
	_, err = s.reader.Read(s.stream, found, s.Next, true, func(sec record.Section) bool {
		if eval.IsGap(&sec) {
			found = min(max(found, sec.Base), s.Next)
			return true
		}
		seen, frameMs = sec.Base <= found, sec.FrameMs
		return false
	})
	if err == nil && !seen && found < s.Next {
		err = s.call.Broker().WhyMissing(s.stream, found)
	}
	return found, frameMs, err
}

// since returns the offset from which on all messages were stored at a time or later.
func (s shelf) since(ms uint64) (offset uint64, err error) {
	n := sort.Search(int(s.Next-s.Earliest), func(i int) bool {
		if err != nil {
			return true
		}
		var found, frameMs uint64
		found, frameMs, err = s.stored(s.Earliest + uint64(i))
		return found == s.Next || frameMs >= ms
	})
	return s.Earliest + uint64(n), err
}

// fork is where a position's history and the source's part.
type fork struct {
	Position
	run int // that has stored the source's message there, or will
}

// fork returns nil unless the trail proves where that is. refuted says that the source is known to lack the message
// before the position.
func (rs runs) fork(s shelf, at Position, refuted bool) (*fork, error) {
	t := parseTrail(at.Trail)
	if len(t.legs) == 0 || len(rs) == 0 {
		return nil, nil
	}
	offset, common := at.Next, -1
	for ; len(t.legs) > 0; t.legs = t.legs[1:] {
		if common = slices.IndexFunc(rs, func(r broker.Run) bool { return r.ID == t.legs[0].run }); common >= 0 {
			break
		}
		offset = min(offset, t.legs[0].first)
	}
	if common >= 0 && common < len(rs)-1 {
		end, err := s.since(rs[common+1].AfterMs + 1)
		if err != nil {
			return nil, err
		}
		offset = min(offset, end)
	}
	last, lastMs, err := s.stored(max(offset, 1) - 1)
	if err != nil {
		return nil, err
	}
	if last >= offset {
		lastMs = 0
	}
	next, nextMs, err := s.stored(offset)
	f := &fork{Position{Next: offset, Lost: at.Lost}, len(rs) - 1}
	if next < s.Next {
		f.run = rs.at(nextMs)
	}
	switch {
	case err != nil:
		return nil, err
	case common < 0 && (offset > s.Earliest || f.run < 0): // the trail does not reach back far enough
		return nil, nil
	case offset > s.Next, refuted && offset == at.Next, lastMs > t.storedMs:
		return nil, nil // one run has gone two ways, as when a machine is set back together with its memory
	case offset == at.Next:
		f.Sum = at.Sum
	}
	t.arrive(rs[len(rs)-1], offset, lastMs)
	f.Trail, f.run = t.String(), max(f.run, 0)
	return f, nil
}
