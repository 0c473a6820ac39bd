package main

import (
	"fmt"

	"ayder/test/testkit"
)

// owned is a topic with a single writer, which knows every message and can predict every offset. Messages acknowledged
// before they were durable are visible or will be; earlier ones, and all that were acknowledged as durable, are
// visible.
type owned struct {
	topic  string
	rocket bool // it is empty after a restart
	parts  []part
}

// part is what a partition has to hold.
type part struct {
	floor     int    // messages below it were deleted
	sure      int    // messages below it are visible
	committed int    // by the group that has the client's name
	notes     []note // by offset
}

func (o *owned) messages() (n int) {
	for i := range o.parts {
		n += len(o.parts[i].notes)
	}
	return n
}

// stored notes an answer to a produce of notes, which had to get the next offset of its partition.
func (o *owned) stored(notes []note, partition int, offset uint64, durable bool) error {
	if partition >= len(o.parts) {
		return fmt.Errorf("%s has no partition %d", o.topic, partition)
	}
	p := &o.parts[partition]
	if int(offset) != len(p.notes) {
		return fmt.Errorf("%s, partition %d: %s was given offset %d, not %d",
			o.topic, partition, notes[0].id(), offset, len(p.notes))
	}
	p.notes = append(p.notes, notes...)
	if durable || o.rocket {
		p.sure = len(p.notes)
	}
	return nil
}

// compare holds messages against what has to be at an offset.
func (o *owned) compare(partition, offset int, messages []testkit.Message) error {
	p := &o.parts[partition]
	for i := range messages {
		m := &messages[i]
		n, err := read(o.topic, m)
		switch {
		case err != nil:
			return err
		case int(m.Offset) != offset+i || m.Partition != partition:
			return fmt.Errorf("%s: partition %d, offset %d came in place of %d, %d",
				o.topic, m.Partition, m.Offset, partition, offset+i)
		case offset+i >= len(p.notes) || p.notes[offset+i] != n:
			return fmt.Errorf("%s, partition %d, offset %d: %s should not be there",
				o.topic, partition, m.Offset, n.id())
		}
	}
	return nil
}

// compareAll reads all partitions to their ends.
func (o *owned) compareAll(c *client) error {
	if o.rocket && c.restarted {
		return nil
	}
	for i := range o.parts {
		p := &o.parts[i]
		for next := p.floor; next < len(p.notes); {
			page, err := c.page(get("/broker/consume/%s/audit/%d?encoding=b64&offset=%d&limit=1000", o.topic, i, next))
			if err == nil {
				err = o.compare(i, next, page.Messages)
			}
			if err != nil {
				return err
			}
			if page.Count == 0 {
				return fmt.Errorf("%s, partition %d: ends at offset %d, not %d", o.topic, i, next, len(p.notes))
			}
			next = int(page.Next)
		}
	}
	return nil
}
