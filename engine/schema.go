package engine

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"ayder/internal/codec"
	"ayder/internal/record"
)

var schemaKind = stateKind{
	name: "schemas",
	sections: []handler{
		onCatalogueShard(record.SectionSchema, (*Engine).applySchema, (*Salvager).prepareSchema),
	},
	rollback:    onlyOnCatalogueShard(func(e *Engine) { e.schemas.pending = pendingSchemas{} }),
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{schemasTag, captureSchemas, restoreSchemas},
	liveness:    needsNoRecords,
	repair:      repair{reserve: nothingToReserve, giveUp: (*Salvager).giveUpSchemas},
}

// The types of schemas, by their names in the HTTP interface.
const (
	schemaAvro  = "avro"
	schemaProto = "proto"
	schemaJSON  = "json"
)

// schemaTypes are the types by their numbers in the log, less one.
var schemaTypes = [...]string{schemaAvro, schemaProto, schemaJSON}

// Schema is a registered schema. It is immutable, including its slice, and may be used from any goroutine.
//
// Ids are dense, start at 1 and are assigned in log order. Registering the same content again returns the existing id,
// even if the first registration is still in flight. Schemas cannot be deleted, because stored messages refer to their
// ids. The caller validates the text; the engine only stores bytes.
type Schema struct {
	ID            uint32
	Type          string // one of schemaTypes
	Text          string // may be empty where there is a descriptor set
	DescriptorSet []byte // of schemaProto a FileDescriptorSet, of schemaJSON its references; may be empty
	Message       string // the message that is meant, of schemaProto; may be empty
}

// schemaKey tells schemas apart by what they say.
type schemaKey [sha256.Size]byte

// Schemas is the registry. Everything except list and memory belongs to the catalogue's loop, or to recovery.
//
// The list only grows. Readers load a slice through an atomic pointer and never look past its length, so appending to
// the same array is safe, and adding one of 10,000 schemas rarely copies anything.
type Schemas struct {
	list    atomic.Pointer[[]*Schema] // id 1 first; safe: it never changes within its length
	ids     map[schemaKey]uint32
	bytes   int // of all together
	pending pendingSchemas
	asOf    uint64 // index of the last frame that added one
	skipTo  uint64 // asOf when it was restored: replay leaves frames up to here out

	memory atomic.Int64 // see Engine.SchemaBytes
}

// Schemas returns the registry, in order to add to it. It must be called on the catalogue's shard.
func (s *Shard) Schemas() *Schemas {
	s.mustBeCatalogue()
	return &s.engine.schemas
}

// pendingSchemas are the registrations in flight.
type pendingSchemas struct {
	by    map[schemaKey]pendingSchema
	bytes int
}

type pendingSchema struct {
	id    uint32
	batch *record.Batch
}

// Registration is the result of Schemas.Register.
type Registration struct {
	ID    uint32
	Made  bool          // it is new: a command is in Batch
	Batch *record.Batch // respond once that is done; nil: the schema is there
}

// SchemaByID returns the schema with that id, nil if there is none. Any goroutine may ask; it takes no lock.
func (e *Engine) SchemaByID(id uint32) *Schema {
	if all := e.Schemas(); id >= 1 && uint64(id) <= uint64(len(all)) {
		return all[id-1]
	}
	return nil
}

// Schemas returns all schemas by rising ids. Any goroutine may ask; the list must not be changed.
func (e *Engine) Schemas() []*Schema { return e.schemas.all() }

func (r *Schemas) all() []*Schema {
	if l := r.list.Load(); l != nil {
		return *l
	}
	return nil
}

