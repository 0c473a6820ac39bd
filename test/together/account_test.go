package together

import (
	"errors"
	"fmt"
	"strings"

	"ayder/test/testkit"
)

// partitionID names a partition of the followed writer, by its topic's name in the model.
type partitionID struct {
	topic  string
	number int
}

func (p partitionID) String() string { return fmt.Sprintf("%s/%d", p.topic, p.number) }

func (p partitionID) of(m *model) *partition { return m.partition(p.topic, p.number) }

func partitionsOf(m *model, topics []string) (all []partitionID) {
	for _, name := range topics {
		for i := range m.topics[name].partitions {
			all = append(all, partitionID{name, i})
		}
	}
	return all
}

// account is what one reader has had. Messages count by their content, because a restore gives offsets out again.
type account struct {
	settled map[message]bool    // it has got them, or has missed them by right
	reached map[partitionID]int // behind the last message that it has got of the surviving history
	latest  partitionID         // of its last message
	owed    map[partitionID]int // the positions for which it is owed the notice of a restore
	crosses bool                // it has not caught up since the last restore
}

func newAccount() account {
	return account{settled: map[message]bool{}, reached: map[partitionID]int{}, owed: map[partitionID]int{}}
}

// audit judges what one reader has got so far. The load must be idle, and every node must run.
type audit struct {
	*trial
	reader *reader
	*account
	now    *model
	floors map[partitionID]int // asked for after the inbox was taken, so none is lower than the reader has found it
}

// auditReaders ends the trial if a reader has skipped a message, or was told what is not true.
func (tr *trial) auditReaders() {
	for _, r := range tr.readers {
		_ = tr.auditReader(r) // it may be behind
	}
}

// settleReaders also waits until each reader has all that it is owed.
func (tr *trial) settleReaders() {
	tr.releaseReaders()
	tr.writeToReaders() // so none can be at the end without having read on
	for _, r := range tr.readers {
		tr.await(r.name+" does not catch up", func() error { return tr.auditReader(r) })
		r.account.crosses = false
	}
	tr.counts.add("times that all readers had caught up", 1)
}

// auditReader returns what the reader still lacks.
func (tr *trial) auditReader(r *reader) (lacks error) {
	a := audit{tr, r, &r.account, tr.followedWriter().now, map[partitionID]int{}}
	for _, got := range r.takeInbox() {
		switch {
		case r.can(watchesKeys):
			a.resetOfKeys(got.Reason)
		case got.Value != "":
			a.message(got)
		case len(got.Resets) == 0:
			a.fail("has a reset event that does not say what it has lost: %+v", got)
		}
		for _, notice := range got.Resets {
			a.notice(notice)
		}
	}
	if r.can(watchesKeys) {
		return r.compareKeys(a.now)
	}
	for _, p := range partitionsOf(a.now, r.topics) {
		lacks = errors.Join(lacks, a.partition(p))
	}
	return lacks
}

func (a audit) fail(format string, args ...any) {
	a.fatalf("%s %s", a.reader.name, fmt.Sprintf(format, args...))
}

func (a audit) find(topic string, number int) partitionID {
	name := strings.TrimPrefix(topic, a.followedWriter().name(""))
	if t := a.now.topics[name]; t == nil || number >= len(t.partitions) {
		a.fail("has heard of %s/%d, which does not exist", topic, number)
	}
	return partitionID{name, number}
}

func (p *partition) has(got arrival) bool {
	return got.Offset < len(p.messages) && p.messages[got.Offset].value() == got.Value
}

func (a audit) message(got arrival) {
	p := a.find(got.Topic, got.Partition)
	a.latest = p
	switch {
	case p.of(a.now).has(got):
		a.settled[p.of(a.now).messages[got.Offset]] = true
		a.reached[p] = max(a.reached[p], got.Offset+1)
		a.counts.add("messages read by "+a.reader.name, 1)
	case !a.crosses || !p.of(a.fork.before).has(got): // it may have had the rest of a page from before the restore
		a.fail("has got %.30q at offset %d of %s, which is not there", got.Value, got.Offset, p)
	}
}

