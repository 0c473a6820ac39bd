package broker

import (
	"errors"
	"slices"

	"ayder/aof"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/query/schema"
)

// SubjectEdit changes s, which is a copy, and reports whether it has. If it returns a schema, that is registered and
// becomes the subject's next version. It may run several times.
type SubjectEdit func(s, defaults *engine.Subject) (changed bool, add *engine.Schema, err error)

// EditSubject applies edit to a subject, and returns the result once that is committed.
//
// A check of compatibility is too slow for a loop, so edit runs outside. Its verdict counts only if the subject and the
// defaults are still the same on the loop, with no change in flight. Otherwise it runs again, so concurrent
// registrations are checked against each other.
func (c *Call) EditSubject(name string, edit SubjectEdit) (*engine.Subject, error) {
	all := c.broker.Engine().Subjects()
	for c.ctx.Err() == nil {
		old, defaults := all.Get(name), all.Get("")
		s := *old
		s.Name, s.Versions = name, slices.Clone(old.Versions)
		changed, add, refusal := edit(&s, defaults)
		if add != nil {
			next := engine.SubjectVersion{Number: 1}
			if n := len(s.Versions); n > 0 {
				next.Number += s.Versions[n-1].Number
			}
			s.Versions = append(s.Versions, next)
		}
		stale := false
		err := c.write(Catalogue, func(l *Loop) (command, error) {
			b := l.shard.Subjects().InFlight(name)
			if b == nil {
				b = l.shard.Subjects().InFlight("")
			}
			stale = b != nil || all.Get(name) != old || all.Get("") != defaults
			if stale || !changed || refusal != nil {
				return command{batch: b, repeatable: true}, nil
			}
			return c.putSubject(l, &s, add, add != nil || old.Name != name)
		})
		switch {
		case err != nil:
			return nil, err
		case !stale:
			return &s, refusal
		}
	}
	return nil, errCancelled
}

func (c *Call) putSubject(l *Loop, s *engine.Subject, add *engine.Schema, grows bool) (command, error) {
	open := l.batches.opener(aof.NoCommits)
	if grows {
		if err := l.shard.Subjects().Admit(s, c.HasPrefix()); err != nil {
			return command{}, problem.SchemaLimit.With("%v", err)
		}
		open = l.batches.openerToGrow
	}
	if add != nil {
		got, err := c.registerSchema(l, add)
		if err != nil {
			return command{}, err
		}
		s.Versions[len(s.Versions)-1].SchemaID = got.ID
	}
	b, err := l.shard.Subjects().Put(open, s)
	return command{batch: b, concern: l.CommandConcern()}, err
}

// ResolveSchema turns a schema as a registry's clients send it into the one to store; see schema.Resolve. imports are
// the schemas that it refers to, by the names that it has for them. normalize is the client's parameter.
func (c *Call) ResolveSchema(
	kind, text string, imports map[string]*engine.Schema, normalize bool,
) (*engine.Schema, error) {
	var s schema.Schema
	err := c.onSchemaWorker(func() (err error) {
		named := map[string]schema.Schema{}
		for name, i := range imports {
			named[name] = eval.SchemaOf(i)
		}
		if s, err = schema.Resolve(kind, text, named); err == nil && normalize {
			s, err = schema.Normalized(s, text)
		}
		return badSchema(err)
	})
	return &engine.Schema{Type: kind, Text: string(s.Text), DescriptorSet: s.DescriptorSet}, err
}

// Incompatibility says why reader cannot read everything that is written with writer. It is empty if it can.
func (c *Call) Incompatibility(reader, writer *engine.Schema) (why string, err error) {
	err = c.onSchemaWorker(func() error {
		if err := schema.CanRead(eval.SchemaOf(reader), eval.SchemaOf(writer)); err != nil {
			why = err.Error()
		}
		return nil
	})
	return why, err
}

// SchemaFile is a file of a registered schema.
type SchemaFile = schema.File

// ErrNoSchemaFile means that a schema has no file with that number.
var ErrNoSchemaFile = schema.ErrNoFile

// SchemaFile returns file n of a Protobuf or JSON schema, counted from 1. 0 is the main file.
func (c *Call) SchemaFile(s *engine.Schema, n int) (f SchemaFile, err error) {
	err = c.onSchemaWorker(func() (err error) {
		if f, err = schema.FileOf(eval.SchemaOf(s), n); errors.Is(err, ErrNoSchemaFile) {
			return err
		}
		return badSchema(err)
	})
	return f, err
}
