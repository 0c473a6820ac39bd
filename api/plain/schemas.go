package plain

import (
	"encoding/base64"
	"strconv"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/engine"
)

// RegisterSchema assigns a schema an id. It responds 201 once that is durable, or 200 if the schema already has one.
func RegisterSchema(r *Request) (any, error) {
	var q struct {
		Type          *string `json:"type"`
		Text          string  `json:"schema_text"`
		DescriptorSet string  `json:"descriptor_set_b64"`
		Message       string  `json:"message"`
	}
	type answer struct {
		OK ok     `json:"ok"`
		ID uint32 `json:"id"`
	}
	if err := r.parseText(func() error { return wire.DecodeJSON(r.Body, &q) }); err != nil {
		return nil, err
	}
	set, err := base64.StdEncoding.DecodeString(q.DescriptorSet)
	switch {
	case err != nil:
		return nil, problem.BadSchema.With("descriptor_set_b64: %v", err)
	case q.Type == nil:
		return nil, problem.BadSchema.With("type is required: avro or proto")
	case q.Text == "" && len(set) == 0:
		return nil, problem.BadSchema.With("schema_text or descriptor_set_b64 is required")
	case q.Text != "" && len(set) > 0:
		return nil, problem.BadSchema.With("schema_text and descriptor_set_b64 are mutually exclusive")
	}
	s := &engine.Schema{Type: *q.Type, Text: q.Text, DescriptorSet: set, Message: q.Message}
	id, created, err := r.RegisterSchema(s)
	return createdIf(created, answer{ID: id}), err
}

type schemaSummary struct {
	ID      uint32 `json:"id"`
	Type    string `json:"type"`
	Message string `json:"message,omitempty"`
}

// GetSchema shows a schema.
func GetSchema(r *Request) (any, error) {
	type answer struct {
		OK ok `json:"ok"`
		schemaSummary
		Text          string `json:"schema_text,omitempty"`
		DescriptorSet []byte `json:"descriptor_set_b64,omitempty"`
		role
	}
	id, err := strconv.ParseUint(r.Path["schema"], 10, 32)
	if err != nil {
		return nil, wire.ErrBadParameter.With("schema %q is not a number", r.Path["schema"])
	}
	s, err := r.Schema(uint32(id))
	if err != nil {
		return nil, err
	}
	a := answer{schemaSummary: schemaSummary{s.ID, s.Type, s.Message}, Text: s.Text, role: r.role()}
	if s.Type == "proto" { // a JSON Schema has its references there, which the registry shows
		a.DescriptorSet = s.DescriptorSet
	}
	return a, nil
}

type listedSchema struct {
	schemaSummary
	Versions []schemaUse `json:"versions,omitempty"`
}

// ListSchemas names the schemas that the token may read.
func ListSchemas(r *Request) (any, error) {
	type answer struct {
		OK      ok             `json:"ok"`
		Schemas []listedSchema `json:"schemas"`
		Count   int            `json:"count"`
		role
	}
	list, uses := []listedSchema{}, r.schemaUses(func(v engine.SubjectVersion) bool { return !v.Deleted })
	mayRead := r.SchemaIDs()
	for _, s := range r.Server.Broker.Engine().Schemas() {
		if mayRead(s.ID) {
			list = append(list, listedSchema{schemaSummary{s.ID, s.Type, s.Message}, uses[s.ID]})
		}
	}
	return answer{Schemas: list, Count: len(list), role: r.role()}, nil
}
