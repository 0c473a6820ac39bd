package broker

import (
	"cmp"

	"ayder/engine"
)

// CheckHome refuses a name that belongs to another cluster. kind is what the refusal calls it, such as "topic".
func (b *Broker) CheckHome(kind, name string) error {
	if b.options.CheckHome == nil {
		return nil
	}
	return b.options.CheckHome(kind, []byte(name))
}

// AsLeader runs work with a call of the server's own, once the loops have started and no definition is in flight, as
// one whose commit has timed out may be. It returns ErrNotLeader instead if this node does not lead.
func (b *Broker) AsLeader(work func(*Call) error) error {
	if !b.awaitStart() {
		return errStopped
	}
	c, cancel := b.OwnCall()
	defer cancel()
	defined := func(l *Loop) (command, error) { return command{}, waitFor(l.shard.Catalogue().Defining()) }
	if err := c.write(Catalogue, defined); err != nil {
		return err
	}
	return work(c)
}

// NameCheck looks for a topic, namespace or stream that Check refuses. Its methods return such a refusal.
type NameCheck struct {
	// Check must judge all names alike that sort between two Borders. There may be millions of streams and keys, and
	// only the first from each border on is looked at.
	Check   func(kind string, name []byte) error
	Borders []string
	// CheckDefined judges the names of pipelines and definitions.
	CheckDefined func(kind, name string) error
	// CheckPolicy judges the patterns that have a setting. undo says how to remove that.
	CheckPolicy func(glob, setting, undo string) error
}

// BeforeStart checks a broker whose loops have not started.
func (n NameCheck) BeforeStart(b *Broker) (err error) {
	for i := range b.Shards() {
		err = cmp.Or(err, n.shard(b.Engine(), i))
	}
	return cmp.Or(n.catalogue(b.Engine()), err)
}

// Applied checks what this node has applied.
func (n NameCheck) Applied(b *Broker) error {
	found := make([]error, b.Shards())
	if !b.awaitStart() || !b.onLoops(b.owners, func(l *Loop) { found[l.index] = n.shard(l.engine, l.index) }) {
		return errStopped
	}
	return cmp.Or(n.catalogue(b.Engine()), cmp.Or(found...))
}

// Committed is Applied on the leader, after the writes that are in flight.
func (n NameCheck) Committed(c *Call) error {
	if err := c.AwaitWrites(); err != nil {
		return err
	}
	return n.Applied(c.broker)
}

func (n NameCheck) catalogue(e *engine.Engine) (err error) {
	for t := range e.AllTopics() {
		if err := n.Check("topic", []byte(t.Name())); err != nil {
			return err
		}
	}
	for _, p := range e.Pipelines() {
		err = cmp.Or(err, n.CheckDefined("pipeline", p.Spec().Name))
	}
	for _, d := range e.Definitions().All() {
		err = cmp.Or(err, n.CheckDefined(d.Kind, d.Name))
	}
	for _, p := range e.PatternPolicies() {
		err = cmp.Or(err, n.CheckPolicy(p.Glob, "retention", "set its limits to 0 first, and afterwards set them"))
	}
	for _, r := range e.TierPatterns() {
		err = cmp.Or(err, n.CheckPolicy(r.Glob, "tiering", "turn that off first, and afterwards turn it on"))
	}
	return err
}

// shard counts a dead-letter topic as soon as a queue group names it.
func (n NameCheck) shard(e *engine.Engine, index int) (err error) {
	s := e.Shard(index)
	check := func(kind string, name []byte) {
		if err == nil {
			err = n.Check(kind, name)
		}
	}
	for q := range s.Queues().All {
		check("dead-letter topic", []byte(q.Settings().DeadTopic))
	}
	for _, from := range n.Borders {
		s.KV().FirstNamespaces([]byte(from), func(name []byte) { check("namespace", name) })
		if e.ShardOf(engine.StreamLog) == index {
			s.Streams().Each([]byte(from), func(path []byte, stream *engine.DurableStream) bool {
				if !stream.Deleted {
					check("stream", path)
				}
				return stream.Deleted
			})
		}
	}
	return err
}