// Register gives sc an id with a command in the batch that open returns, unless it has one; sc.ID does not count, and
// what sc refers to is not kept. Errors: errSchemaType, ErrSchemaSize, ErrSchemaLimit, and those of open.
func (r *Schemas) Register(open Opener, sc *Schema) (Registration, error) {
	body, err := sc.encode()
	if err != nil {
		return Registration{}, err
	}
	key := schemaKey(sha256.Sum256(body))
	if id, ok := r.ids[key]; ok {
		return Registration{ID: id}, nil
	}
	if f, ok := r.pending.by[key]; ok {
		return Registration{ID: f.id, Batch: f.batch}, nil
	}
	id := uint32(len(r.all()) + len(r.pending.by) + 1)
	if id > schemasMax || r.bytes+r.pending.bytes+len(body) > schemasTotalBytes {
		return Registration{}, ErrSchemaLimit
	}
	b, err := open(len(body))
	if err != nil {
		return Registration{}, err
	}
	b.AppendCommand(record.SectionSchema, record.Stream{}, uint64(id), body)
	r.pending.add(key, pendingSchema{id, b}, len(body))
	return Registration{ID: id, Made: true, Batch: b}, nil
}

// NearlyFull reports whether three quarters of the registry are in use, by number or by size.
func (r *Schemas) NearlyFull() bool {
	return len(r.all())+len(r.pending.by) >= schemasMax/4*3 || r.bytes+r.pending.bytes >= schemasTotalBytes/4*3
}

func (f *pendingSchemas) add(key schemaKey, at pendingSchema, bytes int) {
	if f.by == nil {
		f.by = make(map[schemaKey]pendingSchema, schemaPendingInitial)
	}
	f.by[key] = at
	f.bytes += bytes
}

// applied notes that a schema was applied, whoever registered it.
func (f *pendingSchemas) applied(key schemaKey, bytes int) {
	if _, ok := f.by[key]; ok {
		delete(f.by, key)
		f.bytes -= bytes
	}
}

const schemaHeadBytes = 8 // an encoded schema without its parts

// encode is the body of the command that registers sc. Equal bodies are the same schema.
func (sc *Schema) encode() ([]byte, error) {
	if err := sc.validate(); err != nil {
		return nil, err
	}
	le := binary.LittleEndian
	b := make([]byte, 0, schemaHeadBytes+len(sc.Message)+len(sc.Text)+len(sc.DescriptorSet))
	b = append(b, sc.kind(), 0)
	b = le.AppendUint16(b, uint16(len(sc.Message)))
	b = le.AppendUint32(b, uint32(len(sc.Text)))
	b = append(b, sc.Message...)
	b = append(b, sc.Text...)
	return append(b, sc.DescriptorSet...), nil
}

// kind is the number of sc's type in the log, 0 if it has none.
func (sc *Schema) kind() byte {
	for i, name := range schemaTypes {
		if name == sc.Type {
			return byte(i + 1)
		}
	}
	return 0
}

func (sc *Schema) validate() error {
	size := len(sc.Text) + len(sc.DescriptorSet)
	switch {
	case sc.kind() == 0:
		return errSchemaType
	case size < 1 || size > schemaBytesMax || len(sc.Message) > schemaNameBytesMax:
		return ErrSchemaSize
	}
	return nil
}

// readSchema decodes all of b, copied, and checks that there may be such a schema.
func readSchema(id uint32, b []byte) (*Schema, error) {
	d := codec.NewReader(b)
	kind, zero := d.Uint8(), d.Uint8()
	message, text := d.Uint16(), d.Uint32()
	sc := &Schema{ID: id, Message: string(d.Bytes(uint64(message))), Text: string(d.Bytes(uint64(text)))}
	if d.Failed() || zero != 0 || kind < 1 || int(kind) > len(schemaTypes) {
		return nil, fmt.Errorf("schema %d of type %d in %d bytes: %w", id, kind, len(b), record.ErrMalformed)
	}
	sc.Type = schemaTypes[kind-1]
	if d.Len() > 0 {
		sc.DescriptorSet = append([]byte(nil), d.Rest()...)
	}
	return sc, sc.validate()
}

