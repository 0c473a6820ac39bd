package engine

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	"ayder/internal/codec"
	"ayder/internal/record"
)

var subjectKind = stateKind{
	name: "subjects",
	sections: []handler{
		onCatalogueShard(record.SectionSubject, (*Engine).applySubject, (*Salvager).prepareSubject),
	},
	rollback:    onlyOnCatalogueShard(func(e *Engine) { e.subjects.pending = nil }),
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{subjectsTag, captureSubjects, restoreSubjects},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

// Subject is a named series of schemas. One that the engine returns is immutable. A subject without versions and
// a level of compatibility does not exist. The one without a name holds the default level.
type Subject struct {
	Name          string
	Compatibility string           // empty: not set; the engine does not interpret it
	Versions      []SubjectVersion // by rising numbers
}

// SubjectVersion is a schema in a subject.
type SubjectVersion struct {
	Number, SchemaID uint32
	Deleted          bool // softly: it keeps its number
}

// Subjects is all subjects. Everything except list belongs to the catalogue's loop, or to recovery.
type Subjects struct {
	list     atomic.Pointer[[]*Subject] // by name; safe: a change replaces it
	versions int                        // of all together
	pending  map[string]*record.Batch   // a subject has at most one change in flight
	asOf     uint64                     // index of the last frame that changed one
	skipTo   uint64                     // asOf when it was restored: replay leaves frames up to here out
}

// Subjects returns the subjects, in order to change them. It must be called on the catalogue's shard.
func (s *Shard) Subjects() *Subjects {
	s.mustBeCatalogue()
	return &s.engine.subjects
}

// Subjects returns the subjects, for Get and All, which any goroutine may call.
func (e *Engine) Subjects() *Subjects { return &e.subjects }

var noSubject = &Subject{}

// Get returns an empty subject if there is none of that name. The pointer changes whenever the subject does.
func (r *Subjects) Get(name string) *Subject {
	all := r.All()
	if i, found := findSubject(all, name); found {
		return all[i]
	}
	return noSubject
}

func findSubject(all []*Subject, name string) (int, bool) {
	return slices.BinarySearchFunc(all, name, func(s *Subject, to string) int { return cmp.Compare(s.Name, to) })
}

// All returns the subjects by name. The list must not be changed.
func (r *Subjects) All() []*Subject {
	if l := r.list.Load(); l != nil {
		return *l
	}
	return nil
}

// InFlight returns the batch with a change of the subject that is not applied yet, or nil.
func (r *Subjects) InFlight(name string) *record.Batch { return r.pending[name] }

// Admit checks the limits for a change that adds a subject or one version. A tenant gets three quarters of them.
func (r *Subjects) Admit(s *Subject, tenant bool) error {
	quarters := 4
	if tenant {
		quarters = 3
	}
	all := r.All()
	if _, exists := findSubject(all, s.Name); (!exists && len(all)+len(r.pending) >= subjectsMax/4*quarters) ||
		r.versions+len(r.pending) >= subjectVersionsTotal/4*quarters || len(s.Versions) > subjectVersionsMax {
		return ErrSubjectLimit
	}
	return nil
}

// Put replaces a subject that has no change in flight, with a command in the batch that open returns.
func (r *Subjects) Put(open Opener, s *Subject) (*record.Batch, error) {
	body := s.appendTo(nil)
	b, err := open(len(body))
	if err != nil {
		return nil, err
	}
	b.AppendCommand(record.SectionSubject, record.Stream{}, 0, body)
	if r.pending == nil {
		r.pending = map[string]*record.Batch{}
	}
	r.pending[s.Name] = b
	return b, nil
}

// appendTo encodes s. Numbers are varints, and each text has its size before it.
//
//	name | compatibility | versions | × ( number | schema | deleted )
func (s *Subject) appendTo(b []byte) []byte {
	b = appendUvarints(appendPrefixed(b, s.Name, s.Compatibility), uint64(len(s.Versions)))
	for _, v := range s.Versions {
		b = appendUvarints(b, uint64(v.Number), uint64(v.SchemaID), 0)
		if v.Deleted {
			b[len(b)-1] = 1
		}
	}
	return b
}

func readSubject(d *codec.Reader) *Subject {
	s := &Subject{Name: string(d.Prefixed()), Compatibility: string(d.Prefixed())}
	last := uint32(0)
	for n := d.Uvarint(); n > 0 && !d.Failed(); n-- {
		v := SubjectVersion{Number: uint32(d.Uvarint()), SchemaID: uint32(d.Uvarint()), Deleted: d.Bool()}
		d.Require(v.Number > last && v.SchemaID <= schemasMax)
		s.Versions, last = append(s.Versions, v), v.Number
	}
	return s
}

func (e *Engine) applySubject(sec section) error {
	r := &e.subjects
	if sec.alreadyRestored(r.skipTo) {
		return nil
	}
	d := codec.NewReader(sec.Body)
	s := readSubject(&d)
	if !d.Done() || sec.Stream != (record.Stream{}) || !s.hasSchemasIn(e) {
		return fmt.Errorf("subject %q: %w", s.Name, ErrDiverged)
	}
	all := r.All()
	from, found := findSubject(all, s.Name)
	to, with := from, []*Subject{s}
	if found {
		r.versions -= len(all[from].Versions)
		e.countSubject(all[from], -1)
		to++
	}
	if len(s.Versions) == 0 && s.Compatibility == "" {
		with = nil
	} else {
		e.countSubject(s, 1)
	}
	r.list.Store(new(slices.Concat(all[:from], with, all[to:])))
	r.versions += len(s.Versions)
	r.asOf = sec.index
	delete(r.pending, s.Name)
	return nil
}

func (s *Subject) hasSchemasIn(e *Engine) bool {
	return !slices.ContainsFunc(s.Versions, func(v SubjectVersion) bool { return e.SchemaByID(v.SchemaID) == nil })
}

// subjectsTag marks the subjects in a checkpoint, an extension of the catalogue's shard.
//
//	extension 31  as_of varint | to the end: subjects as in the command, by name
const subjectsTag uint32 = 31

func captureSubjects(c *Capture) encoder {
	if !c.includesCatalogue() || c.engine.subjects.asOf == 0 {
		return nil
	}
	list, asOf := c.engine.subjects.All(), c.engine.subjects.asOf
	return func(dst []byte) []byte {
		dst = appendUvarints(dst, asOf)
		for _, s := range list {
			dst = c.encoding.appended(s.appendTo(dst))
		}
		return dst
	}
}

func restoreSubjects(e *Engine, d *codec.Reader) error {
	r := &e.subjects
	asOf := d.Uvarint()
	d.Require(asOf != 0 && r.asOf == 0)
	var list []*Subject
	for d.Len() > 0 {
		s := readSubject(d)
		d.Require(s.hasSchemasIn(e) && (len(list) == 0 || list[len(list)-1].Name < s.Name))
		list = append(list, s)
		e.countSubject(s, 1)
		r.versions += len(s.Versions)
	}
	if d.Failed() {
		return fmt.Errorf("subjects: %w", record.ErrMalformed)
	}
	r.list.Store(&list)
	r.asOf, r.skipTo = asOf, asOf
	return nil
}

// prepareSubject fills the ids of the missing schemas that a subject names.
func (v *Salvager) prepareSubject(sec *section) error {
	d := codec.NewReader(sec.Body)
	last := uint32(0)
	for _, version := range readSubject(&d).Versions {
		last = max(last, version.SchemaID)
	}
	if !d.Done() {
		return record.ErrMalformed
	}
	return v.fillSchemas(uint64(last) + 1)
}
