package schema

import (
	"bytes"
	"fmt"

	"github.com/twmb/avro"

	"ayder/internal/textfile"
	"ayder/query"
)

type avroFormat struct {
	encoding string
	lookup   Lookup
	foreign  bool         // the ids in messages are those of another registry
	reader   *avroSchema  // nil: messages are read with the schema that they were written with
	writer   *avroSchema  // of messages that do not name theirs; nil: there is none
	usual    *avroProgram // of the same
}

// compileAvro makes a format. With two schemas the registered one is the writer's.
func compileAvro(d *query.Decode, s schemas, lookup Lookup) (query.Format, error) {
	if d.Message != "" || d.DescriptorSetB64 != "" {
		return nil, fmt.Errorf("decode: message and descriptor_set_b64 apply only to proto")
	}
	f := &avroFormat{encoding: d.Encoding, lookup: lookup, foreign: s.foreign()}
	for _, given := range []struct {
		schema *Schema
		to     **avroSchema
	}{{s.inline, &f.reader}, {s.registered, &f.writer}} {
		if given.schema == nil {
			continue
		}
		parsed, err := parseAvro(given.schema.Text)
		if err != nil {
			return nil, err
		}
		*given.to = parsed
	}
	switch {
	case f.reader == nil:
		f.reader = f.writer
	case f.writer == nil:
		f.writer = f.reader
	}
	if d.ApplyDefaults != nil && !*d.ApplyDefaults {
		f.reader = nil // messages are shown as they were written
	}
	if f.writer == nil {
		return f, nil
	}
	var err error
	f.usual, err = f.program(f.writer)
	return f, err
}

// avroProgram is the decoding plan for the messages of one writer schema.
type avroProgram struct {
	writer *avroSchema
	reader *avroSchema // what the walk reads
	wide   bool        // it has no plan: what is asked for leads to too many places
}

func (f *avroFormat) program(writer *avroSchema) (*avroProgram, error) {
	if f.reader == nil || f.reader == writer || f.reader.source == writer.source {
		return &avroProgram{writer: writer, reader: writer}, nil
	}
	if err := new(avroMatches).check(writer.root, f.reader.root); err != nil {
		return nil, fmt.Errorf("the reader's schema cannot read the writer's: %w", shortened(err))
	}
	return &avroProgram{writer: writer, reader: f.reader}, nil
}

// NewDecoder implements query.Format.
func (f *avroFormat) NewDecoder(paths []query.Path) query.Decoder {
	d := &avroDecoder{
		avroFormat: f, paths: query.NewPathTree(paths), plans: newAvroPlans(), writers: map[writerKey]avroWriter{},
	}
	if f.encoding == "container" {
		return &avroFileDecoder{avroDecoder: d}
	}
	if f.usual != nil {
		d.given = new(*f.usual)
	}
	return d
}

// writerKey is how a message names its schema: by an id, or by having its text.
type writerKey struct {
	id   uint32
	text string
}

// avroWriter is what became of such a schema.
type avroWriter struct {
	program *avroProgram
	err     error
}

// avroDecoder decodes Avro messages. Given two schemas, it first rewrites a message in the reader's (avroresolve.go).
// The library converts Avro's JSON encoding to binary, which costs memory for every value, so the values are counted
// first.
type avroDecoder struct {
	*avroFormat
	paths         *query.PathTree
	plans         avroPlans
	given         *avroProgram
	writers       map[writerKey]avroWriter
	writerBytes   int // of the texts of those
	compiledBytes int // of the same on the heap
	walk          avroWalk
	resolver      avroResolver
	binary        []byte    // what a text was
	taken         *avroType // of the message that was decoded last
	work          int       // on schemas and trees, for the same
}

// Work implements query.Decoder.
func (d *avroDecoder) Work() int { return d.work + len(d.walk.text) + d.walk.visited() }

