package plain

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
)

// The calls of this file and its neighbours are those of Confluent's Schema Registry, with its answers and error codes.

const referencedBytesMax = 2 << 20 // of all schemas that one refers to

var (
	errNoSubject    = wire.ErrNotRegistered.Numbered(40401)
	errNoVersion    = wire.ErrNotRegistered.Numbered(40402)
	errNoSchema     = wire.ErrNotRegistered.Numbered(40403)
	errNoLevel      = wire.ErrNotRegistered.Numbered(40408)
	errBadSchema    = wire.ErrUnprocessable.Numbered(42201)
	errBadVersion   = wire.ErrUnprocessable.Numbered(42202)
	errBadLevel     = wire.ErrUnprocessable.Numbered(42203)
	errNotPermitted = wire.ErrUnprocessable.Numbered(42205)
	errBadSubject   = wire.ErrUnprocessable.Numbered(42208)
)

// Registry gives the answers of h Confluent's content type.
func Registry(h Handler) Handler {
	return func(r *Request) (any, error) {
		value, err := h(r)
		if errors.Is(err, problem.BadSchema) {
			err = errBadSchema.With("%s", wire.From(err).Message)
		}
		response := Response{Status: 200, ContentType: wire.RegistryType, value: value}
		if text, is := value.([]byte); is {
			response.Body, response.value = text, nil
		}
		return response, err
	}
}

// isTrue reads a query parameter that is true or false. Python's client sends "True".
func (r *Request) isTrue(name string) bool { return strings.EqualFold(r.Query[name], "true") }

// paged applies offset and limit. A negative limit is none.
func paged[T any](r *Request, list []T) []T {
	list = list[min(max(r.number("offset", 0), 0), len(list)):]
	if limit := r.number("limit", -1); limit >= 0 && limit < len(list) {
		return list[:limit]
	}
	return list
}

// shownSchema is a schema in an answer.
type shownSchema struct {
	Subject    string      `json:"subject,omitempty"`
	Version    uint32      `json:"version,omitempty"`
	ID         uint32      `json:"id,omitempty"`
	Type       string      `json:"schemaType,omitempty"` // none is Avro
	References []reference `json:"references,omitempty"`
	Text       string      `json:"schema"`
}

type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// A stored schema includes all that it imports, but clients fetch each file as a version of a subject. So file N of
// schema 7 is version N of the subject "@7". Whoever may read the schema may read that, whatever has been deleted.
const filesPrefix = "@"

// schemaTypes are our names of the types of schemas, by Confluent's.
var schemaTypes = map[string]string{"AVRO": "avro", "JSON": "json", "PROTOBUF": "proto"}

func (r *Request) wantsDescriptor() bool { return strings.EqualFold(r.Query["format"], "serialized") }

// show presents a file of a schema; 0 is the main one. Protobuf is text, or else a descriptor in base64.
func (r *Request) show(s *engine.Schema, file int, descriptor bool) (shownSchema, error) {
	shown := shownSchema{ID: s.ID, Text: s.Text}
	if s.Type == "avro" {
		return shown, nil
	}
	f, err := r.SchemaFile(s, file)
	shown.Text = f.Text
	if r.FromGo { // Go's parser refuses spelled-out entries, and counts those of a map where that is declared.
		shown.Text = cmp.Or(f.WithMaps, f.Text)
	}
	for theirs, ours := range schemaTypes {
		if ours == s.Type {
			shown.Type = theirs
		}
	}
	if descriptor && f.Descriptor != nil {
		shown.Text = base64.StdEncoding.EncodeToString(f.Descriptor)
	}
	for _, path := range slices.Sorted(maps.Keys(f.Imports)) {
		shown.References = append(shown.References, reference{path, fmt.Sprint(filesPrefix, s.ID), f.Imports[path]})
	}
	return shown, err
}

// showVersion presents a version under the name that the client has used.
//
// sent is the schema in the request, if there is one. Who sends a descriptor gets one back: Python's client keeps the
// answer, and its deserializer later takes that for the descriptor that it would have asked for.
func (r *Request) showVersion(v engine.SubjectVersion, sent string) (shownSchema, error) {
	_, notBase64 := base64.StdEncoding.DecodeString(sent)
	shown, err := r.show(r.Engine.SchemaByID(v.SchemaID), 0, r.wantsDescriptor() || (sent != "" && notBase64 == nil))
	shown.Subject, shown.Version = r.Path["subject"], v.Number
	return shown, err
}

// schemaByID finds a schema that the token may read.
func (r *Request) schemaByID(text string) (*engine.Schema, error) {
	s, err := r.anySchemaByID(text)
	if err != nil {
		return nil, err
	}
	return s, r.CheckSchema(s)
}

