package broker

import (
	"context"
	"errors"
	"strings"

	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/internal/schema"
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
	if err := c.checkSchema(s); err != nil {
		return 0, false, err
	}
	err = c.write(Catalogue, func(l *Loop) (command, error) {
		open := l.batches.openerToGrow
		if c.HasPrefix() && l.shard.Schemas().Crowded() { // or one tenant could fill it for ever
			open = func(int) (*record.Batch, error) {
				return nil, problem.SchemaLimit.With("the last quarter of the registry is for tokens without a prefix")
			}
		}
		got, err := l.shard.Schemas().Register(open, s)
		id, created = got.ID, got.Made
		switch {
		case errors.Is(err, engine.ErrSchemaSize):
			return command{}, problem.BadSchema.With("%v", err)
		case errors.Is(err, engine.ErrSchemaLimit):
			return command{}, problem.SchemaLimit.With("%v", err)
		case got.Made:
			return command{batch: got.Batch, concern: l.CommandConcern()}, nil
		}
		return command{batch: got.Batch}, err
	})
	return id, created, err
}

// checkSchema compiles s on a worker: a large one takes tenths of a second.
func (c *Call) checkSchema(s *engine.Schema) error {
	ctx, cancel := context.WithTimeout(c.ctx, QueryTimeout)
	defer cancel()
	text := schema.Schema{Type: s.Type, Text: []byte(s.Text), DescriptorSet: s.DescriptorSet, Message: s.Message}
	return c.broker.queryWorkers.Do(ctx, c.Scope, func(*eval.Worker) error {
		if err := schema.Check(text); err != nil {
			return problem.BadSchema.With("%s", strings.ToValidUTF8(err.Error(), "\uFFFD"))
		}
		return nil
	})
}
