package plain

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// subjectName is the stored name of the subject in the path. Without one it is that of the defaults.
func (r *Request) subjectName() (string, error) {
	name, given := r.Path["subject"]
	if !given {
		return "", nil
	}
	if !engine.ValidGroup(name) || strings.HasPrefix(name, filesPrefix) || strings.HasPrefix(name, ":.") {
		return "", errBadSubject.With("A subject must be 1 to %d bytes of UTF-8 without control characters, "+
			`and cannot begin with "@" or name a context`, engine.NameBytesMax)
	}
	return r.SubjectName(name)
}

func (r *Request) subject() (*engine.Subject, error) {
	name, err := r.subjectName()
	return r.Engine.Subjects().Get(name), err
}

func (r *Request) editSubject(edit broker.SubjectEdit) (*engine.Subject, error) {
	name, err := r.subjectName()
	if err != nil {
		return nil, err
	}
	return r.EditSubject(name, edit)
}

func versionsOf(s *engine.Subject, deletedToo bool) []engine.SubjectVersion {
	hidden := func(v engine.SubjectVersion) bool { return v.Deleted && !deletedToo }
	return slices.DeleteFunc(slices.Clone(s.Versions), hidden)
}

// deletedOnly reads Java's spelling and Python's.
func (r *Request) deletedOnly() bool { return r.isTrue("deletedOnly") || r.isTrue("deleted_only") }

// versions are those of the subject in the path that the query asks for. There is at least one.
func (r *Request) versions() ([]engine.SubjectVersion, error) {
	s, err := r.subject()
	versions := versionsOf(s, r.isTrue("deleted") || r.deletedOnly())
	if err == nil && len(versions) == 0 {
		err = errNoSubject.With("The subject does not exist")
	}
	return versions, err
}

// findVersion takes a number, or "latest" or -1.
func findVersion(s *engine.Subject, version string, deletedToo bool) (v engine.SubjectVersion, err error) {
	n, _ := strconv.ParseInt(version, 10, 32)
	versions := versionsOf(s, deletedToo)
	i := slices.IndexFunc(versions, func(v engine.SubjectVersion) bool { return int64(v.Number) == n })
	switch latest := version == "latest" || n == -1; {
	case !latest && n < 1:
		return v, errBadVersion.With("Version %.100q is not a positive number or latest", version)
	case len(versions) == 0:
		return v, errNoSubject.With("The subject does not exist")
	case latest:
		i = len(versions) - 1
	case i < 0:
		return v, errNoVersion.With("The subject has no version %s", version)
	}
	return versions[i], nil
}

// ListSubjects names the subjects that have versions.
func ListSubjects(r *Request) (any, error) {
	names, prefix := []string{}, strings.TrimPrefix(r.Query["subjectPrefix"], ":*:") // which means every context
	for _, s := range r.Subjects() {
		live := slices.ContainsFunc(s.Versions, func(v engine.SubjectVersion) bool { return !v.Deleted })
		wanted := live != r.deletedOnly() || (!live && r.isTrue("deleted"))
		if wanted && len(s.Versions) > 0 && strings.HasPrefix(s.Name, prefix) {
			names = append(names, s.Name)
		}
	}
	return paged(r, names), nil
}

// ListVersions numbers the versions of a subject.
func ListVersions(r *Request) (any, error) {
	versions, err := r.versions()
	numbers := []uint32{}
	for _, v := range versions {
		if v.Deleted || !r.deletedOnly() {
			numbers = append(numbers, v.Number)
		}
	}
	return paged(r, numbers), err
}

type schemaUse struct {
	Subject string `json:"subject"`
	Version uint32 `json:"version"`
}

// schemaUses lists, by the id of their schema, the versions that the token reaches.
func (r *Request) schemaUses(wanted func(engine.SubjectVersion) bool) map[uint32][]schemaUse {
	uses := map[uint32][]schemaUse{}
	for _, s := range r.Subjects() {
		for _, v := range s.Versions {
			if wanted(v) {
				uses[v.SchemaID] = append(uses[v.SchemaID], schemaUse{s.Name, v.Number})
			}
		}
	}
	return uses
}

func (r *Request) usesOfSchema() ([]schemaUse, error) {
	s, err := r.anySchemaByID(r.Path["schema"]) // only the token's own subjects are shown
	if err != nil {
		return nil, err
	}
	ids, err := r.StandsFor(s)
	uses := r.schemaUses(func(v engine.SubjectVersion) bool {
		return slices.Contains(ids, v.SchemaID) && (!v.Deleted || r.isTrue("deleted"))
	})
	all := []schemaUse{}
	for _, id := range ids {
		all = append(all, uses[id]...)
	}
	slices.SortStableFunc(all, func(a, b schemaUse) int { return strings.Compare(a.Subject, b.Subject) })
	return all, err
}

