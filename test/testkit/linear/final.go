package linear

import (
	"fmt"
	"math/rand/v2"

	"ayder/test/testkit"
)

// writeOnceMore appends to every partition, so that no unanswered write can come later.
func (l *Load) writeOnceMore() error {
	last := newClient(l.world, l.Clients)
	defer last.caller.close()
	for p := range l.used() {
		if !testkit.Within(recoveryWait, func() bool {
			o := op{client: last.number, node: last.pickNode(), partition: p, kind: kindAppend}
			last.perform(&o)
			return o.outcome == outcomeOK
		}) {
			return fmt.Errorf("partition %d takes no write %v after the last fault", p, recoveryWait)
		}
	}
	l.history = append(l.history, last.ops...)
	return nil
}

// used is how many partitions were worked on.
func (l *Load) used() int { return l.world.active.used() }

// readLeader reads every used partition as the leader has it, and records each as one read.
func (l *Load) readLeader() (contents, error) {
	c := newCaller(l.faults)
	defer c.close()
	random := rand.New(rand.NewPCG(l.Seed, finalStream))
	log := make(contents)
	for p := range l.used() {
		o := op{client: l.Clients + 1, partition: p, kind: kindRead, call: l.world.now(), id: l.world.ids.Add(1)}
		for more := true; more; {
			var answer testkit.Response
			var pg testkit.Page
			if !testkit.Within(recoveryWait, func() bool {
				// Leadership may still move to the node with the highest priority.
				address := l.world.addresses[random.IntN(len(l.world.addresses))]
				var out outcome
				answer, out = c.ask(address, "GET", l.consumeTarget(p, len(log[p]))+"&consistency=leader", nil)
				return out == outcomeOK
			}) {
				return nil, fmt.Errorf("final read of partition %d: %s", p, &answer)
			}
			if err := answer.JSON(&pg); err != nil {
				return nil, err
			}
			log.add(p, &pg)
			more, o.next = pg.Truncated, pg.Next
		}
		o.ids, o.ret = log.only(p).ids(l.Seed)[p], l.world.now()
		l.history = append(l.history, o)
	}
	return log, nil
}

// readNode reads what a node has, once it has as much as the leader had.
func (l *Load) readNode(address string, leading contents) (contents, error) {
	c := newCaller(l.faults)
	defer c.close()
	log := make(contents)
	for p := range l.used() {
		var answer testkit.Response
		if !testkit.Within(recoveryWait, func() bool {
			var pg testkit.Page
			var out outcome
			answer, out = c.ask(address, "GET", l.consumeTarget(p, len(log[p])), nil)
			if out != outcomeOK || answer.JSON(&pg) != nil {
				return false
			}
			log.add(p, &pg)
			return len(log[p]) >= len(leading[p]) && !pg.Truncated
		}) {
			return nil, fmt.Errorf("%s does not catch up: %d of %d messages of partition %d after %v: %.200s",
				address, len(log[p]), len(leading[p]), p, recoveryWait, &answer)
		}
	}
	return log, nil
}

// readKeys gets every used key once more, which shows a last change that was lost.
func (l *Load) readKeys() error {
	last := newKVClient(l.keys, l.KeyClients)
	defer last.caller.close()
	for key := range l.keys.keys.used() {
		if !testkit.Within(recoveryWait, func() bool { return last.perform(key, kvGetDice).outcome <= outcomeFailed }) {
			return fmt.Errorf("key %d cannot be read %v after the last fault", key, recoveryWait)
		}
	}
	l.kvOps = append(l.kvOps, last.ops...)
	return nil
}

func (l *Load) consumeTarget(partition, from int) string {
	return fmt.Sprintf("/broker/consume/%s/%s/%d?encoding=b64&offset=%d&limit=1000", l.Name, group, partition, from)
}

func (c contents) add(partition int, p *testkit.Page) {
	for _, m := range p.Messages {
		c[partition] = append(c[partition], message{m.Offset, m.TimeMs, string(m.ValueB64)})
	}
}

// only is one partition of the contents.
func (c contents) only(partition int) contents { return contents{partition: c[partition]} }
