package engine

import (
	"encoding/binary"
	"fmt"

	"ayder/internal/codec"
	"ayder/internal/record"
)

const journalsTag = 45

// captureJournals captures the progress of the shard's journaled pipelines. Numbers without a size are uvarints.
//
//	extension 45  pipelines u32 | × progress, by rising ids
//	progress      id u32 | topic | partition: where it writes | steps | rows | lost | summary, as in the command
//	              has_save u8 | first | next: of the journal | gaps | × ( first | next ) | positions | × position
//	              journal | state_size | journal and state as in extension 6, until there is a save
//	position      source u8 | topic | partition | offset | how far that is beyond the saved one
func captureJournals(c *Capture) encoder {
	return c.progress(true, (*capturedProgress).appendJournaled)
}

func restoreJournals(e *Engine, d *codec.Reader) error {
	return e.restoreEachProgress(d, (*capturedProgress).restoreJournaled)
}

func (c *capturedProgress) appendJournaled(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, c.id)
	dst = appendUvarints(dst, uint64(c.into.Topic), uint64(c.into.Partition), c.Steps, c.Rows, c.Lost)
	dst = append(c.Summary.appendTo(dst), flagIf(c.HasSave, 1))
	dst = appendUvarints(dst, c.JournalFirst, c.JournalNext, uint64(len(c.gaps)))
	for _, g := range c.gaps {
		dst = appendUvarints(dst, g.First, g.Next)
	}
	dst = appendUvarints(dst, uint64(len(c.Positions)))
	for _, at := range c.Positions {
		dst = append(dst, at.Source)
		dst = appendUvarints(dst, uint64(at.Topic), uint64(at.Partition), at.Offset, at.Offset-at.Saved)
	}
	return c.appendState(appendUvarints(dst, uint64(len(c.Journal)), uint64(len(c.State))))
}

func (c *capturedProgress) restoreJournaled(d *codec.Reader) error {
	c.Journaled = true
	c.into = record.Stream{Topic: readUint32(d), Partition: readUint32(d)}
	c.Steps = d.Uvarint()
	c.Rows = d.Uvarint()
	c.Lost = d.Uvarint()
	c.Summary = readSummary(d)
	c.HasSave = d.Bool()
	c.JournalFirst = d.Uvarint()
	c.JournalNext = d.Uvarint()
	end := uint64(0)
	for range readCount(d) {
		g := Gap{d.Uvarint(), d.Uvarint()}
		d.Require(end <= g.First && g.First < g.Next && g.Next <= c.JournalNext)
		c.gaps, end = append(c.gaps, g), g.Next
	}
	for range readCount(d) {
		at := PipelinePosition{Source: d.Uint8(), Topic: readUint32(d), Partition: readUint32(d), Offset: d.Uvarint()}
		at.Saved = at.Offset - d.Uvarint()
		d.Require(at.Topic == 0 || possibleStream(at.Topic, at.Partition))
		if err := c.addPosition(at); err != nil {
			return err
		}
	}
	journal, state := readUint32(d), readUint32(d)
	if c.JournalFirst > c.JournalNext || (c.HasSave && journal|state != 0) || (!c.HasSave && c.JournalFirst > 0) {
		return fmt.Errorf("a journal from %d to %d is impossible", c.JournalFirst, c.JournalNext)
	}
	return c.restoreState(d, journal, state)
}
