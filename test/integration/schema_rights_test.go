package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestATenantReadsOnlyTheSchemasOfItsTopics(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, `dev
		hr@read+write+admin/hr.
		guest@read+write/guest.,view=hr.pay
		other@read+write/other.
		org@write/h
		eu@read+write/shop-eu.
		shop@read=shop`)
	s := servertest.Start(t, servertest.Options{Env: file.env()})
	as := func(token string) bearer { return connectWith(t, s.Addr, token) }
	avro := func(id int) string { return fmt.Sprintf(`"{\"type\":\"fixed\",\"name\":\"f\",\"size\":%d}"`, id) }
	add := func(id int) string { return `POST /broker/schemas {"type":"avro","schema_text":` + avro(id) + "}" }
	paths := []string{"broker/schemas/%d", "registry/schemas/ids/%d", "registry/schemas/ids/%d/schema"}
	for i, c := range []struct {
		by, subject string
		readers     []string
	}{
		{"hr", "hr.pay-value", []string{"hr", "guest"}},
		{"hr", "hr.staff-value", []string{"hr"}},
		{"dev", "hr.pay-com.acme.Pay", []string{"hr", "guest"}},
		{"hr", "com.acme.Pay", []string{"hr", "guest"}},
		{"hr", "", []string{"hr", "guest"}},
		{"other", "", []string{"other"}},
		{"dev", "secret-value", nil},
		{"dev", "", nil},
		{"hr", "hr.staff-com.acme.Staff", []string{"hr"}},
		{"hr", "pay-types.proto", []string{"hr", "guest"}},
		{"eu", "com.acme.Order", []string{"eu"}},
		{"eu", "", []string{"eu"}},
		{"dev", "shop-com.acme.Order", []string{"shop"}},
		{"dev", "com.acme.Order", nil},
	} {
		id := i + 1
		if c.subject == "" {
			as(c.by).expectText(201, add(id), fmt.Sprintf(`"id":%d`, id))
			as(c.by).expectText(200, add(id), fmt.Sprintf(`"id":%d`, id))
		} else {
			as(c.by).expect(200, "POST /registry/subjects/"+c.subject+`/versions {"schema":`+avro(id)+"}")
		}
		for _, token := range []string{"dev", "hr", "guest", "other", "eu", "shop"} {
			reader, status := as(token), 403
			if token == "dev" || slices.Contains(c.readers, token) {
				status = 200
			}
			for _, path := range paths {
				reader.expect(status, "GET /"+fmt.Sprintf(path, id))
			}
			list := reader.expect(200, "GET /broker/schemas")
			if strings.Contains(list, fmt.Sprintf(`"id":%d,`, id)) != (status == 200) {
				t.Errorf("schema %d in the list of %s: %s", id, token, list)
			}
		}
	}
	as("hr").expect(200, "DELETE /registry/subjects/hr.pay-value")
	as("guest").expect(200, "GET /registry/schemas/ids/1")
	as("other").expectText(200, add(8), `"id":8`) // who has the text may have the id
	as("other").expect(200, "GET /broker/schemas/8")

	as("hr").expectText(200, `POST /registry/subjects/hr.files-value/versions {"schemaType":"PROTOBUF",`+
		`"schema":"syntax = \"proto3\"; message Salary {}"}`, `"id":15`)
	const refers = `/versions {"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; import \"a.proto\";",` +
		`"references":[{"name":"a.proto","subject":"@15","version":1}]}`
	as("other").expect(403, "GET /registry/subjects/@15/versions/1")
	as("other").expect(403, "POST /registry/subjects/other.x-value"+refers)
}

func TestAProducerKeepsTheSchemasOfWhatItWrites(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, "billing@view=orders,write=invoices\nci@write/shop.\n")
	s := servertest.Start(t, servertest.Options{Env: file.env()})
	billing, ci := connectWith(t, s.Addr, "billing"), connectWith(t, s.Addr, "ci")
	const proto = `/versions {"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; `
	ci.expect(200, "POST /registry/subjects/money.proto"+proto+`message Money {}"}`)
	ci.expect(200, "POST /registry/subjects/shop.orders-value"+proto+`import \"money.proto\"; message Order {}",`+
		`"references":[{"name":"money.proto","subject":"money.proto","version":1}]}`)
	billing.expectText(200, "POST /registry/subjects/invoices-value"+proto+`message Invoice {}"}`, `"id":3`)
	billing.expect(200, "GET /registry/schemas/ids/3")
	billing.expect(403, "GET /registry/schemas/ids/2")
}