// VersionsOfSchema lists the versions that are a schema.
func VersionsOfSchema(r *Request) (any, error) {
	uses, err := r.usesOfSchema()
	return paged(r, uses), err
}

// SubjectsOfSchema names the subjects that have a schema.
func SubjectsOfSchema(r *Request) (any, error) {
	uses, err := r.usesOfSchema()
	names := []string{}
	for _, u := range uses {
		names = append(names, u.Subject)
	}
	return paged(r, slices.Compact(names)), err
}

// DeleteVersions deletes one version or all: softly at first, and then for good with permanent=true. The schemas stay,
// because messages name them.
func DeleteVersions(r *Request) (any, error) {
	version, one := r.Path["version"]
	permanent := r.isTrue("permanent")
	var numbers []uint32
	_, err := r.editSubject(func(s, _ *engine.Subject) (bool, *engine.Schema, error) {
		v, err := findVersion(s, cmp.Or(version, "latest"), permanent || version != "latest")
		if err != nil {
			return false, nil, err
		}
		chosen, code := func(u engine.SubjectVersion) bool { return !one || u.Number == v.Number }, 40404
		if one {
			code = 40406
		}
		numbers = nil
		for i, u := range s.Versions {
			if chosen(u) && permanent && !u.Deleted {
				return false, nil, wire.ErrNotRegistered.Numbered(code + 1).With("First delete it without permanent")
			} else if chosen(u) && (permanent || !u.Deleted) {
				numbers, s.Versions[i].Deleted = append(numbers, u.Number), true
			}
		}
		if numbers == nil {
			return false, nil, wire.ErrNotRegistered.Numbered(code).With("It is deleted; permanent=true removes it")
		}
		if permanent {
			s.Versions = slices.DeleteFunc(s.Versions, chosen)
		}
		if len(versionsOf(s, false)) == 0 { // as in Confluent's registry, the level goes with the last version
			s.Compatibility = ""
		}
		return true, nil, nil
	})
	if err == nil && one {
		return numbers[0], nil
	}
	return numbers, err
}

// levels are those of compatibility. The first is the default.
var levels = []string{
	"BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE",
}

func levelOf(s, defaults *engine.Subject) string {
	return cmp.Or(s.Compatibility, defaults.Compatibility, levels[0])
}

// showLevel fails for a subject without a level of its own, unless it inherits.
func (r *Request) showLevel(s *engine.Subject, inherits bool) (any, error) {
	if _, named := r.Path["subject"]; named && !inherits && s.Compatibility == "" {
		return nil, errNoLevel.With("The subject has no compatibility of its own")
	}
	return map[string]string{"compatibilityLevel": levelOf(s, r.Engine.Subjects().Get(""))}, nil
}

// GetLevel shows the level of a subject, or the default.
func GetLevel(r *Request) (any, error) {
	s, err := r.subject()
	if err != nil {
		return nil, err
	}
	return r.showLevel(s, r.isTrue("defaultToGlobal"))
}

// PutLevel changes the level. It refuses settings that would have no effect here; spelling never matters.
func PutLevel(r *Request) (any, error) {
	var body map[string]any
	if len(r.Body) > wire.CommandBytesMax || json.Unmarshal(r.Body, &body) != nil {
		return nil, problem.BadJSON.With(`the body must be like {"compatibility":"BACKWARD"}`)
	}
	for name, value := range body {
		if name != "compatibility" && name != "normalize" && value != nil && value != false {
			return nil, errBadLevel.With("%.100q is not supported; only compatibility is", name)
		}
	}
	level, _ := body["compatibility"].(string)
	if level = strings.ToUpper(level); !slices.Contains(levels, level) {
		return nil, errBadLevel.With("compatibility must be one of %s", strings.Join(levels, ", "))
	}
	_, err := r.editSubject(func(s, _ *engine.Subject) (changed bool, _ *engine.Schema, _ error) {
		changed, s.Compatibility = s.Compatibility != level, level
		return changed, nil, nil
	})
	return map[string]string{"compatibility": level}, err
}

// DeleteLevel removes the level, and answers with what it was.
func DeleteLevel(r *Request) (was any, err error) {
	_, err = r.editSubject(func(s, _ *engine.Subject) (changed bool, _ *engine.Schema, err error) {
		was, err = r.showLevel(s, false)
		changed, s.Compatibility = s.Compatibility != "", ""
		return changed, nil, err
	})
	return was, err
}
