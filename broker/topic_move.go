package broker

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
)

// A topic notes its part in a move among its configs, which are logged, replicated and backed up with it.
const (
	// OwnConfigs begins the names of those configs. They sort before Kafka's, and no client can set them.
	OwnConfigs = "ayder."

	closedConfig, moveConfig = OwnConfigs + "closed", OwnConfigs + "move"

	closedLine   = closedConfig + "=" // which comes first, so a write need not search for it
	arrivingLine = closedLine + "arriving"
	movedLine    = closedLine + "moved"
)

// MoveLink is the name of the link as which a move writes. Only a topic that is arriving takes its pages.
const MoveLink = "ayder-move"

// MoveWriters begins the names of a move's own writers.
const MoveWriters = "link." + MoveLink + "."

// TopicMove is where a topic has come from and gone to. While it arrives, and once it has gone, the topic is closed: it
// refuses messages and commits, so that none is left behind or counted twice.
type TopicMove struct {
	To       string `json:"to,omitempty"`   // for people to read
	Into     string `json:"into,omitempty"` // identifies that topic, which may have several addresses
	From     string `json:"from,omitempty"` // identifies the topic that it was copied from
	Arriving bool   `json:"arriving,omitempty"`

	// Links that pull go on seeing the first topic, with its offsets.
	Site   string   `json:"site,omitempty"`
	Topic  uint32   `json:"topic_id,omitempty"`
	Shifts []uint64 `json:"shifts,omitempty"` // by partition: its end there, less its end here
}

// MoveOf returns what a topic's configs say about moves.
func MoveOf(configs engine.Configs) (m TopicMove) {
	for name, value := range configs.All {
		if name == moveConfig {
			_ = json.Unmarshal([]byte(value), &m) // only In writes it
		}
	}
	return m
}

// WentElsewhere reports whether the topic is closed for another copy than the one with that address or identity.
func (m TopicMove) WentElsewhere(to, into string) bool {
	return m.To != "" && m.To != to && (m.Into == "" || m.Into != into)
}

// In returns configs that say m.
func (m TopicMove) In(configs engine.Configs) engine.Configs {
	values := maps.Collect(configs.All)
	delete(values, closedConfig)
	delete(values, moveConfig)
	if text, _ := json.Marshal(m); string(text) != "{}" { // it has only texts and numbers
		values[moveConfig] = string(text)
	}
	if m.Arriving {
		values[closedConfig] = "arriving"
	} else if m.To != "" {
		values[closedConfig] = "moved"
	}
	return engine.ConfigsOf(values)
}

// marked returns the topic of p if its configs begin with line.
func (l *Loop) marked(p *engine.Partition, line string) *engine.Topic {
	if t := l.engine.TopicByID(p.Stream().Topic); t != nil && strings.HasPrefix(string(t.Configs()), line) {
		return t
	}
	return nil
}

// checkOpen refuses a message or a commit for a closed topic.
func (l *Loop) checkOpen(p *engine.Partition) error {
	t := l.marked(p, closedLine)
	if t == nil {
		return nil
	}
	return problem.TopicClosed.With("topic %q %s", t.Name(), WhyClosed(t))
}

// WhyClosed ends a sentence that begins with a closed topic. For an open one it returns "".
func WhyClosed(t *engine.Topic) string {
	if !strings.HasPrefix(string(t.Configs()), closedLine) {
		return ""
	}
	if to := MoveOf(t.Configs()).To; to != "" {
		return "has moved to " + to + ": use that instead"
	}
	return "is still being moved here: wait until ayder topic move has ended, or run that again"
}

// CheckArrived refuses to serve a group from a topic while it is not known how far the group has come. t may be nil.
func CheckArrived(t *engine.Topic) error {
	if t == nil || !strings.HasPrefix(string(t.Configs()), arrivingLine) {
		return nil
	}
	return problem.TopicClosed.With("topic %q %s", t.Name(), WhyClosed(t))
}

// checkCopy is checkOpen for a link's writer. A move's is refused afterwards, when it would copy everything again.
func (l *Loop) checkCopy(p *engine.Partition, writer string) error {
	switch {
	case !strings.HasPrefix(writer, MoveWriters):
		return l.checkOpen(p)
	case l.marked(p, arrivingLine) == nil:
		return problem.MoveConflict.With("no topic is being moved into this one")
	}
	return nil
}

// AwaitWrites returns once all that the loops have accepted is applied. So a closed topic changes no more after it.
func (c *Call) AwaitWrites() error {
	for _, l := range c.broker.owners {
		err := c.run(l, func(l *Loop) (command, error) {
			if l.batches.held { // a round has checked its requests, and they are in no batch yet
				return command{}, ErrStall
			}
			return command{batch: l.LastBatch(), shared: true}, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Adopt gives a partition of an arriving topic these offsets by group, and these positions by writer.
func (c *Call) Adopt(p *engine.Partition, offsets map[string]Committed, writers map[string]string) error {
	c.adopting = true
	for _, group := range slices.Sorted(maps.Keys(offsets)) {
		one := map[*engine.Partition]Committed{p: offsets[group]}
		refused, err := c.SetOffsets([]byte(group), one, func() error { return c.broker.owner(p.Stream()).mayAdopt(p) })
		if err = cmp.Or(err, refused[p]); err != nil {
			return err
		}
	}
	return c.write(p.Stream(), func(l *Loop) (command, error) {
		if err := l.mayAdopt(p); err != nil {
			return command{}, err
		}
		for name, position := range writers {
			if err := l.setWriter(p, name, position); err != nil {
				return command{}, err
			}
		}
		return command{batch: l.LastBatch(), target: p, concern: l.CommandConcern(), repeatable: true}, nil
	})
}

// PurgeArriving is PurgeQueue for a move. It is refused once the topic is open, when the jobs may be new ones.
func (c *Call) PurgeArriving(topic, group string) error {
	var refusal error
	err := c.decideOnQueue(topic, group, true, func(t *engine.Topic, d *engine.Dispatcher, _ uint64) {
		host := t.Partition(0)
		if refusal = c.broker.owner(host.Stream()).mayAdopt(host); refusal == nil {
			d.Purge(t)
		}
	})
	return cmp.Or(err, refusal)
}

func (l *Loop) mayAdopt(p *engine.Partition) error { return l.checkCopy(p, MoveWriters) }

// setWriter puts a writer at a position, wherever it was.
func (l *Loop) setWriter(p *engine.Partition, name, position string) error {
	at, _ := p.Position(name)
	if at == position {
		return nil
	}
	m := Move{name, at, position}
	if err := l.CheckMove(p, m); err != nil {
		return err
	}
	open, err := l.batches.batchFor(aof.NoData, m.Bytes())
	if err == nil {
		p.MoveWriter(open.batch, name, position)
	}
	return err
}
