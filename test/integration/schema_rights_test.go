package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/server/servertest"
)

func TestATenantReadsOnlyTheSchemasOfItsTopics(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, `dev
		hr@read+write+admin/hr.
		guest@read+write/guest.,view=hr.pay
		other@read+write/other.
		org@write/h`)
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
	} {
		id := i + 1
		if c.subject == "" {
			as(c.by).expectText(201, add(id), fmt.Sprintf(`"id":%d`, id))
			as(c.by).expectText(200, add(id), fmt.Sprintf(`"id":%d`, id))
		} else {
			as(c.by).expect(200, "POST /registry/subjects/"+c.subject+`/versions {"schema":`+avro(id)+"}")
		}
		for _, token := range []string{"dev", "hr", "guest", "other"} {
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
		`"schema":"syntax = \"proto3\"; message Salary {}"}`, `"id":9`)
	const refers = `/versions {"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; import \"a.proto\";",` +
		`"references":[{"name":"a.proto","subject":"@9","version":1}]}`
	as("other").expect(403, "GET /registry/subjects/@9/versions/1")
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
