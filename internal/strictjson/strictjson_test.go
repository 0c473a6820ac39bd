package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
)

type target struct {
	U      *uint32           `json:"u"`
	I      int               `json:"i,omitempty"`
	B      bool              `json:"b"`
	S      string            `json:"s"`
	List   []string          `json:"list"`
	Map    map[string]string `json:"map"`
	Raw    json.RawMessage   `json:"raw"`
	Inner  []target          `json:"inner"`
	Hidden string            `json:"-"`
}

var accepted = []string{
	`{}`,
	" null\n",
	` { "u" : 4294967295 , "i" : -0 , "b" : true , "list" : [ "a" , "" ] , "raw" : [ 1 , {} ] } `,
	`{"u":null,"i":null,"s":null,"list":null,"map":null,"raw":null,"inner":[null]}`,
	`{"\u0073":"\ud83d\ude00 \ud800\u0041 \n\/é","list":[],"map":{}}`,
	`{"map":{"x":"y","x":"z","n":"1","n":null,"":""},"list":[null]}`,
	`{"inner":[{"inner":[{"i":-9223372036854775808}]}]}`,
	`{"raw":` + strings.Repeat(`{"a":1,"a":`, 500) + "1" + strings.Repeat("}", 501),
}

// checkLikeEncodingJSON decodes body; if it is accepted, the result must be that of encoding/json.
func checkLikeEncodingJSON(t *testing.T, body []byte) error {
	var got, want target
	reused := bytes.Clone(body)
	if err := Decode(reused, &got); err != nil {
		return err
	}
	clear(reused)
	if err := json.Unmarshal(body, &want); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%q: %+v, encoding/json says %+v, %v", body, got, want, err)
	}
	return nil
}

func TestAccepted(t *testing.T) {
	for _, body := range accepted {
		if err := checkLikeEncodingJSON(t, []byte(body)); err != nil {
			t.Errorf("%.80s: %v", body, err)
		}
	}
}

func TestRefused(t *testing.T) {
	options := Options{DepthMax: 3, ItemsMax: 3, KeyBytesMax: 2, Pedantic: true}
	for _, tt := range []struct {
		body string
		kind Kind
		want string
	}{
		{``, Malformed, "is empty"},
		{` `, Malformed, "end of JSON"},
		{`{} {}`, Malformed, "after top-level value"},
		{"{\"s\":\"\xff\"}", Malformed, "not UTF-8"},
		{`[]`, Malformed, "must be a JSON object, not an array"},
		{`null`, Malformed, "not null"},
		{`{"S":""}`, UnknownField, `"S"`},
		{`{"-":""}`, UnknownField, `"-"`},
		{`{"inner":[{},{"x":1}]}`, UnknownField, `"inner[1].x"`},
		{`{"s":null,"\u0073":""}`, Repeated, `"s" occurs twice`},
		{`{"map":{"x":"","x":""}}`, Repeated, `"map.x" occurs twice`},
		{`{"u":4294967296}`, BadValue, "u must be a non-negative 32-bit integer"},
		{`{"i":1.0}`, BadValue, "i must be a 64-bit integer"},
		{`{"b":"true"}`, BadValue, "b must be true or false, not a string"},
		{`{"map":{"x":1}}`, BadValue, "map.x must be a string, not a number"},
		{`{"map":true}`, BadValue, "map must be an object"},
		{`{"list":{}}`, BadValue, "list must be an array, not an object"},
		{`{"list":["",null]}`, BadValue, "list[1] cannot be null"},
		{`{"map":{"abc":""}}`, BadValue, "map has a name that is longer than 2 bytes"},
		{`{"map":{"ab":""},"list":["","",""]}`, BadValue, "list brings the request to more than 3 items"},
		{`{"inner":[{"inner":[{}]}]}`, BadValue, "inner[0].inner[0] is nested too deep"},
	} {
		err := options.Decode([]byte(tt.body), new(target))
		if e, ok := errors.AsType[*Error](err); !ok || e.Kind != tt.kind || !strings.Contains(e.Error(), tt.want) {
			t.Errorf("%q: %v, want kind %d with %q", tt.body, err, tt.kind, tt.want)
		}
	}
}

// FuzzDecode checks that Decode differs from encoding/json only in refusing names and bytes that are not UTF-8.
func FuzzDecode(f *testing.F) {
	for _, body := range accepted {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		body = []byte(strings.TrimLeft(string(body), "\uFEFF")) // which encoding/json refuses
		err := checkLikeEncodingJSON(t, body)
		if err == nil {
			return
		}
		e := err.(*Error)
		stricter := e.Kind == UnknownField || e.Kind == Repeated || e.problem == "is not UTF-8"
		if !stricter && json.Unmarshal(body, new(target)) == nil {
			t.Errorf("%q: %v, but encoding/json accepts it", body, err)
		}
	})
}