func (r *Request) anySchemaByID(text string) (*engine.Schema, error) {
	id, _ := strconv.ParseUint(text, 10, 32)
	if s := r.Engine.SchemaByID(uint32(id)); s != nil {
		return s, nil
	}
	return nil, errNoSchema.With("There is no schema %q", text)
}

// fileOf finds what a version of a subject with filesPrefix stands for.
func (r *Request) fileOf(subject, version string) (*engine.Schema, int, error) {
	s, err := r.schemaByID(strings.TrimPrefix(subject, filesPrefix))
	if _, missing := err.(*wire.Error); err != nil && !missing {
		return nil, 0, err
	}
	n, _ := strconv.Atoi(version)
	if err != nil || s.Type == "avro" || n < 1 {
		return nil, 0, broker.ErrNoSchemaFile
	}
	return s, n, nil
}

// referenced finds the schema that a reference names.
func (r *Request) referenced(ref reference) (*engine.Schema, error) {
	version := strconv.Itoa(ref.Version)
	if !strings.HasPrefix(ref.Subject, filesPrefix) {
		name, err := r.As(auth.Any).SubjectName(ref.Subject) // any role for a subject gives its schemas
		if err != nil {
			return nil, err
		}
		v, err := findVersion(r.Engine.Subjects().Get(name), version, ref.Version > 0)
		return r.Engine.SchemaByID(v.SchemaID), err
	}
	s, n, err := r.fileOf(ref.Subject, strconv.Itoa(ref.Version))
	if err != nil {
		return nil, err
	}
	f, err := r.SchemaFile(s, n)
	return &engine.Schema{Type: s.Type, Text: f.Text, DescriptorSet: f.Set}, err
}

// sentSchema is the body of a call that takes a schema.
type sentSchema struct {
	Text       string          `json:"schema"`
	Type       string          `json:"schemaType"`
	References []reference     `json:"references"`
	ID         int             `json:"id"`
	Version    int             `json:"version"`
	Subject    string          `json:"subject"` // tools send back what they were shown
	Metadata   json.RawMessage `json:"metadata"`
	RuleSet    json.RawMessage `json:"ruleSet"`
}

// readSchema returns the schema in the body as it would be stored.
func (r *Request) readSchema() (sent sentSchema, s *engine.Schema, err error) {
	if err := r.parseText(func() error { return wire.DecodeJSON(r.Body, &sent) }); err != nil {
		return sent, nil, err
	}
	kind := schemaTypes[cmp.Or(sent.Type, "AVRO")]
	given := func(raw json.RawMessage) bool { return len(raw) > 0 && string(raw) != "null" && string(raw) != "{}" }
	switch {
	case kind == "":
		return sent, nil, errBadSchema.With("schemaType %.100q is not AVRO, JSON or PROTOBUF", sent.Type)
	case strings.TrimSpace(sent.Text) == "":
		return sent, nil, errBadSchema.With("schema is required")
	case given(sent.Metadata) || given(sent.RuleSet):
		return sent, nil, errBadSchema.With("metadata and ruleSet are not supported")
	}
	imports, size := map[string]*engine.Schema{}, 0
	for _, ref := range sent.References {
		i, err := r.referenced(ref)
		if _, missing := err.(*wire.Error); missing || err == broker.ErrNoSchemaFile {
			err = errBadSchema.With("The reference to version %d of %.300q leads nowhere", ref.Version, ref.Subject)
		}
		if err != nil {
			return sent, nil, err
		}
		size += len(i.Text) + len(i.DescriptorSet) + 1<<10
		if size > referencedBytesMax {
			return sent, nil, errBadSchema.With("The references exceed the fixed limit of %d bytes", referencedBytesMax)
		}
		if other := imports[ref.Name]; other != nil {
			if same, err := r.SameSchema(other, i); !same {
				return sent, nil, cmp.Or[error](err, errBadSchema.With("Two references have the name %.300q", ref.Name))
			}
		}
		imports[ref.Name] = i
	}
	s, err = r.ResolveSchema(kind, sent.Text, imports, r.isTrue("normalize"))
	return sent, s, err
}

// RegisterVersion adds a schema to a subject, unless that has it already.
func RegisterVersion(r *Request) (any, error) {
	sent, schema, err := r.readSchema()
	if err != nil {
		return nil, err
	}
	if sent.ID > 0 || sent.Version > 0 {
		return nil, errNotPermitted.With("id and version cannot be chosen: the mode IMPORT is not supported")
	}
	s, err := r.editSubject(func(s, defaults *engine.Subject) (bool, *engine.Schema, error) {
		live := versionsOf(s, false)
		if _, has, err := r.FindVersion(live, schema); has || err != nil {
			return false, nil, err
		}
		why, err := r.incompatibility(schema, live, levelOf(s, defaults))
		if why != "" {
			err = wire.ErrIncompatible.With("%s", why)
		}
		return true, schema, err
	})
	if err != nil {
		return nil, err
	}
	return r.showFound(versionsOf(s, false), schema, sent.Text, true)
}