func TestQueriesDecodeOnlyWithSchemasThatTheTokenMayRead(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, `dev
		hr@read+write+admin/hr.;name=hr
		guest@view=hr.pay;name=guest
		other@read+write+admin/other.;name=other
		granted@read/other.,view/com.acme.;name=granted`)
	s := servertest.Start(t, servertest.Options{Env: file.env()})
	as := func(token string) bearer { return connectWith(t, s.Addr, token) }
	register := func(token, subject, field string) {
		as(token).expect(200, "POST /registry/subjects/"+subject+`/versions {"schema":"{\"type\":\"record\",`+
			`\"name\":\"R\",\"fields\":[{\"name\":\"`+field+`\",\"type\":\"long\"}]}"}`)
	}
	register("hr", "com.acme.Pay", "salary")
	register("dev", "com.acme.Order", "total")
	for _, topic := range []string{"hr.pay", "other.t"} {
		as("dev").expect(201, `POST /broker/topics {"name":"`+topic+`","partitions":1}`)
		for id := range byte(2) {
			as("dev").expect(200, "POST /broker/topics/"+topic+"/produce "+string([]byte{0, 0, 0, 0, id + 1, 14}))
		}
	}
	const confluent = `"decode":{"type":"avro","encoding":"confluent"}`
	for _, c := range []struct {
		token, topic string
		reads        [2]bool // by id
	}{
		{"dev", "other.t", [2]bool{true, true}},
		{"hr", "hr.pay", [2]bool{true, false}},
		{"guest", "hr.pay", [2]bool{true, false}},
		{"other", "other.t", [2]bool{false, false}},
		{"granted", "other.t", [2]bool{false, true}},
	} {
		reader, from := as(c.token), `"topic":"`+c.topic+`"`
		selectAll := `POST /broker/sql {"sql":"SELECT * FROM \"` + c.topic + `\"`
		for i, field := range []string{"salary", "total"} {
			for _, request := range []string{
				selectAll + `"}`,
				`POST /broker/query {"source":{` + from + "," + confluent + "}}",
				"POST /broker/search {" + from + "}",
				"POST /broker/search {" + from + "," + confluent + "}",
			} {
				if body := reader.expect(200, request); strings.Contains(body, field) != c.reads[i] {
					t.Errorf("%s, field %s: %s: %s", c.token, field, request, body)
				}
			}
			status := map[bool]int{true: 200, false: 403}[c.reads[i]]
			reader.expect(status, selectAll+fmt.Sprintf(` WITH (format = 'avro', schema_id = %d)"}`, i+1))
		}
	}
	as("other").expectText(200, `POST /broker/sql {"sql":"SELECT * FROM \"other.t\""}`, "no access to schema 1")

	const create = `POST /broker/sql {"sql":"CREATE PIPELINE \"hr.p\" INTO \"hr.rows\" AS SELECT * FROM \"hr.pay\"`
	as("hr").expect(403, create+` WITH (format = 'avro', schema_id = 2)"}`)
	as("hr").expect(201, create+`"}`)
	testkit.Eventually(t, "one row of two messages", func() bool {
		text := as("hr").expect(200, "GET /broker/pipelines/hr.p")
		return strings.Contains(text, `"rows":1,`) && strings.Contains(text, `"skipped":1,`)
	})
	as("hr").expectText(200, "GET /broker/consume/hr.rows/g/0", "salary")
}

// Such an id is in no subject.
func TestATenantQueriesWithAnotherNumberingOfItsSchema(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Env: newTokenFile(t, "shop@read+write+admin/shop.").env()})
	shop := connectWith(t, s.Addr, "shop")
	const head = ` {"schemaType":"PROTOBUF","schema":"syntax = 'proto3'; message M { int32 total = 1; `
	shop.expectText(200, "POST /registry/subjects/shop.t-value/versions"+head+
		`map<int32, int32> x = 2; message A {} }"}`, `"id":1`)
	shop.expectText(200, "POST /registry/subjects/shop.t-value"+head+`repeated XEntry x = 2; message XEntry {`+
		` option map_entry = true; int32 key = 1; int32 value = 2; } message A {} }"}`, `"id":2`)
	shop.expect(201, `POST /broker/topics {"name":"shop.t"}`)
	shop.expect(200, "POST /broker/topics/shop.t/produce \x00\x00\x00\x00\x02\x00\x08\x07")
	shop.expectText(200, `POST /broker/sql {"sql":"SELECT * FROM \"shop.t\""}`, `"total":7`)
}
