package broker

import (
	"bytes"
	"slices"

	"ayder/broker/eval"
	"ayder/engine"
	"ayder/query/schema"
)

// Only the leader compares schemas, before it writes to the log. The log has the ids that it chose, and bytes that
// every release decodes alike, so the nodes of a cluster agree whatever each of them takes for the same schema.

// numberingsMax bounds the numberings of a schema beyond which a look-up adds none, since that takes no write role.
const numberingsMax = 4

type knownForm struct {
	of   *engine.Schema // a node that installs a snapshot gets new ones
	form schema.Form
}

// formFunc is the formOf of a Call, or of the Broker for whoever is on a worker already.
type formFunc func(*engine.Schema) (schema.Form, error)

func (c *Call) formOf(s *engine.Schema) (form schema.Form, err error) {
	if form, known := c.broker.knownFormOf(s); known {
		return form, nil
	}
	err = c.onSchemaWorker(func() (err error) {
		form, err = c.broker.formOf(s)
		return err
	})
	return form, err
}

func (b *Broker) formOf(s *engine.Schema) (schema.Form, error) {
	form, known := b.knownFormOf(s)
	if !known {
		form = schema.FormOf(eval.SchemaOf(s))
	}
	if !known && s.ID != 0 {
		b.forms.Store(s.ID, knownForm{s, form})
	}
	return form, nil
}

func (b *Broker) knownFormOf(s *engine.Schema) (schema.Form, bool) {
	stored, _ := b.forms.Load(s.ID)
	known, _ := stored.(knownForm)
	return known.form, known.of == s
}

// spelledAlike reports whether two results of ResolveSchema are equal, but for texts that are only kept to be shown.
func spelledAlike(a, b *engine.Schema) bool {
	return a.Type == b.Type && bytes.Equal(a.DescriptorSet, b.DescriptorSet) &&
		(a.Type != schema.Avro || a.Text == b.Text)
}

// SameSchema reports whether two results of ResolveSchema are one schema, whatever their numberings.
func (c *Call) SameSchema(a, b *engine.Schema) (bool, error) {
	if spelledAlike(a, b) {
		return true, nil
	}
	x, err := c.formOf(a)
	if err != nil {
		return false, err
	}
	y, err := c.formOf(b)
	return err == nil && x.Digest == y.Digest, err
}

// FindVersion finds the newest of the versions that is the schema s. One that is spelled like s comes first: earlier
// releases made a version of each spelling, and their writers keep their ids.
func (c *Call) FindVersion(versions []engine.SubjectVersion, s *engine.Schema) (engine.SubjectVersion, bool, error) {
	e := c.broker.Engine()
	for _, v := range slices.Backward(versions) {
		if spelledAlike(e.SchemaByID(v.SchemaID), s) {
			return v, true, nil
		}
	}
	wanted, err := c.formOf(s)
	for i := len(versions) - 1; i >= 0 && err == nil; i-- {
		var form schema.Form
		if form, err = c.formOf(e.SchemaByID(versions[i].SchemaID)); err == nil && form.Digest == wanted.Digest {
			return versions[i], true, nil
		}
	}
	return engine.SubjectVersion{}, false, err
}

// WritersID returns the id for the records of a client that has sent s, and has found the version with that id.
//
// It is another one if the client numbers nested Protobuf messages differently; see schema.Numbering. That id is
// registered when it is first needed, and belongs to no version. A refusal would stop the many writers whose records
// are of a top-level message, and the version's own id would have the records of the others read as the wrong type.
func (c *Call) WritersID(id uint32, s *engine.Schema, registers bool) (_ uint32, has bool, err error) {
	stored := c.broker.Engine().SchemaByID(id)
	if s.Type != schema.Proto || (spelledAlike(stored, s) && stored.Text == s.Text) {
		return id, true, nil
	}
	wanted, err := c.formOf(s)
	if err != nil {
		return 0, false, err
	}
	own, err := c.formOf(stored)
	if err != nil || slices.Equal(own.Numbering, wanted.Numbering) {
		return id, err == nil, err
	}
	id, full, err := c.findNumbering(stored, wanted.Numbering)
	if id == 0 && err == nil && !full && !registers {
		c.YieldTurn(c.broker.numbering.Lock)
		defer c.broker.numbering.Unlock()
		id, full, err = c.findNumbering(stored, wanted.Numbering)
	}
	if id != 0 || err != nil || (full && !registers) {
		return id, id != 0, err
	}
	var added schema.Schema
	err = c.onSchemaWorker(func() (err error) {
		added, err = schema.Renumbered(eval.SchemaOf(stored), wanted.Numbering)
		return badSchema(err)
	})
	if err == nil {
		id, _, err = c.registerSchemaIn("", &engine.Schema{Type: schema.Proto, DescriptorSet: added.DescriptorSet})
	}
	return id, err == nil, err
}

// findNumbering returns the id that s has with another numbering than its own. If that is 0, full says whether s has
// numberingsMax of them.
func (c *Call) findNumbering(s *engine.Schema, wanted schema.Numbering) (id uint32, full bool, err error) {
	others, err := otherNumberings(c.broker.Engine(), s, c.formOf)
	var taken []schema.Numbering
	for _, other := range others {
		n := other.form.Numbering
		if other.of.Text == "" && slices.Equal(n, wanted) {
			return other.of.ID, false, nil
		}
		if !slices.ContainsFunc(taken, func(t schema.Numbering) bool { return slices.Equal(t, n) }) {
			taken = append(taken, n)
		}
	}
	return 0, 1+len(taken) >= numberingsMax, err
}

// StandsFor returns the id of s, and those for which WritersID may return it.
func (c *Call) StandsFor(s *engine.Schema) ([]uint32, error) {
	return standsFor(c.broker.Engine(), s, c.formOf)
}

func standsFor(e *engine.Engine, s *engine.Schema, formOf formFunc) ([]uint32, error) {
	ids := []uint32{s.ID}
	if s.Type != schema.Proto || s.Text != "" {
		return ids, nil
	}
	others, err := otherNumberings(e, s, formOf)
	for _, other := range others {
		ids = append(ids, other.of.ID)
	}
	return ids, err
}

// otherNumberings lists the stored schemas that differ from s only in their numbering.
func otherNumberings(e *engine.Engine, s *engine.Schema, formOf formFunc) (others []knownForm, err error) {
	own, err := formOf(s)
	if err != nil {
		return nil, err
	}
	for _, other := range e.Schemas() {
		if other.Type != s.Type || other.Message != "" || len(other.DescriptorSet) != len(s.DescriptorSet) {
			continue
		}
		form, err := formOf(other)
		if err != nil {
			return nil, err
		}
		if form.Digest == own.Digest && !slices.Equal(form.Numbering, own.Numbering) {
			others = append(others, knownForm{other, form})
		}
	}
	return others, nil
}
