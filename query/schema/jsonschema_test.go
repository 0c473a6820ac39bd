package schema

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

var bareWord = regexp.MustCompile(`"[^"]*"|[$A-Za-z]+`)

// quoted puts the words of a text in quotes, so that a table of schemas can be read.
func quoted(text string) string {
	return bareWord.ReplaceAllStringFunc(text, func(word string) string {
		if word[0] == '"' || word == "true" || word == "false" || word == "null" {
			return word
		}
		return `"` + word + `"`
	})
}

func TestCanReadJSON(t *testing.T) {
	const modern = `$schema:"https://json-schema.org/draft/2020-12/schema",`
	closed := func(properties string) string { return `{additionalProperties:false,properties:{` + properties + `}}` }
	list := func(kind string) string { return `{properties:{next:{$ref:"#"},v:{type:` + kind + `}}}` }
	// B is compared while A is still taken to fit. That must not be remembered when the second branch needs B.
	knot := func(kind, top string) string {
		return `{` + top + `,$defs:{A:{properties:{b:{$ref:"#/$defs/B"},z:{type:` + kind + `}}},` +
			`B:{properties:{a:{$ref:"#/$defs/A"}}}}}`
	}
	const viaA, viaB = `{properties:{a:{$ref:"#/$defs/A"}}}`, `{properties:{b:{$ref:"#/$defs/B"}}}`
	dynamic := func(ref, kind string) string {
		return `{` + modern + `items:{$dynamicRef:"` + ref + `"},$defs:{t:{$dynamicAnchor:t,type:` + kind + `}}}`
	}
	for _, c := range []struct{ writer, reader, fault string }{
		{`{type:integer}`, `{type:[number,"null"],title:x}`, ""},
		{`{type:number}`, `{type:integer}`, "type number"},
		{`{}`, `false`, "does not allow"},
		{`{type:string}`, `{minimum:1}`, ""},
		{`{minimum:1,maximum:5}`, `{exclusiveMinimum:0,maximum:5}`, ""},
		{`{maximum:5}`, `{maximum:5,exclusiveMaximum:true}`, "exclusiveMaximum"},
		{`{maximum:9007199254740993}`, `{maximum:9007199254740992}`, "maximum"},
		{`{multipleOf:0.3}`, `{multipleOf:0.1}`, ""},
		{`{multipleOf:2}`, `{multipleOf:4}`, "multipleOf"},
		{`{}`, `{minLength:1}`, "minLength"},
		{`{pattern:a,maxLength:1}`, `{pattern:a}`, ""},
		{`{pattern:a}`, `{pattern:b}`, "cannot compare a pattern"},
		{`{enum:[ab,1.0]}`, `{enum:[1,ab,c]}`, ""},
		{`{type:string,enum:[a,b]}`, `{type:string,enum:[a]}`, `lacks "b"`},
		{`{enum:[ab,ac]}`, `{type:string,maxLength:2,pattern:"^a"}`, ""},
		{`{type:string}`, `{const:a}`, "only the reader has the const"},

		{closed(`a:{}`), closed(`a:{},b:{type:string}`), ""},
		{closed(`a:{}`), closed(``), "property a"},
		{`{properties:{a:{type:string}}}`, `{}`, ""},
		{`{}`, `{properties:{a:{type:string}}}`, `property a: the writer allows any value`},
		{`{}`, closed(``), "additional properties"},
		{`{}`, `{required:[a]}`, "requires the property a"},
		{closed(``), `{required:[a],properties:{a:{default:1}}}`, ""},
		{`{patternProperties:{"^a":{type:integer}}}`, `{properties:{ab:{type:number}}}`, ""},
		{`{properties:{ab:{}}}`, `{patternProperties:{"^a":{type:number}}}`, "property ab"},
		{`{patternProperties:{"(?!a)":{}}}`, `{properties:{b:{type:number}}}`, "cannot compare"},
		{`{dependencies:{a:[b,c]}}`, `{dependentRequired:{a:[b]}}`, ""},
		{`{}`, `{dependencies:{a:{required:[b]}}}`, "depends on a"},
		{`{propertyNames:{maxLength:2}}`, `{propertyNames:{maxLength:1}}`, "propertyNames"},
		{`{unevaluatedProperties:false}`, closed(`a:{}`), ""},
		{`{allOf:[{}],unevaluatedProperties:false}`, `{allOf:[{}],unevaluatedProperties:false,title:x}`, ""},
		{`{allOf:[{}]}`, `{allOf:[{}],unevaluatedProperties:false}`, "cannot compare"},

		{`{items:[{type:integer}],additionalItems:false}`, `{items:{type:number}}`, ""},
		{`{prefixItems:[{type:integer}]}`, `{items:{type:number}}`, "items"},
		{`{}`, `{uniqueItems:true}`, "uniqueItems"},
		{`{contains:{type:number}}`, `{contains:{type:integer}}`, "contains"},

		{`{type:[string,"null"]}`, `{oneOf:[{type:"null"},{type:string}]}`, ""},
		{`{oneOf:[{type:"null"},{type:string}]}`, `{type:[string,"null"]}`, ""},
		{`{anyOf:[{type:"null"},{type:string}]}`, `{anyOf:[{type:string}]}`, "no branch"},
		{`{anyOf:[{minimum:1},{maximum:2}]}`, `{oneOf:[{minimum:1},{maximum:2}]}`, "several branches"},
		{`{allOf:[{required:[a]},{required:[b]}]}`, `{required:[a,b]}`, ""},
		{`{not:{type:number}}`, `{not:{type:integer}}`, ""},
		{`{not:{type:integer}}`, `{not:{type:number}}`, `"not"`},
		{`{if:{required:[a]},then:{required:[b,c]}}`, `{if:{required:[a]},then:{required:[b]}}`, ""},
		{`{if:{required:[a]},then:{required:[b]}}`, `{if:{required:[c]},then:{required:[b]}}`, "cannot compare"},

		{list("integer"), list("number"), ""},
		{list("number"), list("integer"), "type number"},
		{knot("number", `allOf:[`+viaA+`,`+viaB+`]`), knot("integer", `anyOf:[`+viaA+`,`+viaB+`]`), "no branch"},
		{`{}`, `{$ref:"#/$defs/a",type:string,$defs:{a:{}}}`, ""},
		{`{}`, `{` + modern + `$ref:"#a",type:string,$defs:{a:{$anchor:a}}}`, "type object"},
		{`{$ref:"#"}`, `{type:string}`, "intricate"},
		{dynamic("#t", "string"), dynamic("#t", "string"), ""},
		{dynamic("#/$defs/t", "string"), dynamic("#/$defs/t", "integer"), "$dynamicRef"},
		{dynamic("#t", "string"), dynamic("#t", "integer"), "$dynamicRef"},
	} {
		err := CanRead(resolved(t, JSON, quoted(c.reader), nil), resolved(t, JSON, quoted(c.writer), nil))
		if (err == nil) != (c.fault == "") || (err != nil && !strings.Contains(err.Error(), c.fault)) {
			t.Errorf("%s read as %s: %v, want %q", c.writer, c.reader, err, c.fault)
		}
	}
}