// applySchema adds a schema.
func (e *Engine) applySchema(sec section) error {
	r := &e.schemas
	if sec.alreadyRestored(r.skipTo) {
		return nil
	}
	if sec.Stream != (record.Stream{}) {
		return fmt.Errorf("schema in stream %v: %w", sec.Stream, ErrDiverged)
	}
	if err := r.add(sec.Base, sec.Body); err != nil {
		return fmt.Errorf("%w: %w", err, ErrDiverged)
	}
	r.asOf = sec.index
	return nil
}

// add appends the schema of that body, whose id must be the next one.
func (r *Schemas) add(id uint64, body []byte) error {
	var list []*Schema
	if l := r.list.Load(); l != nil {
		list = *l
	} else {
		list, r.ids = make([]*Schema, 0, schemaListInitial), make(map[schemaKey]uint32)
	}
	key := schemaKey(sha256.Sum256(body))
	switch same := r.ids[key]; {
	case id != uint64(len(list))+1 || id > schemasMax:
		return fmt.Errorf("schema %d after %d", id, len(list))
	case same != 0:
		return fmt.Errorf("schema %d is schema %d", id, same)
	}
	sc, err := readSchema(uint32(id), body)
	if err != nil {
		return err
	}
	list = append(list, sc)
	r.list.Store(&list)
	r.ids[key] = sc.ID
	r.bytes += len(body)
	r.memory.Add(int64(schemaBytes + len(body)))
	r.pending.applied(key, len(body))
	return nil
}

// schemasTag marks the schemas in a checkpoint, an extension of the catalogue's shard.
//
//	extension 4  as_of u64 | schemas u32 | × ( size u32 | body as in the command ), by rising ids from 1
const schemasTag uint32 = 4

// captureSchemas captures the registry, if there is anything in it.
func captureSchemas(c *Capture) encoder {
	if !c.includesCatalogue() || c.engine.schemas.asOf == 0 {
		return nil
	}
	list, asOf := c.engine.Schemas(), c.engine.schemas.asOf
	return func(dst []byte) []byte {
		le := binary.LittleEndian
		dst = le.AppendUint64(dst, asOf)
		dst = le.AppendUint32(dst, uint32(len(list)))
		for _, sc := range list {
			body, err := sc.encode()
			if err != nil {
				panic(fmt.Sprintf("bug: schema %d in the registry: %v", sc.ID, err))
			}
			dst = le.AppendUint32(dst, uint32(len(body)))
			dst = c.encoding.appended(append(dst, body...))
		}
		return dst
	}
}

// restoreSchemas takes what captureSchemas encoded.
func restoreSchemas(e *Engine, d *codec.Reader) error {
	r := &e.schemas
	asOf, count := d.Uint64(), d.Uint32()
	switch {
	case d.Failed():
		return errShort
	case r.asOf != 0 || asOf == 0 || count == 0:
		return fmt.Errorf("%d schemas as of %d: duplicate or too early", count, asOf)
	}
	for i := range count {
		body := d.Bytes(uint64(d.Uint32()))
		if d.Failed() {
			return errShort
		}
		if err := r.add(uint64(i)+1, body); err != nil {
			return err
		}
	}
	r.asOf, r.skipTo = asOf, asOf
	return nil
}

// prepareSchema fills the ids of missing schemas: messages name the later ones by id.
func (v *Salvager) prepareSchema(sec *section) error { return v.fillSchemas(sec.Base) }

func (v *Salvager) fillSchemas(below uint64) error {
	for next := uint64(len(v.Schemas())) + 1; next < below; next++ {
		empty := Schema{Type: schemaAvro, Text: fmt.Sprintf(`{"type":"record","name":"lost%d","fields":[]}`, next)}
		body, err := empty.encode()
		if err == nil {
			err = v.schemas.add(next, body)
		}
		if err != nil {
			return err
		}
		v.blank, v.schemas.asOf = append(v.blank, next), v.index
	}
	return nil
}

func (v *Salvager) giveUpSchemas() {
	for _, id := range v.blank {
		v.reportLoss("schema %d; its id now refers to a record without fields", id)
	}
}
