package broker

import (
	"bytes"
	"slices"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
)

// Redefine decides what becomes of a definition. old is nil if there is none. It returns the new one, of which Define
// sets the kind and the name; or nil to delete it; or old to keep it. It runs on the catalogue's loop, perhaps several
// times, and no other change of a definition is in flight meanwhile.
type Redefine func(old *engine.Definition) (*engine.Definition, error)

// Define creates, replaces or deletes a definition, and returns it as it was and as it is. Either may be nil. By then
// the old one's runner has been told to stop. If nothing changes, nothing is written and the runner goes on.
func (c *Call) Define(kind, name string, decide Redefine) (was, is *engine.Definition, err error) {
	err = c.write(Catalogue, func(l *Loop) (command, error) {
		if err := waitFor(l.shard.Catalogue().Defining()); err != nil {
			return command{}, err
		}
		was = l.engine.Definitions().Find(kind, name)
		to, err := decide(was)
		is = was
		if err != nil || sameDefinition(was, to) {
			return command{}, err
		}
		d := &engine.Definition{Kind: kind, Name: name}
		open := l.batches.opener(aof.NoWrites)
		is = nil
		if to != nil {
			is = d
			d.Topic = to.Topic
			d.Paused = to.Paused
			d.Body = to.Body
			open = l.batches.opener(refusedFrom(len(d.Body))) // a runner can be paused on a full disk
		}
		if was == nil && name != RoutesName && kind != TierKind { // a full disk is a reason to set those
			open = l.batches.openerToGrow
		}
		if err := l.mayDefine(&c.Request, d); err != nil {
			return command{}, err
		}
		b, err := l.shard.Catalogue().Define(open, d)
		return command{batch: b, concern: l.CommandConcern(), applied: func() { l.broker.supervisor.reconcile(l) }}, err
	})
	if err != nil {
		return nil, nil, err
	}
	return was, is, nil
}

func sameDefinition(a, b *engine.Definition) bool {
	return a == b || (a != nil && b != nil && a.Topic == b.Topic && a.Paused == b.Paused && bytes.Equal(a.Body, b.Body))
}

func (l *Loop) mayDefine(r *Request, d *engine.Definition) error {
	if err := l.engine.Definitions().Admit(d, l.broker.options.RunnersFit, r.HasPrefix()); err != nil {
		return problem.LimitReached.With("%v", err)
	}
	return nil
}

// MayAddRunner tells beforehand whether Define would refuse a new runner, so that nothing is made for it in vain.
func (c *Call) MayAddRunner() error {
	if err := c.Engine.Definitions().AdmitRunner(c.broker.options.RunnersFit, c.HasPrefix()); err != nil {
		return problem.LimitReached.With("%v", err)
	}
	return nil
}

// TierKind is that of the one definition whose runner does all tiering. No list shows it, since it is nobody's to
// change, and each topic has a status of its own.
const TierKind = "tier"

// Definitions returns those whose name and topic the token can access, by kind and name.
func (r *Request) Definitions() []*engine.Definition {
	return slices.DeleteFunc(slices.Clone(r.Engine.Definitions().All()), func(d *engine.Definition) bool {
		return d.Kind == SiteKind || d.Kind == TierKind || !r.canAccessRunner(d)
	})
}