// Each level includes the next twice, so there are 2^60 ways down.
func TestCanReadJSONBoundsItsWork(t *testing.T) {
	var levels strings.Builder
	for i := range 60 {
		fmt.Fprintf(&levels, `{allOf:[{$ref:"#/l/%d"},{$ref:"#/l/%[1]d"}]},`, i+1)
	}
	writer := resolved(t, JSON, quoted(`{$ref:"#/l/0",l:[`+levels.String()+`{}]}`), nil)
	if err := CanRead(resolved(t, JSON, `false`, nil), writer); err == nil || err.Error() != errJSONIntricate.Error() {
		t.Error(err)
	}
}

// A union of events, or of constants that have titles, can be long and still gain a branch.
func TestLongJSONUnionGrows(t *testing.T) {
	for _, branch := range []string{
		`{const:%d,title:x}`,
		`{type:object,required:[at,id,kind],properties:{at:{type:string},id:{type:string},kind:{const:%d}}}`,
	} {
		union := func(from int) Schema {
			var branches []string
			for i := from; i < 400; i++ {
				branches = append(branches, fmt.Sprintf(branch, i))
			}
			return resolved(t, JSON, quoted(`{oneOf:[`+strings.Join(branches, ",")+`]}`), nil)
		}
		if err := CanRead(union(0), union(1)); err != nil {
			t.Errorf("%s: %v", branch, err)
		}
	}
}