func (a audit) notice(n reset) {
	p := a.find(n.Topic, n.Partition)
	a.counts.add("notices checked: "+n.Reason, 1)
	switch n.Reason {
	case "deleted":
		if n.From >= n.To {
			a.fail("is told of a loss of nothing: %+v", n)
		}
		a.lose(p, n.From, n)
	case "restored":
		if a.fork == nil || n.From <= a.fork.ends[p] || n.From > len(p.of(a.fork.before).messages) {
			a.fail("is told of a restore, but none has taken its position back: %+v", n)
		}
		// A reader of a branch that the restored log has never heard of is not told where the two have parted.
		if end := a.fork.ends[p]; n.To > end && n.To <= a.floor(p) {
			a.lose(p, end, n) // The server cannot search below the floor, so it names that.
		} else if a.reader.can(toldExactly) && n.To != end && (n.To > end || !a.fork.again) {
			a.fail("is told %+v, but the log went back to offset %d", n, end)
		}
		delete(a.owed, p)
	case "recreated":
		if !a.crosses || !a.fork.again {
			a.fail("is told that its topic is another, but it is not: %+v", n)
		}
		a.lose(p, 0, n)
		delete(a.owed, p)
	default: // The repairs of a trial lose nothing.
		a.fail("is told of a loss that has not happened: %+v", n)
	}
}

// lose settles the messages from an offset up to the one at which a notice has the reader go on.
func (a audit) lose(p partitionID, from int, n reset) {
	if floor := a.floor(p); n.To > floor {
		a.fail("is told %+v, which skips messages that are there: %s begins at offset %d", n, p, floor)
	}
	for _, m := range p.of(a.now).messages[from:n.To] {
		a.settled[m] = true
	}
}

func (a audit) resetOfKeys(reason string) {
	a.counts.add("resets of a watch checked: "+reason, 1)
	if reason != "compacted" && !a.crosses {
		a.fail("is reset with the reason %q, but there has been no restore", reason)
	}
}

// partition demands each message that compaction must keep.
func (a audit) partition(p partitionID) (lacks error) {
	messages, compacts := p.of(a.now).messages, a.now.topics[p.topic].policy.compacts()
	newest := (&partition{messages: messages}).newest()
	for at, m := range messages {
		if a.settled[m] || m.null || (compacts && newest[m.key] != at) {
			continue
		}
		switch passed, gone := at < a.reached[p], at < a.floor(p); {
		case passed && !gone:
			a.fail("has skipped %s, at offset %d of %s, which is still there: it has read on to offset %d",
				m.mark(), at, p, a.reached[p])
		case gone && !a.reader.can(toldOfLosses):
			if passed { // until then, a restore may bring it back
				a.settled[m] = true
				a.counts.add("messages that the floor had passed, for readers without notices", 1)
			}
		case lacks == nil:
			lacks = fmt.Errorf("it has neither %s, at offset %d of %s, nor a notice of its loss; the floor is %d, "+
				"and it has read on to offset %d", m.mark(), at, p, a.floor(p), a.reached[p])
		}
	}
	if a.owed[p] > 0 && !a.reader.can(toldExactly) && a.owed[p] <= a.floor(p) {
		delete(a.owed, p) // To a Kafka client, an epoch that ends at the floor has lost nothing below that.
	}
	if lacks == nil && a.owed[p] > 0 {
		return fmt.Errorf("it has not been told that %s went back to offset %d", p, a.fork.ends[p])
	}
	return lacks
}

// floor is the highest that any node has. Without retention the model knows it.
func (a audit) floor(p partitionID) int {
	if !a.now.topics[p.topic].policy.hasRetention() {
		return p.of(a.now).floor
	}
	if _, known := a.floors[p]; !known {
		for _, n := range a.nodes {
			a.await(n.ID+" does not describe "+p.topic, func() error { return a.askForFloor(n, p) })
		}
	}
	return a.floors[p]
}

func (a audit) askForFloor(n *node, p partitionID) error {
	a.revive()
	client, err := testkit.Dial(n.Addr())
	if err != nil {
		return err
	}
	defer client.Close()
	floor, _, err := comparison{client: client}.bounds(a.followedWriter().name(p.topic), p.number)
	a.floors[p] = max(a.floors[p], floor)
	return err
}
