// Package strictjson decodes request bodies into tagged structs.
//
// encoding/json matches names case-insensitively, keeps the last of two duplicate members, and reports error positions
// only roughly. A client that misspells a field must not get the answer to a different question. So here every member
// must be a field of the struct, spelled exactly and given once, and errors name a path like filter[1].any[0].op.
//
// Fields may be strings, bools, numbers, structs, and pointers to, slices of and maps from strings to these. null
// means that a member is absent. A json.Unmarshaler, such as json.RawMessage, reads its own value, null included; its
// errors should read as the rest of a sentence that begins with the path.
package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"ayder/internal/jsonscan"
	"ayder/internal/textfile"
)

// Decode reads body, one JSON object, into the struct that into points to. The result shares no memory with body.
// An error is an *Error.
func Decode(body []byte, into any) error { return Options{}.Decode(body, into) }

// Options make decoding stricter still. A limit of zero is no limit.
type Options struct {
	DepthMax    int // levels of nesting
	ItemsMax    int // elements of all slices and maps together: each takes more memory than its text
	KeyBytesMax int // length of a map's key

	// OffsetsMax, unless 0, limits the elements of all maps of uint64 in place of ItemsMax. They take little memory.
	OffsetsMax int

	// Pedantic refuses a key that occurs twice in a map, where otherwise the last one counts, and null in place of the
	// body or of an array element other than a struct.
	Pedantic bool
}

// Decode is the package's Decode with these options.
func (o Options) Decode(body []byte, into any) error {
	d := decoder{Options: o}
	body = textfile.TrimBOM(body)
	text := bytes.TrimSpace(body)
	var problem string
	switch {
	case len(body) == 0:
		problem = "is empty"
	case textfile.LooksWide(body):
		problem = textfile.WideAdvice
	case !utf8.Valid(body):
		problem = "is not UTF-8"
	case !d.scan.Valid(body):
		problem = fmt.Sprintf("is not JSON: %v", jsonscan.Explain(body))
	case text[0] == 'n' && !o.Pedantic:
		return nil
	case text[0] != '{':
		problem = WrongType("a JSON object", text).Error()
	default:
		return d.object(text, reflect.ValueOf(into).Elem(), 0)
	}
	return &Error{Kind: Malformed, problem: problem}
}

// decoder walks along a Go type. The text that its methods get is one valid JSON value without white space around it.
type decoder struct {
	Options
	scan    jsonscan.Scanner
	items   int
	offsets int
}

func exceeds(n, limit int) bool { return limit > 0 && n > limit }

func (d *decoder) countItem() error {
	d.items++
	if exceeds(d.items, d.ItemsMax) {
		return fmt.Errorf("brings the request to more than %d items", d.ItemsMax)
	}
	return nil
}

func (d *decoder) countOffset() error {
	d.offsets++
	if exceeds(d.offsets, d.OffsetsMax) {
		return fmt.Errorf("brings the request to more than %d offsets", d.OffsetsMax)
	}
	return nil
}

func (d *decoder) value(text []byte, v reflect.Value, depth int) error {
	if exceeds(depth, d.DepthMax) {
		return errors.New("is nested too deep")
	}
	if v.Kind() != reflect.Pointer { // The address of one has no methods, and its type is slow to find.
		if u, ok := v.Addr().Interface().(json.Unmarshaler); ok {
			return u.UnmarshalJSON(text)
		}
	}
	if text[0] == 'n' {
		return nil
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return d.value(text, v.Elem(), depth)
	case reflect.Struct:
		return d.object(text, v, depth)
	case reflect.Map:
		return d.table(text, v, depth)
	case reflect.Slice:
		return d.array(text, v, depth)
	}
	return scalar(text, v)
}

// object reads a struct.
func (d *decoder) object(text []byte, v reflect.Value, depth int) error {
	fields, seen := fieldsOf(v.Type()), make([]bool, v.NumField())
	return d.members(text, func(name, value []byte) (err error) {
		switch i, known := fields[string(name)]; {
		case !known:
			err = &Error{Kind: UnknownField}
		case seen[i]:
			err = &Error{Kind: Repeated}
		default:
			seen[i] = true
			if value, err = wholeQuantity(name, value); err == nil {
				err = d.value(value, v.Field(i), depth+1)
			}
		}
		if err != nil {
			return within("."+string(name), err)
		}
		return nil
	})
}

