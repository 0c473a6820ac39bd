package integration

import (
	"fmt"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestNoPathLeadsOutOfAPrefix(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Env: []string{"AYDER_BEARER_TOKENS=dev:ann@read+write/chat/1/"}})
	root, ann := s.Connect(t), s.Connect(t)
	ann.Header = strings.Replace(ann.Header, "Bearer dev", "Bearer ann", 1)
	for _, path := range []string{"chat/1", "chat/10/a", "chat/2/a"} {
		root.MustDo(t, "PUT", "/v1/stream/"+path, "")
	}
	ann.MustDo(t, "PUT", "/v1/stream/chat/1/a", "")
	ann.MustDo(t, "GET", "/v1/stream/chat%2F%31/a", "")
	refused := func(method, target, header, body string) {
		t.Helper()
		c := s.Connect(t)
		c.Header = ann.Header + header
		r, err := c.Do(method, target, []byte(body))
		testkit.Must(t, err)
		if r.Status != 400 && r.Status != 403 {
			t.Errorf("%s %s %q %s: %s", method, target, header, body, &r)
		}
	}
	for _, path := range []string{
		"chat/1", "chat/1/", "chat/10/a", "chat/1/../2/a", "chat/1/%2e%2E/2/a", "chat/1/..%2F2%2Fa", "chat/1/./a",
		"chat/1//a", "/chat/2/a", "chat/1%252F../2/a", "chat/1/%00",
	} {
		refused("GET", "/v1/stream/"+path, "", "")
		refused("PUT", "/v1/stream/"+path, "", "")
		refused("GET", "/broker/streams/"+path, "", "")
		refused("PUT", "/v1/stream/chat/1/fork", "Stream-Forked-From: /v1/stream/"+path+"\r\n", "")
		refused("POST", "/broker/tickets", "", `{"url":"/v1/stream/`+path+`"}`)
	}
	for _, query := range []string{"", "?prefix=chat/", "?prefix=chat/1", "?after=chat/0"} {
		if r := ann.MustDo(t, "GET", "/broker/streams"+query, ""); strings.Count(string(r.Body), `"path"`) != 1 {
			t.Errorf("the list%s: %s", query, &r)
		}
	}
}

func TestATenantCannotFillTheSchemaRegistry(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Env: []string{"AYDER_BEARER_TOKENS=dev:shop@write/shop."}})
	shop := s.Connect(t)
	shop.Header = strings.Replace(shop.Header, "Bearer dev", "Bearer shop", 1)
	schema := func(n int) string {
		return fmt.Sprintf(`{"type":"avro","schema_text":"\"long\"%s"}`, strings.Repeat(" ", 250_000+n))
	}
	for n := 0; ; n++ {
		r, err := shop.Post("/broker/schemas", []byte(schema(n)))
		testkit.Must(t, err)
		if r.Status == 201 {
			continue
		}
		if r.ErrorCode() != "schema_limit" {
			t.Fatal(&r)
		}
		root := s.Connect(t) // only now, because the server closes an idle connection
		root.MustDo(t, "POST", "/broker/schemas", schema(n))
		shop.MustDo(t, "POST", "/broker/schemas", schema(n)) // it gets the id of one that is there
		return
	}
}