// showFound presents the version that is the schema s, with the id under which its sender is to write.
func (r *Request) showFound(
	versions []engine.SubjectVersion, s *engine.Schema, sent string, registers bool,
) (any, error) {
	v, has, err := r.FindVersion(versions, s)
	if has {
		v.SchemaID, has, err = r.WritersID(v.SchemaID, s, registers)
	}
	if !has {
		return nil, cmp.Or[error](err, errNoSchema.With("The subject has no version with this schema"))
	}
	return r.showVersion(v, sent)
}

// incompatibility says why a level forbids s after these versions. It is empty if the level allows it.
func (r *Request) incompatibility(s *engine.Schema, versions []engine.SubjectVersion, level string) (string, error) {
	way, transitive := strings.CutSuffix(level, "_TRANSITIVE")
	if !transitive {
		versions = versions[max(len(versions)-1, 0):]
	}
	for _, v := range slices.Backward(versions) {
		old := r.Engine.SchemaByID(v.SchemaID)
		for _, check := range []struct {
			way, fault     string
			reader, writer *engine.Schema
		}{
			{"BACKWARD", "the new schema cannot read what version %d writes", s, old},
			{"FORWARD", "version %d cannot read what the new schema writes", old, s},
		} {
			if way != check.way && way != "FULL" {
				continue
			}
			if why, err := r.Incompatibility(check.reader, check.writer); err != nil {
				return "", err
			} else if why != "" {
				return fmt.Sprintf("Compatibility is %s, but "+check.fault+": %s", level, v.Number, why), nil
			}
		}
	}
	return "", nil
}

// TestCompatibility checks a schema against one version, or as a registration would.
func TestCompatibility(r *Request) (any, error) {
	type answer struct {
		Compatible bool     `json:"is_compatible"`
		Messages   []string `json:"messages,omitzero"`
	}
	_, schema, err := r.readSchema()
	s, errName := r.subject()
	if err = cmp.Or(errName, err); err != nil {
		return nil, err
	}
	versions := versionsOf(s, false)
	if version, one := r.Path["version"]; one && (len(versions) > 0 || version != "latest") {
		v, err := findVersion(s, version, false)
		versions = []engine.SubjectVersion{v}
		if err != nil {
			return nil, err
		}
	}
	why, err := r.incompatibility(schema, versions, levelOf(s, r.Engine.Subjects().Get("")))
	a := answer{Compatible: why == ""}
	if r.isTrue("verbose") {
		a.Messages = slices.DeleteFunc([]string{why}, func(m string) bool { return m == "" })
	}
	return a, err
}

// LookUpVersion finds the version of a subject that is the schema in the body.
func LookUpVersion(r *Request) (any, error) {
	versions, err := r.versions()
	if err != nil {
		return nil, err
	}
	sent, schema, err := r.readSchema()
	if err != nil {
		return nil, err
	}
	return r.showFound(versions, schema, sent.Text, false)
}

// GetByID shows a schema.
func GetByID(r *Request) (any, error) {
	s, err := r.schemaByID(r.Path["schema"])
	if err != nil {
		return nil, err
	}
	return r.show(s, 0, r.wantsDescriptor())
}

// GetVersion shows a version of a subject.
func GetVersion(r *Request) (any, error) {
	if name := r.Path["subject"]; strings.HasPrefix(name, filesPrefix) {
		var shown shownSchema
		s, n, err := r.fileOf(name, r.Path["version"])
		if err == nil {
			shown, err = r.show(s, n, r.wantsDescriptor())
		}
		shown.Subject = name
		shown.Version = uint32(n)
		shown.ID = 0
		if err == broker.ErrNoSchemaFile {
			err = errNoVersion.With("There is no such imported file")
		}
		return shown, err
	}
	s, err := r.subject()
	if err != nil {
		return nil, err
	}
	v, err := findVersion(s, r.Path["version"], r.isTrue("deleted"))
	if err != nil {
		return nil, err
	}
	return r.showVersion(v, "")
}

// OnlyText answers with the text of the schema that h shows.
func OnlyText(h Handler) Handler {
	return func(r *Request) (any, error) {
		value, err := h(r)
		shown, _ := value.(shownSchema)
		return []byte(shown.Text), err
	}
}

// SchemaTypes names the types of schemas that can be registered.
func SchemaTypes(*Request) (any, error) { return slices.Sorted(maps.Keys(schemaTypes)), nil }
