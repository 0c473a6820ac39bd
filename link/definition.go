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
	"ayder/client"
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

// movedLike returns s with the name that o has for the remote's topic.
func (s Spec) movedLike(o Spec) Spec {
	if s.Push != "" {
		s.Into = o.Into
	} else if o.Pull != "" {
		s.Pull = o.Pull
	}
	return s
}

func (s Spec) describe() string {
	if s.Push != "" {
		return fmt.Sprintf("%q into %q on %s", s.Push, s.Into, s.Remote)
	}
	return fmt.Sprintf("%q on %s into %q", s.Pull, s.Remote, s.Into)
}

func (s Spec) reverses(o Spec) bool {
	return s.Remote == o.Remote && ((s.Push == o.Into && s.Into == o.Pull) || (s.Pull == o.Into && s.Into == o.Push))
}

// body is what a definition stores. It changes when somebody decides something, never as messages pass. The JSON names
// are stored, so they stay when a field is renamed.
type body struct {
	Spec
	Source  Source           `json:"source,omitzero"`   // unknown until the link has first seen it
	History string           `json:"history,omitempty"` // see Sender
	Start   []Position       `json:"start,omitempty"`   // of writers that have not moved yet; by partition
	Skip    map[uint32]Range `json:"skip,omitempty"`    // what an operator has given up; by partition
	Resumes int              `json:"resumes,omitempty"` // so that resuming always restarts the runner

	Creator broker.Creator `json:"creator,omitzero"`

	CreatedTopic   uint32 `json:"made,omitempty"`  // by a pull that could not see its source yet; its id
	LastingWarning string `json:"doubt,omitempty"` // see warning.go
	HadMessages    bool   `json:"older,omitempty"` // the source, before the link existed

	Diverged []uint32   `json:"diverged,omitempty"` // the partitions that have stopped the link
	Reached  []Position `json:"reached,omitempty"`  // what the destination had stored by then
	Before   *body      `json:"before,omitempty"`   // the one that the link has left for other writers
	Trimmed  bool       `json:"cut,omitempty"`      // one between the two, which had copied, is forgotten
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
	b.History = pg.Source.ID()
	lag, lost := l.lagAndLost(l.known())
	b.Start[0].Lost = lag + lost // what the old topic still had is gone
	if l.Source.Site == "" {     // what was deleted before there was a link is no loss
		for i, held := range pg.Ranges {
			b.Start[i].Next, b.HadMessages = held.Earliest, b.HadMessages || held.Earliest < held.Next
		}
	}
	return b
}

