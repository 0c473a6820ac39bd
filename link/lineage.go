package link

import (
	"slices"
	"sort"
	"strconv"
	"strings"

	"ayder/broker"
	"ayder/engine"
)

// lineage says which epochs of the source have stored the messages before a position. An epoch (broker.LogEpoch) is
// what one process has written in one term, and has a random id. So a lineage is like Kafka's leader epoch cache,
// except that two epochs cannot be ordered by their ids.
//
// A source that has been restored or cloned compares a lineage with its own epochs, and so finds the fork: the
// offset at which its log diverges from the one that was copied. That needs neither a message's own timestamp nor a
// right clock. It goes by the times of frames, which are the log's entries, and whose times never decrease.
type lineage struct {
	lastFrameMs uint64         // the time of the frame that has the last message
	entries     []lineageEntry // the latest first
}

// lineageEntry covers a partition's messages from its start offset up to that of the next later entry.
type lineageEntry struct {
	epochID     string
	startOffset uint64
}

// parseLineage returns an empty lineage for a text that it cannot read.
func parseLineage(text string) (l lineage) {
	fields := strings.Split(text, ".")
	lastFrameMs, err := strconv.ParseUint(fields[0], 36, 64)
	if err != nil {
		return lineage{}
	}
	for _, f := range fields[1:] {
		startOffset, err := strconv.ParseUint(f[min(len(f), broker.EpochIDBytes):], 36, 64)
		if err != nil {
			return lineage{}
		}
		l.entries = append(l.entries, lineageEntry{f[:broker.EpochIDBytes], startOffset})
	}
	l.lastFrameMs = lastFrameMs
	return l
}

// String leaves out the oldest entries if they do not fit.
func (l lineage) String() string {
	if len(l.entries) == 0 {
		return ""
	}
	text := strconv.FormatUint(l.lastFrameMs, 36)
	for _, e := range l.entries {
		longer := text + "." + e.epochID + strconv.FormatUint(e.startOffset, 36)
		if len(longer) > lineageBytesMax {
			break
		}
		text = longer
	}
	return text
}

// assign gives the messages from an offset on to an epoch, and drops the entries that this leaves empty.
func (l *lineage) assign(epochID string, startOffset, frameMs uint64) {
	for len(l.entries) > 0 && l.entries[0].epochID != epochID && l.entries[0].startOffset >= startOffset {
		l.entries = l.entries[1:]
	}
	if len(l.entries) == 0 || l.entries[0].epochID != epochID {
		l.entries = append([]lineageEntry{{epochID, startOffset}}, l.entries...)
	}
	l.lastFrameMs = frameMs
}

// assignCurrent notes that the current epoch has seen the partition at an offset, so that a divergence is noticed
// even before a message follows. lastMs is the time of a frame in the source's log.
func (l *lineage) assignCurrent(current broker.LogEpoch, offset, lastMs uint64) {
	l.assign(current.ID, offset, max(lastMs, current.AfterMs+1))
}

// epochs has the oldest first. Each has written the frames that are later than its AfterMs, up to the next one's.
type epochs []broker.LogEpoch

// indexAt finds the epoch that has written a frame of this time. It returns -1 if the frame is older than all.
func (all epochs) indexAt(frameMs uint64) int {
	return sort.Search(len(all), func(i int) bool { return all[i].AfterMs >= frameMs }) - 1
}

// extendLineage adds the messages of a frame. Those from before the oldest epoch count as that one's, since every
// log with that epoch has them too.
func (all epochs) extendLineage(l *lineage, startOffset, frameMs uint64) {
	i := all.indexAt(frameMs)
	if len(all) == 0 || (i < 0 && len(l.entries) > 0 && l.entries[0].epochID != all[0].ID) {
		*l = lineage{} // epochs are missing between its latest entry and this one
	}
	if len(all) > 0 {
		l.assign(all[max(i, 0)].ID, startOffset, frameMs)
	}
}

// divergesFrom reports that a lineage ends outside this log. That shows even when the last message itself is gone.
func (all epochs) divergesFrom(l lineage) bool {
	i := all.indexAt(l.lastFrameMs)
	return len(l.entries) > 0 && i >= 0 && all[i].ID != l.entries[0].epochID
}

func (all epochs) divergesFromPosition(at Position) bool {
	return all.divergesFrom(parseLineage(at.Lineage))
}

func storedRange(c *broker.Call, r broker.Reader, p *engine.Partition, offsets Range) broker.StoredRange {
	return broker.StoredRange{
		Broker: c.Broker(), Reader: r, Stream: p.Stream(), Earliest: offsets.Earliest, Next: offsets.Next,
	}
}

// fork is the position at which the source's log diverges from the one that was copied.
type fork struct {
	Position
	epochIndex int // of the one that has stored the source's message there, or will
}

// findFork returns nil unless the position's lineage proves where the fork is. As in Kafka's truncation by leader
// epoch, it is where the latest epoch that both sides know has ended, on the side where that is earlier.
// lacksLastMessage says that the source is known to lack the message before the position.
func (all epochs) findFork(p broker.StoredRange, at Position, lacksLastMessage bool) (*fork, error) {
	l := parseLineage(at.Lineage)
	if len(l.entries) == 0 || len(all) == 0 {
		return nil, nil
	}
	offset, common := at.Next, -1
	for ; len(l.entries) > 0; l.entries = l.entries[1:] {
		common = slices.IndexFunc(all, func(in broker.LogEpoch) bool { return in.ID == l.entries[0].epochID })
		if common >= 0 {
			break
		}
		offset = min(offset, l.entries[0].startOffset)
	}
	if common >= 0 && common < len(all)-1 {
		end, err := p.OffsetForTime(all[common+1].AfterMs + 1)
		if err != nil {
			return nil, err
		}
		offset = min(offset, end)
	}
	last, lastMs, err := p.FirstMessageFrom(max(offset, 1) - 1)
	if err != nil {
		return nil, err
	}
	if last >= offset {
		lastMs = 0
	}
	next, nextMs, err := p.FirstMessageFrom(offset)
	f := &fork{Position{Next: offset, Lost: at.Lost}, len(all) - 1}
	if next < p.Next {
		f.epochIndex = all.indexAt(nextMs)
	}
	switch {
	case err != nil:
		return nil, err
	case common < 0 && (offset > p.Earliest || f.epochIndex < 0): // the lineage does not reach back far enough
		return nil, nil
	case offset > p.Next, lacksLastMessage && offset == at.Next, lastMs > l.lastFrameMs:
		return nil, nil // one epoch has written two logs, as when a VM is restored from a memory snapshot
	case offset == at.Next:
		f.Sum = at.Sum
	}
	l.assignCurrent(all[len(all)-1], offset, lastMs)
	f.Lineage, f.epochIndex = l.String(), max(f.epochIndex, 0)
	return f, nil
}