func TestResolveJSON(t *testing.T) {
	for text, fault := range map[string]string{
		`{`:                          "not JSON",
		`[]`:                         "must have a schema",
		`{type:text}`:                `no type "text"`,
		`{properties:{a:1}}`:         "properties must have a schema",
		`{minimum:a}`:                "a number",
		`{multipleOf:0}`:             "above 0",
		`{$ref:"#/a"}`:               "leads neither",
		`{$ref:"http://127.0.0.1/"}`: "leads neither",
	} {
		if _, err := Resolve(JSON, quoted(text), nil); err == nil || !strings.Contains(err.Error(), fault) {
			t.Errorf("%s: %v", text, err)
		}
	}
	const order = `{"$id":"http://shop/order.json","properties":{"to":{"$ref":"place.json#/$defs/p"},"at":{}}}`
	const place = `{"$defs":{"p":{"$ref":"zip"}}}`
	version := func(text, zip string) Schema {
		imports := map[string]Schema{"zip": resolved(t, JSON, zip, nil)}
		return resolved(t, JSON, text, map[string]Schema{"place.json": resolved(t, JSON, place, imports)})
	}
	s := version(order, `{"type":"string"}`)
	if err := CanRead(version(order, `{"type":"integer"}`), s); err == nil || !strings.Contains(err.Error(), "to: ") {
		t.Error("a change two references away:", err)
	}
	respelled := `{"properties": {"at":{}, "to":{"$ref":"place.json#/$defs/p"}}, "$id":"http://shop/order.json"}`
	if !same(s, version(respelled, `{"type":"string"}`)) || same(s, version(order, `{"type":"number"}`)) {
		t.Error("schemas are not told apart by what they say")
	}
	main := must(FileOf(s, 0))
	imported := must(FileOf(s, main.Imports["place.json"]))
	again := map[string]Schema{"place.json": {Type: JSON, Text: []byte(imported.Text), DescriptorSet: imported.Set}}
	if main.Text != order || imported.Text != place || !same(s, resolved(t, JSON, main.Text, again)) {
		t.Errorf("%s\n%s", main.Text, imported.Text)
	}
	if _, err := FileOf(s, 3); err != ErrNoFile {
		t.Error(err)
	}
	wantShown(t, Detect(func(uint32) (Schema, bool) { return s, true }), []byte("\x00\x00\x00\x00\x01{\"at\":1}"),
		`{"at":1}`)
}

// FuzzJSONSchema checks that any two schemas can be compared, and that each reads itself.
func FuzzJSONSchema(f *testing.F) {
	f.Add(quoted(`{properties:{a:{$ref:"#"}},anyOf:[{enum:[1]}]}`),
		quoted(`{items:[{not:{multipleOf:2}}],if:{},then:{}}`))
	f.Fuzz(func(t *testing.T, a, b string) {
		w, errWriter := Resolve(JSON, a, nil)
		r, errReader := Resolve(JSON, b, nil)
		if errWriter != nil || errReader != nil {
			return
		}
		_ = CanRead(r, w)
		if err := CanRead(w, w); err != nil {
			t.Error(err)
		}
	})
}
