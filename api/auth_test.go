package api

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"ayder/httpparse"
	"ayder/internal/auth"
	"ayder/test/testkit"
)

func TestAuthOfEveryRoute(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	f := everyRouteFixture(t)
	tokens, err := auth.Parse("dev:r@read:w@write:a@admin:rw@read+write:p@read+write+admin/t:q@read+write+admin/other")
	if err != nil {
		t.Fatal(err)
	}
	f.server.options.Tokens.Swap(tokens)
	basic := func(user, token string) string {
		return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+token))
	}
	roles := map[string]auth.Role{
		"Bearer dev": auth.Read | auth.Write | auth.Admin, "bearer  dev": auth.Read | auth.Write | auth.Admin,
		basic("anyone", "dev"): auth.Read | auth.Write | auth.Admin,
		"Bearer r":             auth.Read, "Bearer w": auth.Write, "Bearer a": auth.Admin, basic("", "r"): auth.Read,
		"Bearer rw": auth.Read | auth.Write,
		"Bearer p":  auth.Read | auth.Write | auth.Admin,
	}
	eachRoute(func(r *route, path, body string) {
		path = withQueryOf(r, path)
		method, what := r.method.String(), r.method.String()+" "+path
		if r.is(anyToken) && r.method == httpparse.POST {
			r.role = auth.Read // which the URL in its body needs
		}
		again := func() { // what a deletion has taken away
			if r.method == httpparse.DELETE {
				f.call("POST", "/broker/topics", goodBodies["/broker/topics"])
				f.call("POST", "/broker/pipelines", goodBodies["/broker/pipelines"])
				f.call("PUT", "/broker/schedules/t-daily", goodBodies["/broker/schedules/{schedule}"])
				f.call("PUT", "/broker/links/t-up", goodBodies["/broker/links/{link}"])
			}
		}
		for _, header := range []string{
			"", "Bearer", "Bearer ", "Bearer x", "Bearer devx", "Bearer dev x", "Basic", "Basic !", basic("dev", ""),
			basic("dev", "x"), "Digest dev", "dev",
		} {
			if r.role == 0 && !r.is(anyToken) {
				if status, text, _ := f.raw(method, path, body, "Authorization", header); status != 200 {
					t.Errorf("%s with %q: %d %s", what, header, status, text)
				}
				continue
			}
			f.refused(method, path, body, "Authorization", header).want(t, what+" "+header, 401, "unauthorized", "")
		}
		// If the token with a prefix joined the group first, it would be a member of its own, and fence the others.
		for _, header := range slices.Sorted(maps.Keys(roles)) {
			role := roles[header]
			if role&r.role == r.role && r.is(global) && header == "Bearer p" {
				f.refused(method, path, body, "Authorization", header).
					want(t, what+" "+header, 403, "forbidden", "prefix")
				continue
			}
			if role&r.role == r.role {
				body := f.prepare(r, body)
				if status, text, _ := f.raw(method, path, body, "Authorization", header); status != goodStatus(r) {
					t.Errorf("%s with %q: %d %s", what, header, status, text)
				}
				again()
				continue
			}
			f.refused(method, path, body, "Authorization", header).
				want(t, what+" "+header, 403, "forbidden", r.role.String()+" role")
		}
		// Who has left a group is nobody, and asks for nothing of it. Schemas have no names.
		nameless := r.is(global) || strings.HasSuffix(r.path, "/leave") || strings.HasSuffix(r.path, "/schemas")
		if strings.Contains(r.path, "{topic}") || strings.Contains(r.path, "{ns}") ||
			(r.method == httpparse.POST && !nameless) {
			status := 403
			code := "forbidden"
			name := `"t"`
			// Another's member does not exist for the token.
			if strings.HasSuffix(r.path, "/heartbeat") || strings.HasSuffix(r.path, "/poll") {
				status = 409
				code = "unknown_member"
				name = ""
			}
			if r.is(global) {
				name = "prefix"
			}
			if strings.Contains(r.path, "{schedule}") {
				name = `"t-daily"`
			}
			if strings.HasSuffix(r.path, "/delete-topics") {
				name = `"t-doomed*"`
			}
			if strings.Contains(r.path, "{pipeline}") { // its topics' names are not the token's to learn
				name = `pipeline "p"`
			}
			f.refused(method, path, body, "Authorization", "Bearer q").want(t, what, status, code, name)
		}
	})
	f.refused("POST", "/broker/topics/unknown/produce", "v", "Authorization", "Bearer q").
		want(t, "unknown topic", 403, "forbidden", `"unknown"`)
	f.refused("GET", "/admin/timing?reset=1", "", "Authorization", "Bearer r").
		want(t, "reset", 403, "forbidden", "admin")
	if status, _, _ := f.raw("GET", "/admin/timing?reset=1", "", "Authorization", "Bearer p"); status != 403 {
		t.Error("reset with a prefix: ", status)
	}
	if _, m := f.call("GET", "/broker/topics", "", "Authorization", "Bearer q"); m["count"] != 0.0 {
		t.Error("a topic outside the token's prefix is listed: ", m)
	}
	// and what the pipeline writes to
	if _, m := f.call("GET", "/broker/topics", "", "Authorization", "Bearer p"); m["count"] != 2.0 {
		t.Error(m)
	}
}

// TestTokensAreSwapped: a connection that was let in is asked again under new tokens, and the cache
// of the last check does not confuse tokens.
func TestTokensAreSwapped(t *testing.T) {
	f := badInputFixture(t)
	c, r := f.dial()
	request := func(token string) int {
		fmt.Fprintf(c, "GET /broker/topics HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n\r\n", token)
		status, _ := answer(t, r, "GET")
		return status
	}
	swap := func(text string) {
		tokens, err := auth.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		f.server.options.Tokens.Swap(tokens)
	}
	for i, step := range []struct {
		tokens string
		want   map[string]int
	}{
		{"", map[string]int{"dev": 200, "reader": 200, "writer": 403, "none": 401}},
		{"dev@write:writer", map[string]int{"dev": 403, "reader": 401, "writer": 200}},
		{"reader@read", map[string]int{"dev": 401, "reader": 200, "writer": 401}},
	} {
		if step.tokens != "" {
			swap(step.tokens)
		}
		for range 2 {
			for token, want := range step.want {
				for range 2 {
					if got := request(token); got != want {
						t.Errorf("step %d: %s gets %d, want %d", i, token, got, want)
					}
				}
			}
		}
	}
}

func mustTokens(t *testing.T, text string) *auth.Tokens {
	t.Helper()
	tokens, err := auth.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return tokens
}
