package link

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// Spec is a link as its owner gives it.
type Spec struct {
	Remote    string `json:"remote"`
	Push      string `json:"push,omitempty"` // a topic here
	Pull      string `json:"pull,omitempty"` // a topic of the remote
	Into      string `json:"into"`
	KeyPrefix string `json:"key_prefix,omitempty"`
	Paused    bool   `json:"paused"`
}

// topic is the one on this server.
func (s Spec) topic() string { return cmp.Or(s.Push, s.Into) }

func (s Spec) sameEnds(o Spec) bool {
	return s.Remote == o.Remote && s.Push == o.Push && s.Pull == o.Pull && s.Into == o.Into
}

func (s Spec) reverses(o Spec) bool {
	return s.Remote == o.Remote && ((s.Push == o.Into && s.Into == o.Pull) || (s.Pull == o.Into && s.Into == o.Push))
}

// body is what a definition stores. It changes when somebody decides something, never as messages pass.
type body struct {
	Spec
	Source  Source           `json:"source,omitzero"`   // unknown until the link has first seen it
	History string           `json:"history,omitempty"` // see Sender
	Start   []Position       `json:"start,omitempty"`   // of writers that have not moved yet; by partition
	Skip    map[uint32]Range `json:"skip,omitempty"`    // what an operator has given up; by partition
	Resumes int              `json:"resumes,omitempty"` // so that resuming always restarts the runner

	Diverged []uint32   `json:"diverged,omitempty"` // the partitions for which the link has stopped
	Reached  []Position `json:"reached,omitempty"`  // what the destination had stored by then
	Before   *body      `json:"before,omitempty"`   // the one that had diverged, if the link was resumed from that
}

func (b *body) define() *engine.Definition {
	return &engine.Definition{Topic: b.topic(), Paused: b.Paused, Body: marshal(b)}
}

// adjusted returns where reading goes on, given the positions that the destination has.
func (b *body) adjusted(stored []Position) []Position {
	at := slices.Clone(stored)
	for i := range at {
		if at[i] == (Position{}) && i < len(b.Start) {
			at[i] = b.Start[i]
		}
		if skip := b.Skip[uint32(i)]; at[i].Next >= skip.Earliest {
			at[i] = at[i].skipTo(skip.Next)
		}
	}
	return at
}

// boundTo returns the link's body for a source that it sees for the first time.
func (l *link) boundTo(pg *Page) body {
	b := body{Spec: l.Spec, Source: pg.Source, Start: make([]Position, len(pg.Ranges))}
	b.History = fmt.Sprint(pg.Source.Site, "-", pg.Source.Topic)
	lag, lost := l.lagAndLost(l.known())
	b.Start[0].Lost = lag + lost // what the old topic still had is gone
	for i, held := range pg.Ranges {
		switch l.Source.Site {
		case "": // what was deleted before there was a link is no loss
			b.Start[i].Next = held.Earliest
		case pg.Source.Site: // the topic was made anew
		default: // a wipe looks the same as a backup from before the site had its id, whose messages have been copied
			b.Diverged, b.Reached = append(b.Diverged, uint32(i)), append(b.Reached, Position{})
		}
	}
	return b
}

func (b *body) divergence() string {
	return fmt.Sprintf("the source does not continue what was copied, in partitions %v: it was restored, wiped or "+
		"cloned; resume the link from an offset or a time, and accept duplicates or a gap", b.Diverged)
}

// redefine stores another body, unless the definition has changed meanwhile.
//
// Nothing else tells which writers a resume has chosen, so a copy outlasts the link. It is stored before those writers
// can move.
func (l *link) redefine(c *broker.Call, b body) error {
	store := func(kind string) error {
		_, _, err := c.Define(kind, l.name(), func(*engine.Definition) (*engine.Definition, error) {
			if c.Engine.Definitions().Find(Kind, l.name()) != l.definition {
				return nil, problem.LinkConflict.With("link %q has just been changed", l.name())
			}
			if kind == broker.SiteKind && b.Before == nil {
				return nil, nil
			}
			return b.define(), nil
		})
		return err
	}
	if b.Before != nil || l.Before != nil {
		if err := store(broker.SiteKind); err != nil {
			return err
		}
	}
	return store(Kind)
}

func (s *Service) check(name string, spec Spec) error {
	switch _, unknown := s.Remotes.Find(spec.Remote); {
	case len(name) > nameBytesMax:
		return problem.BadDefinition.With("name: that of a link has at most %d characters", nameBytesMax)
	case (spec.Push == "") == (spec.Pull == ""):
		return problem.BadDefinition.With("give either push, a topic of this server, or pull, one of the remote")
	case !engine.ValidName(spec.Push+spec.Pull) || !engine.ValidName(spec.Into):
		return problem.BadTopic
	case spec.Remote == "":
		return problem.BadDefinition.With("remote: it is required, and names a line of --remotes-file")
	case unknown != nil && !spec.Paused:
		return problem.BadDefinition.With("remote: %v", unknown)
	}
	return nil
}

