package schema

import (
	"strings"
	"testing"

	"ayder/query"
)

// Avro's parser for Java or for Python accepts each of these fields.
func TestAvroThatItsOwnLibrariesAccept(t *testing.T) {
	const enum, inner = `{type:enum,name:E,symbols:[A]`, `{type:record,name:Q,fields:[{name:x,type:int,default:null}]}`
	record := func(fields string) string { return quoted(`{type:record,name:"n.R",fields:[` + fields + `]}`) }
	for _, c := range []struct{ fields, message, want string }{
		{`{name:a,type:{type:array,name:tags,items:int,size:3}}`, "\x02\x02\x00", `{"a":[1]}`},
		{`{name:a,type:{type:map,name:tags,values:int,items:int}}`, "\x00", `{"a":{}}`},
		{`{name:a,type:["null",{type:R,name:x}]}`, "\x00", `{"a":null}`},
		{`{name:"größe",type:int,order:ASCENDING},{name:"-",type:int,aliases:null}`, "\x02\x04", `{"größe":1,"-":2}`},
		{`{name:a,type:{type:enum,name:"名",symbols:["é"],default:null}}`, "\x00", `{"a":"é"}`},
		{`{name:a,type:` + enum + `}},{name:b,type:` + enum + `}}`, "\x00\x00", `{"a":"A","b":"A"}`},
		{`{name:a,type:E},{name:b,type:` + enum + `}}`, "\x00\x00", `{"a":"A","b":"A"}`},
		{`{name:a,type:{type:bytes,logicalType:decimal,precision:100000,scale:null}}`, "\x02\x07", `{"a":7}`},
		{`{name:a,type:string,default:null},{name:b,type:` + enum + `},default:B}`, "\x00\x00", `{"a":"","b":"A"}`},
		{`{name:a,type:` + inner + `,default:{}}`, "\x02", `{"a":{"x":1}}`},
	} {
		s := resolved(t, Avro, record(c.fields), nil)
		for _, text := range []string{record(c.fields), string(s.Text)} {
			wantShown(t, compile(t, &query.Decode{Type: Avro, SchemaText: text}, none), []byte(c.message), c.want)
		}
		if err := CanRead(s, s); err != nil || strings.Count(string(s.Text), "symbols") > 1 {
			t.Errorf("%s: %v", s.Text, err)
		}
	}
	python := strings.Replace(record(`{name:"NaN",type:double,default:0}`), "0", "-Infinity", 1)
	if err := Check(Schema{Type: Avro, Text: []byte(python)}); err != nil ||
		!strings.Contains(string(resolved(t, Avro, python, nil).Text), `"name":"NaN","default":"-Infinity"`) {
		t.Error(python, err)
	}
	// Only the wrong default is none.
	for fields, readable := range map[string]bool{
		`{name:"ä",type:int,default:1}`: true, `{name:a,type:int,default:x}`: false,
	} {
		s := resolved(t, Avro, record(fields), nil)
		if err := CanRead(s, resolved(t, Avro, record(""), nil)); (err == nil) != readable {
			t.Errorf("%s: %v", fields, err)
		}
	}
	for _, fields := range []string{
		`{name:a,type:` + enum + `}},{name:b,type:{type:enum,name:E,symbols:[B]}}`, `{name:a,type:E}`, `{name:a}`, `1`,
	} {
		if _, err := Resolve(Avro, record(fields), nil); err == nil || strings.Contains(err.Error(), "gave up") {
			t.Errorf("%s: %v", fields, err)
		}
	}
}
