package broker

import (
	"context"
	"errors"
	"slices"
	"strings"

	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/record"
	"ayder/query/schema"
)

// Schema finds a registered schema that the token may read.
func (c *Call) Schema(id uint32) (*engine.Schema, error) {
	s, err := find(c, func() (*engine.Schema, error) {
		if s := c.broker.Engine().SchemaByID(id); s != nil {
			return s, nil
		}
		return nil, problem.UnknownSchema.With("there is no schema %d", id)
	})
	if err != nil {
		return nil, err
	}
	return s, c.CheckSchema(s)
}

// CheckSchema refuses a schema that the token may not read.
func (c *Call) CheckSchema(s *engine.Schema) error { return c.checkSchema(s, c.formOf) }

// checkSchema has another numbering go with the version that it stands for.
func (r *Request) checkSchema(s *engine.Schema, formOf formFunc) error {
	if r.SchemaIDs(s.ID)(s.ID) {
		return nil
	}
	ids, err := standsFor(r.Engine, s, formOf)
	if err != nil || (len(ids) > 1 && slices.ContainsFunc(ids, r.SchemaIDs(ids...))) {
		return err
	}
	return problem.Forbidden.With("the token has no access to schema %d, which is in no subject of its topics; "+
		"register it under the subject TOPIC-value, or grant read for its subject", s.ID)
}

// creatorMayReadSchema reports whether a schema exists, and a pipeline's creator could fetch it now. The verdict
// changes with the tokens and the subjects. It walks all subjects and may compile schemas, so no loop may ask.
func (b *Broker) creatorMayReadSchema(c engine.PipelineCreator, id uint32) bool {
	s := b.Engine().SchemaByID(id)
	return s != nil && Creator(c).could(b.Engine(), b.successors(), auth.Any, func(r *Request) bool {
		return r.checkSchema(s, b.formOf) == nil
	})
}

// RegisterSchema assigns a schema an id, or returns its existing one. Schemas are never removed. That of a token with
// a prefix also goes into a subject, through which alone such a token can read it.
func (c *Call) RegisterSchema(s *engine.Schema) (id uint32, created bool, err error) {
	return c.registerSchemaIn(c.ownSubject(), s)
}

// registerSchemaIn takes an empty subject for none.
func (c *Call) registerSchemaIn(subject string, s *engine.Schema) (id uint32, created bool, err error) {
	if err := c.onSchemaWorker(func() error { return badSchema(schema.Check(eval.SchemaOf(s))) }); err != nil {
		return 0, false, err
	}
	if s.Type == schema.Avro { // so that clients in other languages can read what is stored
		s.Text = string(schema.WithoutComments([]byte(s.Text)))
	}
	if subject != "" {
		return c.addToSubject(subject, s)
	}
	err = c.write(Catalogue, func(l *Loop) (command, error) {
		got, err := c.registerSchema(l, s)
		id = got.ID
		created = got.Made
		if created {
			return command{batch: got.Batch, concern: l.CommandConcern()}, nil
		}
		return command{batch: got.Batch}, err
	})
	return id, created, err
}

// addToSubject makes s a version unless it is one. It checks no compatibility, since the others are unrelated.
func (c *Call) addToSubject(name string, s *engine.Schema) (id uint32, created bool, _ error) {
	e := c.broker.Engine()
	same := func(v engine.SubjectVersion) bool {
		has := e.SchemaByID(v.SchemaID)
		return has.Text == s.Text && has.Message == s.Message && spelledAlike(has, s)
	}
	var at, known int
	subject, err := c.EditSubject(name, func(to, _ *engine.Subject) (bool, *engine.Schema, error) {
		known = len(e.Schemas())
		if at = slices.IndexFunc(to.Versions, same); at >= 0 {
			return false, nil, nil
		}
		at = len(to.Versions)
		return true, s, nil
	})
	if err != nil {
		return 0, false, err
	}
	id = subject.Versions[at].SchemaID
	return id, int(id) > known, nil
}

func (c *Call) registerSchema(l *Loop, s *engine.Schema) (engine.Registration, error) {
	open := l.batches.openerToGrow
	if c.HasPrefix() && l.shard.Schemas().NearlyFull() { // or one tenant could fill it for ever
		open = func(int) (*record.Batch, error) {
			return nil, problem.SchemaLimit.With("the last quarter of the registry is for tokens without a prefix")
		}
	}
	got, err := l.shard.Schemas().Register(open, s)
	switch {
	case errors.Is(err, engine.ErrSchemaSize):
		err = badSchema(err)
	case errors.Is(err, engine.ErrSchemaLimit):
		err = problem.SchemaLimit.With("%v", err)
	}
	return got, err
}

// onSchemaWorker runs a job that compiles schemas: a large one takes tenths of a second.
func (c *Call) onSchemaWorker(job func() error) error {
	ctx, cancel := context.WithTimeout(c.ctx, QueryTimeout)
	defer cancel()
	return c.broker.queryWorkers.Do(ctx, c.Scope, func(*eval.Worker) error { return job() })
}

func badSchema(err error) error {
	if err == nil {
		return nil
	}
	return problem.BadSchema.With("%s", strings.ToValidUTF8(err.Error(), "\uFFFD"))
}
