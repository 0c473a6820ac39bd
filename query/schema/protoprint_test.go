package schema

import (
	"crypto/sha256"
	"fmt"
	"testing"
)

// A schema that has no text is printed, and a client that looks that text up finds the schema.
func TestPrintedProtoIsTheSameSchema(t *testing.T) {
	for _, text := range []string{
		`syntax = "proto3"; package a.b; import public "google/type/datetime.proto"; import "confluent/meta.proto";
		option java_package = "é\"\\"; option optimize_for = SPEED;
		message M { message A {} map<string, M> my_map = 1; message B {} optional int32 o = 2 [json_name = "x"];
			oneof c { A a = 3; google.type.DateTime t_2 = 4; } map<int32, E> es = 5; reserved 8, 10 to max; reserved "r";
			repeated int32 n = 6 [packed = false, (confluent.field_meta) = { tags: ["a", "b"], rules: { name: "r" } }]; }
		enum E { option allow_alias = true; Z = 0; Y = 0 [deprecated = true]; reserved -5 to -2; }
		service S { rpc F(stream M) returns (M); rpc G(M) returns (stream M) {} }`,
		`import "google/protobuf/descriptor.proto";
		message M { required bytes b = 1 [default = "\377\0"]; optional float f = 2 [default = -inf];
			message A {} repeated group G = 3 { optional E e = 1 [default = Y]; } oneof o { group H = 4 {} }
			map<string, M> ms = 5; message Z {}
			extensions 100 to 200; extend M { optional string s = 100 [(marks) = 1, (marks) = 2]; } }
		enum E { option allow_alias = true; X = 1; Y = 1; }
		extend google.protobuf.FieldOptions { repeated int32 marks = 50000; }`,
		`edition = "2023"; option features.field_presence = IMPLICIT;
		message M { M m = 1 [features.message_encoding = DELIMITED]; reserved r;
			int32 n = 2 [features.field_presence = LEGACY_REQUIRED];
			map<string, string> t = 3 [features.utf8_validation = NONE]; message Z {} }`,
	} {
		s := resolved(t, Proto, text, nil)
		s.Text = nil
		if printed := must(FileOf(s, 0)).Text; !same(s, resolved(t, Proto, printed, nil)) {
			t.Errorf("%s\nis printed as\n%s", text, printed)
		}
	}
}

func TestKnownProtoFiles(t *testing.T) {
	for path := range protoKnown {
		if f := must(FileOf(resolved(t, Proto, `import "`+path+`";`, nil), 0)); len(f.Imports) > 0 {
			t.Errorf("%s needs a reference", path)
		}
	}
	const text = `import "confluent/meta.proto"; import "google/type/date.proto";
		message M { optional google.type.Date d = 1 [(confluent.field_meta).doc = "x"]; }`
	const released = "34d6833553c63f8c" // what 0.3.0 has stored, which serializers go on looking up
	if got := fmt.Sprintf("%.8x", sha256.Sum256(resolved(t, Proto, text, nil).DescriptorSet)); got != released {
		t.Error(got)
	}
	// A client that has registered such a file may not have it built in.
	own := map[string]Schema{"google/type/date.proto": resolved(t, Proto, "package google.type; message Date {}", nil)}
	if f := must(FileOf(resolved(t, Proto, text, own), 0)); len(f.Imports) != 1 {
		t.Error(f.Imports)
	}
}

func TestImportedMessageMovesToAnotherPackage(t *testing.T) {
	order := func(pkg, kind string) Schema {
		place := resolved(t, Proto, "package "+pkg+"; message P { optional P in = 1; optional "+kind+" n = 2; }", nil)
		return resolved(t, Proto, `import "p"; message M { optional `+pkg+".P to = 1; }", map[string]Schema{"p": place})
	}
	if err := CanRead(order("v2", "int64"), order("v1", "int32")); err != nil {
		t.Error(err)
	}
	if CanRead(order("v2", "string"), order("v1", "int32")) == nil {
		t.Error("the fields are not compared")
	}
}
