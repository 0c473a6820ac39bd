package engine

// The dead-letter topic may belong to another shard, so no single frame can move a message there. A move takes three:
//
//  1. BeginMove notes where that topic ends.
//  2. The letters are appended to it, each with its receipt and with record.FlagLetter.
//  3. EndMove removes their jobs.
//
// Whoever finds a move open first reads the topic from the noted offset. If letters of this group are there, step 2
// is done. So no letter is lost or written twice, however long the server was down in between.

// Exhausted is a message that was given up.
type Exhausted struct {
	Receipt
	Attempts uint32
	Reason   string
}

// HasExhausted reports whether there is anything to move to the dead-letter topic.
func (d *Dispatcher) HasExhausted() bool { return d.state.counts[jobExhausted] > 0 }

// Exhausted lists at most n messages that wait to be moved, oldest first.
func (d *Dispatcher) Exhausted(n int) (all []Exhausted) {
	for len(d.exhausted) > 0 && d.state.job(d.exhausted[0]).state != jobExhausted {
		d.exhausted = d.exhausted[1:]
	}
	for _, ref := range d.exhausted {
		if len(all) == n {
			break
		}
		if j := d.state.job(ref); j.state == jobExhausted {
			all = append(all, Exhausted{Receipt{d.state.ID, ref, j.deliveries}, j.attempts(), j.reason})
		}
	}
	return all
}

// OpenMove is the earliest place where the open move's letters can begin. It returns false if no move is open, or if
// its topic was deleted.
func (d *Dispatcher) OpenMove() (QueueRef, bool) {
	b := d.state.move
	return b, b != QueueRef{} && d.engine().Partition(b.Stream) != nil
}

// BeginMove opens a move in p, unless one is open. flagged reports whether the move's letters can be known by
// record.FlagLetter, which is false only for one that an early release has left open.
func (d *Dispatcher) BeginMove(p *Partition) (from QueueRef, flagged bool) {
	if _, open := d.OpenMove(); !open {
		d.change(queueChange{kind: changeMove, ref: QueueRef{p.stream, p.Next()}, n: 1})
	}
	return d.state.move, d.state.flagged
}

// EndMove closes the open move, whose letters lie from offset first to before end. It makes at most two changes more
// than there are letters.
func (d *Dispatcher) EndMove(letters []Receipt, first, end uint64) {
	n := uint64(0)
	for _, r := range letters {
		if j := d.state.job(r.QueueRef); j.state == jobExhausted {
			d.finish(changeMoved, r.QueueRef, j)
			n++
		}
	}
	behind := QueueRef{d.state.move.Stream, first} // the group's earlier letters
	if l := d.state.findLane(behind.Stream); l != nil {
		behind.Offset = l.written
	}
	d.change(queueChange{kind: changeLetters, ref: QueueRef{behind.Stream, first}, n: n, to: end})
	if n > 0 && behind.Offset < first && d.state.flagged {
		d.change(queueChange{kind: changeForeign, ref: behind, to: first})
	}
}

// Redrive gives the group its dead letters back, and returns their number. It makes at most DeadTopics changes.
func (d *Dispatcher) Redrive() (letters uint64) {
	for i := range d.state.dead {
		if l := &d.state.dead[i]; l.end < l.written { // l.letters may be an estimate
			letters += l.deadLetters(d.engine().floorOf(l.stream))
			d.change(queueChange{kind: changeRedrive, ref: QueueRef{Stream: l.stream}})
		}
	}
	return letters
}

// DeadTopics is how many topics hold dead letters of the group.
func (d *Dispatcher) DeadTopics() int { return len(d.state.dead) }