// Decode implements query.Decoder.
func (d *avroDecoder) Decode(b []byte, dst []query.Value) (err error) {
	d.work = 0
	p := d.given
	if d.encoding == "confluent" {
		if p, b, err = d.confluent(b); err != nil {
			return err
		}
	}
	if d.encoding == "json" {
		b, err = d.fromJSON(p.writer, b)
	}
	if err == nil && p.reader != p.writer {
		b, err = d.resolver.resolve(p.writer.root, p.reader.root, b)
		d.work += d.resolver.work
	}
	if err != nil {
		return err
	}
	d.taken = p.reader.root
	plan, err := d.plan(p)
	if err != nil {
		return err
	}
	if !d.walk.run(d.taken, plan, b, dst) {
		return d.walk.failure()
	}
	return nil
}

// plan is what is wanted of the program's messages.
func (d *avroDecoder) plan(p *avroProgram) (*avroPlan, error) {
	for !p.wide {
		before := d.plans.size
		plan := d.plans.of(p.reader.root, d.paths)
		d.work += workPerValue * (d.plans.size - before)
		if d.plans.size <= plansMax {
			return plan, nil
		}
		d.plans = newAvroPlans()
		p.wide = before == 0 // else again, without the plans of other schemas
	}
	return nil, undecodable("the requested fields match more than %d places in the schema", plansMax)
}

// AppendJSON implements query.Decoder.
func (d *avroDecoder) AppendJSON(dst []byte, most int) []byte {
	d.walk.pos = 0
	d.walk.renderer.from = len(dst)
	d.walk.renderer.most = most
	return d.walk.render(dst, d.taken, 0)
}

// confluent finds the schema that a message's header names.
func (d *avroDecoder) confluent(b []byte) (*avroProgram, []byte, error) {
	id, rest, err := confluentID(b)
	if err != nil || d.foreign {
		return d.given, rest, err
	}
	w, ok := d.writers[writerKey{id: id}]
	if !ok {
		s, found := d.lookup(id)
		if !found || s.Type != Avro {
			return nil, nil, errUnknownID("Avro", id)
		}
		w = d.remember(writerKey{id: id}, s.Text)
	}
	if w.err != nil {
		return nil, nil, undecodable("schema %d: %v", id, w.err)
	}
	return w.program, rest, nil
}

// remember compiles the schema of a writer.
func (d *avroDecoder) remember(key writerKey, text []byte) (w avroWriter) {
	d.work += workPerByte * len(text)
	var parsed *avroSchema
	if parsed, w.err = parseAvro(text); w.err == nil {
		w.program, w.err = d.program(parsed)
	}
	d.writerBytes += len(text)
	if d.writerBytes > writersBytesMax {
		clear(d.writers)
		d.plans, d.resolver.matches = newAvroPlans(), avroMatches{}
		d.writerBytes, d.compiledBytes = len(text), 0
	}
	d.compiledBytes += len(key.text)
	if w.program != nil {
		d.compiledBytes += parsed.bytes
	}
	d.writers[key] = w
	return w
}

// fromJSON writes a text in Avro's JSON encoding as binary.
func (d *avroDecoder) fromJSON(s *avroSchema, b []byte) (binary []byte, err error) {
	defer guard(&err)
	if bytes.Count(b, []byte{','})+bytes.Count(b, []byte{'['})+bytes.Count(b, []byte{'{'}) > treeValuesMax {
		return nil, undecodable("over %d values", treeValuesMax)
	}
	full, err := s.lib()
	if err != nil {
		return nil, err
	}
	lib, objects := full, bytes.Count(b, []byte{'{'})
	// then it is read if it lacks nothing: there is an object for each value of a union, too
	whole := s.absent.tooMuch(objects, shownMax(b))
	if whole {
		if lib, err = s.bare(); err != nil {
			return nil, err
		}
	}
	var tree any
	switch err = lib.DecodeJSON(textfile.TrimBOM(b), &tree, avro.TaggedUnions()); {
	case err != nil && whole:
		return nil, undecodable("its %d objects could need too many of the schema's defaults: %v",
			objects, err)
	case err != nil:
		return nil, undecodable("%v", err)
	}
	if d.binary, err = full.AppendEncode(d.binary[:0], tree); err != nil {
		return nil, undecodable("%v", err)
	}
	return d.binary, nil
}
