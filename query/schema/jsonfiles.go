package schema

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// jsonBundle is what is stored beside the text of a JSON Schema, where Protobuf has its descriptor set. The text keeps
// the order of its properties, of which tools make columns; the digest is the same for every order.
type jsonBundle struct {
	Digest  []byte         `json:"digest"`
	Imports map[string]int `json:"imports,omitempty"` // numbers of files, from 1, by the names of the references
	Files   []jsonFile     `json:"files,omitempty"`   // each after those that it refers to
}

type jsonFile struct {
	Text    string         `json:"text"`
	Imports map[string]int `json:"imports,omitempty"`
}

// jsonFilesOf lists the files of a stored schema. The main one is last.
func jsonFilesOf(s Schema) ([]jsonFile, error) {
	var b jsonBundle
	if err := json.Unmarshal(s.DescriptorSet, &b); err != nil {
		return nil, errors.New("the references of the JSON Schema are damaged")
	}
	return append(b.Files, jsonFile{string(s.Text), b.Imports}), nil
}

// jsonBundler gathers files, each once.
type jsonBundler struct {
	files   []jsonFile
	numbers map[string]int // by a file's content
}

// add includes file n of from with all that it refers to, and returns its new number. moved has those of earlier calls.
func (b *jsonBundler) add(from []jsonFile, n int, moved map[int]int) int {
	if moved[n] > 0 {
		return moved[n]
	}
	f := jsonFile{from[n-1].Text, map[string]int{}}
	for _, name := range slices.Sorted(maps.Keys(from[n-1].Imports)) {
		f.Imports[name] = b.add(from, from[n-1].Imports[name], moved)
	}
	content := fmt.Sprintf("%#v", f)
	if b.numbers[content] == 0 {
		b.files = append(b.files, f)
		b.numbers[content] = len(b.files)
	}
	moved[n] = b.numbers[content]
	return moved[n]
}

// resolveJSON bundles a JSON Schema with those that it refers to.
func resolveJSON(text string, imports map[string]Schema) (s Schema, err error) {
	tree, err := jsonTree(text)
	if err != nil {
		return s, fmt.Errorf("the JSON Schema is not JSON: %w", err)
	}
	b, main := jsonBundler{numbers: map[string]int{}}, map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(imports)) {
		files, err := jsonFilesOf(imports[name])
		if err != nil {
			return s, err
		}
		main[name] = b.add(files, len(files), map[int]int{})
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, []byte(text)); err != nil {
		return s, err
	}
	digest := sha256.Sum256([]byte(sortedJSON(tree)))
	s = Schema{Type: JSON, Text: compact.Bytes()}
	s.DescriptorSet = []byte(sortedJSON(jsonBundle{digest[:], main, b.files}))
	if size := len(s.Text) + len(s.DescriptorSet); size > textBytesMax {
		return s, errSchemaSize(size)
	}
	_, err = parseJSONSchema(s)
	return s, shortened(err)
}

// sortedJSON spells a value that came from JSON, with the members of its objects in the order of their names.
func sortedJSON(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

// jsonFileOf is FileOf for a JSON Schema.
func jsonFileOf(s Schema, n int) (File, error) {
	files, err := jsonFilesOf(s)
	switch {
	case err != nil:
		return File{}, err
	case n >= len(files):
		return File{}, ErrNoFile
	case n == 0:
		n = len(files)
	}
	set := sortedJSON(jsonBundle{Imports: files[n-1].Imports, Files: files[:n-1]})
	return File{Text: files[n-1].Text, Imports: files[n-1].Imports, Set: []byte(set)}, nil
}
