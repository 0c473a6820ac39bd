package broker

import (
	"context"
	"errors"
	"strings"

	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/query/schema"
)

// Schema finds a registered schema.
func (c *Call) Schema(id uint32) (*engine.Schema, error) {
	return find(c, func() (*engine.Schema, error) {
		if s := c.broker.Engine().SchemaByID(id); s != nil {
			return s, nil
		}
		return nil, problem.UnknownSchema.With("there is no schema %d", id)
	})
}

// RegisterSchema assigns a schema an id, or returns its existing one. Schemas are never removed.
func (c *Call) RegisterSchema(s *engine.Schema) (id uint32, created bool, err error) {
	if err := c.onSchemaWorker(func() error { return badSchema(schema.Check(eval.SchemaOf(s))) }); err != nil {
		return 0, false, err
	}
	if s.Type == schema.Avro { // so that clients in other languages can read what is stored
		s.Text = string(schema.WithoutComments([]byte(s.Text)))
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
