package engine

// The dead-letter topic may belong to another shard, so no single frame can move a message there. A burial takes three:
//
//  1. BeginBurial notes where that topic ends.
//  2. The letters are appended to it, each with its receipt.
//  3. EndBurial removes their jobs.
//
// Whoever finds a burial open first reads the topic from the noted offset. If letters of this group are there, step 2
// is done. So no letter is lost or written twice, however long the server was down in between.

// Dying is a message that was given up.
type Dying struct {
	Receipt
	Reason string
}

// HasDying reports whether there is anything to bury.
func (d *Dispatcher) HasDying() bool { return d.state.counts[jobDying] > 0 }

// Dying lists at most n messages that wait for their burial, oldest first.
func (d *Dispatcher) Dying(n int) (all []Dying) {
	for len(d.dying) > 0 && d.state.job(d.dying[0]).state != jobDying {
		d.dying = d.dying[1:]
	}
	for _, ref := range d.dying {
		if len(all) == n {
			break
		}
		if j := d.state.job(ref); j.state == jobDying {
			all = append(all, Dying{Receipt{d.state.ID, ref, j.attempts}, d.state.reasons[ref]})
		}
	}
	return all
}

// Burial is the earliest place where the open burial's letters can begin. It returns false if no burial is open, or if
// its topic was deleted.
func (d *Dispatcher) Burial() (QueueRef, bool) {
	b := d.state.burial
	return b, b != QueueRef{} && d.engine().Partition(b.Stream) != nil
}

// BeginBurial opens a burial in p, unless one is open.
func (d *Dispatcher) BeginBurial(p *Partition) QueueRef {
	if _, open := d.Burial(); !open {
		d.change(queueChange{kind: changeBury, ref: QueueRef{p.stream, p.Next()}})
	}
	return d.state.burial
}

// EndBurial closes the open burial, whose letters lie from offset first to before end.
func (d *Dispatcher) EndBurial(letters []Receipt, first, end uint64) {
	n := uint64(0)
	for _, r := range letters {
		if j := d.state.job(r.QueueRef); j.state == jobDying {
			d.finish(changeBuried, r.QueueRef, j)
			n++
		}
	}
	d.change(queueChange{kind: changeLetters, ref: QueueRef{d.state.burial.Stream, first}, n: n, to: end})
}

// Redrive gives the group its dead letters back, and returns their number. It makes at most DeadTopics changes.
func (d *Dispatcher) Redrive() (letters uint64) {
	for i := range d.state.dead {
		if l := &d.state.dead[i]; l.letters > 0 {
			letters += l.deadLetters(d.engine().floorOf(l.stream))
			d.change(queueChange{kind: changeRedrive, ref: QueueRef{Stream: l.stream}})
		}
	}
	return letters
}

// DeadTopics is how many topics hold dead letters of the group.
func (d *Dispatcher) DeadTopics() int { return len(d.state.dead) }
