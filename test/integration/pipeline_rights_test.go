package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit/jwttest"
)

func TestAPipelineOverAPatternNeedsRightsToAllOfIt(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, `dev
		both@read+write+admin/v.,view/dev.a.,view/dev.b.
		one@read+write+admin/v.,view/dev.a.
		output@read+write+admin=v.rows,view/dev.
		writer@read+write+admin/v.,write/dev.`)
	s := servertest.Start(t, servertest.Options{Env: file.env()})
	as := func(token string) bearer { return connectWith(t, s.Addr, token) }
	const body = ` {"name":"v.p","query":{"source":{"pattern":"dev.*"}},"into":"v.rows","dead_letter_topic":"v.bad"}`
	const create, p = "POST /broker/pipelines" + body, " /broker/pipelines/v.p"
	as("writer").expect(403, create)
	as("output").expect(403, create)
	as("both").expect(201, create)
	as("both").expect(200, create)
	as("dev").expectText(409, create, "rights of another token")
	for _, token := range []string{"one", "output"} {
		for _, request := range []string{
			create, "GET" + p, "PUT" + p + body, "POST" + p + "/pause", "POST" + p + "/resume", "DELETE" + p,
		} {
			as(token).expect(403, request)
		}
		as(token).expectText(200, "GET /broker/pipelines", `"count":0`)
	}
	as("writer").expect(200, "POST"+p+"/pause")
	as("writer").expectText(403, "POST"+p+"/resume", "able to read its inputs")
	as("both").expect(200, "POST"+p+"/resume")
	as("both").expect(200, "DELETE"+p)
}

func TestAPipelineWhoseCreatorHasLostTheRightIsAProblem(t *testing.T) {
	t.Parallel()
	issuer := jwttest.New(t, "https://issuer.test")
	const views = "view=acme.a,view=acme.b,view/acme.dev."
	const vendor = "first@read+write+admin/v.," + views + ";name=vendor"
	const rule = "jwt i sub=* read+write+admin/u.{sub}.,view=acme.a;name=users"
	file := newTokenFile(t, "dev@read+write+admin\n"+issuer.Line("i", true)+vendor+"\n"+rule+"\n")
	s := servertest.Start(t, servertest.Options{Env: file.env()})
	root, creator := connectWith(t, s.Addr, "dev"), connectWith(t, s.Addr, "first")
	root.expect(201, `POST /broker/topics {"name":"acme.a"}`)
	root.expect(201, `POST /broker/topics {"name":"acme.b"}`)
	const join = ` {"name":"v.join","into":"v.pairs","join":{"left":{"topic":"acme.a"},"right":{"topic":"acme.b"},` +
		`"on":{"left_key":"n","right_key":"n"}}}`
	creator.expect(201, "POST /broker/pipelines"+join)
	creator.expect(201, `POST /broker/pipelines {"name":"v.all","into":"v.all",`+
		`"query":{"source":{"pattern":"acme.dev.*"}}}`)
	connectWith(t, s.Addr, issuer.Sign("ann", nil)).expect(201,
		`POST /broker/pipelines {"name":"u.ann.p","into":"u.ann.rows","query":{"source":{"topic":"acme.a"}}}`)

	reported := func(what, want string) {
		t.Helper()
		var got []string
		problems := root.expect(200, "GET /admin/problems")
		for _, name := range []string{"v.join", "v.all", "u.ann.p"} {
			if strings.Contains(problems, "the pipeline "+name+" waits: the token") {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: want %q in %s", what, want, problems)
		}
	}
	edit := func(line, old, text string) string { return strings.Replace(line, old, text, 1) }
	for _, c := range []struct{ what, old, text, want string }{
		{"a rotated secret", "first@", "second@", ""},
		{"a new name", "name=vendor", "name=partner", ""},
		{"no name and a new secret", vendor, "second@read+write+admin/v.," + views, ""},
		{"other grants first", "first@", "first@admin/x.,", ""},
		{"wider grants", views, "view/acme.", ""},
		{"a renamed rule", "name=users", "name=people", ""},
		{"no left side", "view=acme.a,view=acme.b", "view=acme.b", "v.join"},
		{"no right side", "view=acme.b,", "", "v.join"},
		{"a part of the pattern", "view/acme.dev.", "view/acme.dev.x.", "v.all"},
		{"a colleague", vendor, edit(vendor, "view=acme.b,", "") + "\nsecond@admin/v.," + views, "v.join"},
		{"no output", "first@read+write+admin/v.", "first@read+admin/v.", "v.join v.all"},
		{"a removed token", vendor, "", "v.join v.all"},
		{"a narrowed rule", ",view=acme.a;name=users", ";name=users", "u.ann.p"},
		{"a removed rule", rule, "", "u.ann.p"},
	} {
		before := file.text
		file.replace(c.old, c.text)
		s.Reload()
		reported(c.what, c.want)
		file.replace(file.text, before)
	}

	file.replace("name=vendor", fmt.Sprint("name=vendor;expires=", s.Now().Add(48*time.Hour).Format(time.DateOnly)))
	s.Reload()
	reported("a token that will expire", "")
	s.Pass(72 * time.Hour)
	reported("an expired token", "v.join v.all")
	root.expectText(200, "GET /admin/problems", "(token vendor)")
	root.expect(200, "POST /broker/pipelines/v.all/pause")
	root.expect(200, "PUT /broker/pipelines/v.join"+join)
	reported("paused, and taken over", "")
}

func TestARefusedCompactionNamesOnlyAPipelineThatTheTokenMayKnow(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Env: []string{"AYDER_BEARER_TOKENS=dev:tenant@read+write+admin/t."}})
	root, tenant := connectWith(t, s.Addr, "dev"), connectWith(t, s.Addr, "tenant")
	const compact = `POST /broker/topics/t.in/compaction {"compact":true}`
	tenant.expect(201, `POST /broker/topics {"name":"t.in"}`)
	root.expect(201, `POST /broker/pipelines {"name":"fraud","into":"out","query":{"source":{"pattern":"t.*"}}}`)
	tenant.expectText(409, compact, "compacted: a pipeline needs all")
	root.expectText(409, compact, "fraud")
	root.expect(200, "DELETE /broker/pipelines/fraud")
	const counts = `"sql":"SELECT count(*) AS n FROM \"t.in\" GROUP BY TUMBLE(_time, INTERVAL '1 hour')"}`
	root.expect(201, `POST /broker/pipelines {"name":"fraud","into":"out",`+counts)
	tenant.expectText(409, compact, "compacted: a pipeline needs all")
	root.expect(200, "DELETE /broker/pipelines/fraud")
	tenant.expect(201, `POST /broker/pipelines {"name":"t.p","into":"t.out",`+counts)
	tenant.expectText(409, compact, "t.p")
}