// redefine stores another body, unless the definition has changed meanwhile.
//
// Nothing else tells which writers a fork or a resume has chosen, so a copy outlasts the link. It is stored before
// those writers can move.
func (l *link) redefine(c *broker.Call, b body) error {
	b.Creator = l.Creator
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
	case name == broker.MoveLink:
		return problem.BadDefinition.With("name: %q is that of ayder topic move", name)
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

// begin returns the body of a new link, and creates its topic here if that is missing.
func (s *Service) begin(c *broker.Call, name string, spec Spec) (b body, warning string, err error) {
	fresh := &link{service: s, body: body{Spec: spec}, definition: &engine.Definition{Name: name}}
	here := s.Local(c, spec.topic())
	source, _ := fresh.ends(c)
	missing := here.missing()
	if spec.Push != "" {
		if _, err := c.SealedTopic(spec.Push, true); err != nil {
			return b, "", err
		}
		if missing {
			warning = fmt.Sprintf("topic %q did not exist, so the link has created it, empty", spec.Push)
		}
		pg, err := here.Read(context.Background(), Query{}, 0)
		if err != nil {
			return b, "", err
		}
		return fresh.boundTo(pg), warning, nil // from now on, what retention deletes is lost
	}
	seen := new(Page)
	if missing && !spec.Paused {
		ctx, cancel := context.WithTimeout(s.lifetime, describeTimeout)
		defer cancel()
		if pg, err := source.Read(ctx, Query{}, 0); err == nil { // or else the runner will say why not
			seen = pg
		}
	}
	t, err := here.destination(seen.Compaction, uint32(len(seen.Ranges)))
	if err == nil && missing && seen.Ranges == nil {
		fresh.CreatedTopic = t.ID()
	}
	return fresh.body, "", err
}

// Put creates or replaces a link. It goes on where it was if its topics stay the same. The warning, which is logged
// too, points out what is probably a mistake.
func (s *Service) Put(c *broker.Call, name string, spec Spec) (created bool, warning string, err error) {
	spec.Into = cmp.Or(spec.Into, spec.Push, spec.Pull)
	if err := s.check(name, spec); err != nil {
		return false, "", err
	}
	fresh := body{Spec: spec}
	pausing := spec.Paused && bodyOf(c.Engine.Definitions().Find(Kind, name)).sameEnds(spec)
	if !pausing { // which must not bring back a topic that was deleted
		if fresh, warning, err = s.begin(c, name, spec); err != nil {
			return false, "", err
		}
	}
	was, _, err := c.Define(Kind, name, func(d *engine.Definition) (*engine.Definition, error) {
		for _, o := range c.Engine.Definitions().All() {
			if o != d && o.Kind == Kind && o.Topic == spec.topic() && s.linkOf(c.Engine, o).reverses(spec) {
				return nil, problem.LinkConflict.With("link %q copies the other way, which makes a cycle", o.Name)
			}
		}
		for _, old := range []body{bodyOf(d), bodyOf(c.Engine.Definitions().Find(broker.SiteKind, name))} {
			old.Remote = spec.Remote // it may have been renamed
			if old.Before != nil {   // the remote's topic may have been moved, and no new link would find the writers
				old.Spec = old.movedLike(spec)
			}
			if old.sameEnds(spec) {
				old.Spec, old.Creator = spec, c.Creator()
				return old.define(), nil
			}
		}
		fresh.Creator = c.Creator()
		return fresh.define(), nil
	})
	if err != nil {
		return false, "", err
	}
	if old := bodyOf(was); was != nil && !old.sameEnds(spec) {
		warning = joinWarnings(fmt.Sprintf("this replaces the link %q, which no longer copies %s. To have both, set "+
			"that one again, and give this one another name", name, old.describe()), warning)
	}
	logWarning(c, name, warning)
	return was == nil, warning, nil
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
	TimeMs *uint64 `json:"from_ts_ms,omitempty"` // at which messages were stored, whatever times they have
}

// Resume has a link try again at once. If it has diverged, from is needed. If it is blocked, from skips messages.
// If it is paused and has copied nothing, from is where it begins. It dismisses the link's lasting warnings.
func (s *Service) Resume(c *broker.Call, d *engine.Definition, from From) error {
	l := s.linkOf(c.Engine, d)
	b := l.body
	known := l.known()
	given := from != From{}
	b.Paused = false
	b.LastingWarning = ""
	b.Resumes++
	errRunning := problem.LinkConflict.With("link %q: the offset can be set only when the link is diverged or "+
		"blocked, or is paused and has copied nothing", d.Name)
	switch {
	case from.Offset != nil && from.TimeMs != nil:
		return problem.BadJSON.With("give offset or from_ts_ms, not both")
	case known.otherSource: // unless the former one is back
	case !given && l.Diverged != nil:
		return problem.LinkConflict.With("%s", l.divergence())
	case !given:
		return l.redefine(c, b)
	case l.Diverged == nil && known.blocked == nil && !l.Paused:
		return errRunning
	}
	source, destination := l.ends(c)
	pg, err := source.Read(s.lifetime, Query{TimeMs: cmp.Or(from.TimeMs, new(uint64))}, 0) // see Page.LastMs
	if err != nil {
		return problem.LinkConflict.With("the source must answer first: %v", err)
	}
	if from.TimeMs != nil && l.Pull != "" && pg.Epoch == nil && pg.LastMs == 0 { // It would skip by producers' times.
		return problem.LinkConflict.With("%s: %v: it does not say when messages were stored",
			l.Remote, client.ErrOldServer)
	}
	offsets := make([]uint64, len(pg.Ranges))
	for i, held := range pg.Ranges {
		offsets[i] = min(max(*cmp.Or(from.Offset, new(uint64)), held.Earliest), held.Next)
	}
	switch at := known.blocked; {
	case !given && l.isFromOtherSite(pg):
		return problem.LinkConflict.With("%v", errOtherSource)
	case !given:
	case l.isFromOtherSite(pg) || l.Diverged != nil:
		b = l.withWarnings(l.resumedAt(pg, offsets), warnWentBack)
	case at == nil && l.Paused && l.Before == nil:
		b = l.startedAt(pg, offsets)
		stored, err := destination.Open(s.lifetime, Sender{d.Name, b.History, uint32(len(offsets)), pg.Compaction})
		if err != nil {
			return problem.LinkConflict.With("the destination must answer first: %v", err)
		}
		if stored.hasProgress() {
			return errRunning
		}
	case at == nil || pg.Source != l.Source || int(at.Partition) >= len(offsets):
		return errRunning
	case offsets[at.Partition] <= at.Offset:
		return problem.LinkConflict.With("link %q is blocked at offset %d, and can only skip forward, not to %d",
			d.Name, at.Offset, offsets[at.Partition])
	default:
		b.Skip = map[uint32]Range{}
		maps.Copy(b.Skip, l.Skip)
		b.Skip[at.Partition] = Range{at.From.Next, offsets[at.Partition]}
	}
	l.update(func(p *progress) { p.otherSource = false })
	return l.redefine(c, b)
}

// chosenPosition returns the position at an offset that an operator has given, in the history that the page describes.
func (pg *Page) chosenPosition(offset uint64) Position {
	var l lineage
	if pg.Epoch != nil {
		l.assignCurrent(*pg.Epoch, offset, pg.LastMs)
	}
	return Position{Next: offset, Lineage: l.String()}
}

// startedAt returns the body of a new link whose destination has the earlier messages already, so they are not lost.
func (l *link) startedAt(pg *Page, offsets []uint64) body {
	b := l.boundTo(pg)
	b.Paused, b.HadMessages = false, false
	for n, offset := range offsets {
		b.Start[n] = pg.chosenPosition(offset)
	}
	return b
}

// resumedAt returns the body of a link that has diverged, and is told where to go on. It gets new writers, because the
// old ones may be those of a clone, which goes on with them.
func (l *link) resumedAt(pg *Page, offsets []uint64) body {
	b, same := l.boundTo(pg), pg.Source == l.Source
	if same {
		clear(b.Start)
		copy(b.Start, l.adjusted(l.Reached))
	}
	b.Paused = false
	b.History = rand.Text()
	b.Before = l.body.asFormer()
	for n, offset := range offsets {
		if same && !slices.Contains(l.Diverged, uint32(n)) {
			continue
		}
		at := pg.chosenPosition(offset)
		at.Lost = b.Start[n].Lost
		if same { // nothing beyond the old position has been copied, in any history
			at.Lost = b.Start[n].skipTo(offset).Lost
		}
		b.Start[n] = at
	}
	return b
}