// table reads a map.
func (d *decoder) table(text []byte, v reflect.Value, depth int) error {
	v.Set(reflect.MakeMap(v.Type()))
	count := d.countItem
	if d.OffsetsMax > 0 && v.Type().Elem().Kind() == reflect.Uint64 {
		count = d.countOffset
	}
	return d.members(text, func(name, value []byte) error {
		if exceeds(len(name), d.KeyBytesMax) {
			return fmt.Errorf("has a name that is longer than %d bytes", d.KeyBytesMax)
		}
		if err := count(); err != nil {
			return err
		}
		key, element := reflect.ValueOf(string(name)), reflect.New(v.Type().Elem()).Elem()
		if d.Pedantic && v.MapIndex(key).IsValid() {
			return within("."+string(name), &Error{Kind: Repeated})
		}
		if err := d.value(value, element, depth+1); err != nil {
			return within("."+string(name), err)
		}
		v.SetMapIndex(key, element)
		return nil
	})
}

// array reads a slice; an empty one is not nil.
func (d *decoder) array(text []byte, v reflect.Value, depth int) error {
	if text[0] != '[' {
		return WrongType("an array", text)
	}
	v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	for value, next := d.scan.Element(text, 0); value != nil; value, next = d.scan.Element(text, next) {
		if err := d.countItem(); err != nil {
			return err
		}
		i := v.Len()
		v.Grow(1)
		v.SetLen(i + 1)
		element := v.Index(i)
		if d.Pedantic && value[0] == 'n' && element.Kind() != reflect.Struct {
			return AtIndex(i, errors.New("cannot be null"))
		}
		if err := d.value(value, element, depth+1); err != nil {
			return AtIndex(i, err)
		}
	}
	return nil
}

// members calls each with every member of an object.
func (d *decoder) members(text []byte, each func(name, value []byte) error) error {
	if text[0] != '{' {
		return WrongType("an object", text)
	}
	for name, next := d.scan.Element(text, 0); name != nil; name, next = d.scan.Element(text, next) {
		var value []byte
		value, next = d.scan.Element(text, next)
		if err := each(unquote(name), value); err != nil {
			return err
		}
	}
	return nil
}

// scalar reads a string, bool or integer.
func scalar(text []byte, v reflect.Value) error {
	switch {
	case v.Kind() == reflect.String:
		if text[0] != '"' {
			return WrongType("a string", text)
		}
		v.SetString(string(unquote(text)))
	case v.Kind() == reflect.Bool:
		if text[0] != 't' && text[0] != 'f' {
			return WrongType("true or false", text)
		}
		v.SetBool(text[0] == 't')
	case v.CanInt():
		n, err := strconv.ParseInt(string(text), 10, v.Type().Bits())
		if err != nil {
			return fmt.Errorf("must be a %d-bit integer", v.Type().Bits())
		}
		v.SetInt(n)
	case v.CanUint():
		n, err := strconv.ParseUint(string(text), 10, v.Type().Bits())
		if err != nil {
			return fmt.Errorf("must be a non-negative %d-bit integer", v.Type().Bits())
		}
		v.SetUint(n)
	case v.CanFloat():
		n, err := strconv.ParseFloat(string(text), v.Type().Bits())
		if err != nil {
			return fmt.Errorf("must be a %d-bit floating-point number", v.Type().Bits())
		}
		v.SetFloat(n)
	default:
		panic("bug: strictjson cannot decode into " + v.Type().String())
	}
	return nil
}

// unquote returns the content of a JSON string, in place if it has no escapes.
func unquote(text []byte) []byte {
	content := text[1 : len(text)-1]
	if bytes.IndexByte(content, '\\') < 0 {
		return content
	}
	return jsonscan.AppendText(nil, content)
}

// fieldCache holds the results of fieldsOf by type: commits and NDJSON envelopes are decoded on the loop.
var fieldCache sync.Map

// fieldsOf maps the JSON names of a struct's fields to their indexes. Only tagged fields have one.
func fieldsOf(t reflect.Type) map[string]int {
	if fields, ok := fieldCache.Load(t); ok {
		return fields.(map[string]int)
	}
	fields := map[string]int{}
	for i := range t.NumField() {
		if name, _, _ := strings.Cut(t.Field(i).Tag.Get("json"), ","); name != "" && name != "-" {
			fields[name] = i
		}
	}
	fieldCache.Store(t, fields)
	return fields
}