// Put creates or replaces a link. It goes on where it was if its topics stay the same.
func (s *Service) Put(c *broker.Call, name string, spec Spec) (created bool, err error) {
	spec.Into = cmp.Or(spec.Into, spec.Push, spec.Pull)
	if err := s.check(name, spec); err != nil {
		return false, err
	}
	here, fresh := s.Local(c, spec.topic()), &link{service: s, body: body{Spec: spec}}
	pausing := spec.Paused && bodyOf(c.Engine.Definitions().Find(Kind, name)).sameEnds(spec)
	if !pausing { // which must not bring back a topic that was deleted
		if _, err := here.call.SealedTopic(here.topic, true); err != nil {
			return false, err
		}
	}
	if spec.Push != "" && !pausing { // from now on, what retention deletes is lost
		pg, err := here.Read(context.Background(), Query{}, 0)
		if err != nil {
			return false, err
		}
		fresh.body = fresh.boundTo(pg)
	}
	was, _, err := c.Define(Kind, name, func(d *engine.Definition) (*engine.Definition, error) {
		for _, o := range c.Engine.Definitions().All() {
			if o != d && o.Kind == Kind && o.Topic == here.topic && s.linkOf(c.Engine, o).reverses(spec) {
				return nil, problem.LinkConflict.With("link %q copies the other way, which makes a cycle", o.Name)
			}
		}
		for _, old := range []body{bodyOf(d), bodyOf(c.Engine.Definitions().Find(broker.SiteKind, name))} {
			old.Remote = spec.Remote
			if old.sameEnds(spec) { // a remote may have been renamed
				old.Spec = spec
				return old.define(), nil
			}
		}
		return fresh.define(), nil
	})
	return was == nil, err
}

// Delete removes a link. Its positions stay, so one with the same name and topics goes on where this one was.
func Delete(c *broker.Call, name string) error {
	_, _, err := c.Define(Kind, name, func(*engine.Definition) (*engine.Definition, error) {
		_, err := Find(c, name)
		return nil, err
	})
	return err
}

// Find returns a link's definition.
func Find(c *broker.Call, name string) (*engine.Definition, error) {
	switch d := c.Engine.Definitions().Find(Kind, name); {
	case d == nil:
		return nil, problem.UnknownLink.With("link %q does not exist", name)
	case !c.CanAccess(d.Topic):
		return nil, problem.Forbidden.With("the token has no access to the link's topic")
	default:
		return d, nil
	}
}

// From is where the partitions that have stopped a link go on. An offset beyond a partition's ends stands for that end.
type From struct {
	Offset *uint64 `json:"offset,omitempty"`
	TimeMs *uint64 `json:"from_ts_ms,omitempty"`
}

// Resume has a link try again at once. If it has diverged, from is needed. If it is blocked, from skips messages.
func (s *Service) Resume(c *broker.Call, d *engine.Definition, from From) error {
	l := s.linkOf(c.Engine, d)
	b, known := l.body, l.known()
	b.Paused, b.Diverged, b.Resumes = false, nil, b.Resumes+1
	switch given := from != (From{}); {
	case from.Offset != nil && from.TimeMs != nil:
		return problem.BadJSON.With("give offset or from_ts_ms, not both")
	case !given && l.Diverged != nil:
		return problem.LinkConflict.With("%s", l.divergence())
	case !given:
		return l.redefine(c, b)
	case l.Diverged == nil && known.blocked == nil:
		return problem.LinkConflict.With(
			"link %q: the offset can be set only when the link is diverged or blocked", d.Name)
	}
	source, _ := l.ends(c)
	pg, err := source.Read(s.lifetime, Query{TimeMs: from.TimeMs}, 0)
	if err != nil {
		return problem.LinkConflict.With("the source must answer first: %v", err)
	}
	b.Skip = map[uint32]Range{}
	if l.Diverged == nil {
		maps.Copy(b.Skip, l.Skip)
	} else { // it gets new writers, because the old ones may be those of a clone, which goes on with them
		b.History, b.Start, b.Reached, b.Before = rand.Text(), l.adjusted(l.Reached), nil, &l.body
	}
	for i, held := range pg.Ranges {
		n, offset := uint32(i), min(max(*cmp.Or(from.Offset, new(uint64)), held.Earliest), held.Next)
		if slices.Contains(l.Diverged, n) {
			b.Start[n] = Position{Next: offset, Lost: b.Start[n].Lost}
		} else if at := known.blocked; at != nil && at.Partition == n {
			b.Skip[n] = Range{at.From.Next, offset}
		}
	}
	return l.redefine(c, b)
}
