package main

import (
	"fmt"
	"math/rand/v2"

	"ayder/test/testkit"
	"ayder/test/testkit/audit"
)

// awaitRecovery waits until all nodes are up and the cluster accepts writes.
func (r *trial) awaitRecovery() error {
	if err := r.cluster.waitReady(); err != nil {
		return err
	}
	last := newClient(r.world, r.clients, r.network.dial)
	defer last.caller.close()
	for p := range r.used() {
		if !testkit.Within(recoveryWait, func() bool {
			o := op{client: last.number, node: last.random.IntN(len(r.cluster.nodes)), partition: p, kind: kindAppend}
			last.perform(&o)
			return o.outcome == outcomeOK
		}) {
			return fmt.Errorf("partition %d takes no write %v after the last fault", p, recoveryWait)
		}
	}
	r.history = append(r.history, last.ops...)
	return nil
}

// used is how many partitions were worked on.
func (r *trial) used() int { return int(min(r.world.fresh.Load(), partitionsAll)) }

// collect reads all nodes' logs, the leader's first: into the history.
func (r *trial) collect() (all []contents, err error) {
	leading, err := r.readLeader()
	if err != nil {
		return nil, err
	}
	all = make([]contents, len(r.cluster.nodes))
	err = r.cluster.each(func(node int) error {
		var err error
		all[node], err = r.readNode(node, leading)
		return err
	})
	return append([]contents{leading}, all...), err
}

// readLeader reads every used partition as the leader has it, and records each as one read.
func (r *trial) readLeader() (contents, error) {
	c := newCaller(r.network.dial, r.faults)
	defer c.close()
	random := rand.New(rand.NewPCG(r.seed, finalStream))
	log := make(contents)
	for p := range r.used() {
		o := op{client: r.clients + 1, partition: p, kind: kindRead, call: r.world.now(), id: r.world.ids.Add(1)}
		for more := true; more; {
			var answer testkit.Response
			var pg testkit.Page
			if !testkit.Within(recoveryWait, func() bool {
				// Leadership may still move to the node with the highest priority.
				address := r.cluster.nodes[random.IntN(len(r.cluster.nodes))].Addr()
				var out outcome
				answer, out = c.ask(address, "GET", consumeTarget(p, len(log[p]))+"&consistency=leader", nil)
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
		o.ids, o.ret = log.only(p).ids(r.seed)[p], r.world.now()
		r.history = append(r.history, o)
	}
	return log, nil
}

// readNode reads what a node has, once it has as much as the leader had.
func (r *trial) readNode(node int, leading contents) (log contents, err error) {
	log = make(contents)
	return log, r.cluster.with(node, recoveryWait, func(c *testkit.Client) error {
		for p := range r.used() {
			var pageErr error
			enough := testkit.Within(recoveryWait, func() bool {
				var pg testkit.Page
				var answer testkit.Response
				if answer, pageErr = c.Get(consumeTarget(p, len(log[p]))); pageErr != nil {
					return true
				}
				if answer.Status == 200 {
					pageErr = answer.JSON(&pg)
					log.add(p, &pg)
				}
				return pageErr != nil || (len(log[p]) >= len(leading[p]) && answer.Status == 200 && !pg.Truncated)
			})
			if pageErr != nil {
				return fmt.Errorf("%s: %w", name(node), pageErr)
			}
			if !enough {
				return fmt.Errorf("%s does not catch up: %d of %d messages of partition %d after %v",
					name(node), len(log[p]), len(leading[p]), p, recoveryWait)
			}
		}
		return nil
	})
}

func consumeTarget(partition, from int) string {
	return fmt.Sprintf("/broker/consume/%s/%s/%d?encoding=b64&offset=%d&limit=1000", topic, group, partition, from)
}

func (c contents) add(partition int, p *testkit.Page) {
	for _, m := range p.Messages {
		c[partition] = append(c[partition], message{m.Offset, m.TimeMs, string(m.ValueB64)})
	}
}

// only is one partition of the contents.
func (c contents) only(partition int) contents { return contents{partition: c[partition]} }

// audit compares the nodes' logs with each other and with what clients were told. Unlike the search for a
// linearization, it says by itself what went wrong.
func (r *trial) audit(all []contents) *audit.Faults {
	f := &audit.Faults{}
	leading := all[0]
	for node, log := range all[1:] {
		compare(f, "the leader's answer", name(node), leading, log)
	}
	r.places = r.history.audit(f, leading, r.seed)
	r.history.followers(f, leading.ids(r.seed))
	return f
}

// stop ends the nodes as an operator would and has their directories checked.
func (r *trial) stop() error {
	if err := r.cluster.each(r.cluster.stop); err != nil {
		return err
	}
	return r.cluster.each(func(node int) error { return r.cluster.nodes[node].Options.CheckData() })
}

// create makes the topics, with as many tries as it takes for a leader to be there.
func (r *trial) create() error {
	for _, body := range []string{
		fmt.Sprintf(`{"name":%q,"partitions":%d}`, topic, partitionsAll),
		fmt.Sprintf(`{"name":%q,"partitions":1,"max_bytes":%d}`, ballast, ballastKept),
	} {
		if err := r.cluster.postWithRetries("/broker/topics", body); err != nil {
			return err
		}
	}
	return r.inBank(r.bank.Open)
}
