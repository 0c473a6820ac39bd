package integration

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// registryScript runs lines of the form "METHOD path body => status part of the answer".
func registryScript(t *testing.T, c *testkit.Client, script string) {
	t.Helper()
	schemas := strings.NewReplacer("INT", `{"schema":"\"int\""}`, "LONG", `{"schema":"{\"type\": \"long\"}"}`,
		"TEXT", `{"schema":"\"string\""}`)
	for line := range strings.Lines(strings.TrimSpace(script)) {
		request, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		if request == "" {
			continue
		}
		parts := strings.SplitN(request+" ", " ", 3)
		status, part, _ := strings.Cut(want, " ")
		r, err := c.Do(parts[0], "/registry"+parts[1], []byte(strings.TrimSpace(schemas.Replace(parts[2]))))
		testkit.Must(t, err)
		if strconv.Itoa(r.Status) != status || !strings.Contains(string(r.Body), part) ||
			r.Header.Get("Content-Type") != "application/vnd.schemaregistry.v1+json" {
			t.Errorf("%s: %s as %s, want %s", request, &r, r.Header.Get("Content-Type"), want)
		}
	}
}

func TestRegistry(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Env: []string{"RF_BEARER_TOKENS=dev:tenant@read+write+admin/acme."}})
	registryScript(t, s.Connect(t), `
		GET /subjects => 200 []
		GET /subjects/s/versions => 404 40401
		GET /schemas/ids/1 => 404 40403
		GET /associations/resources/-/t => 404 "error_code":404
		POST /compatibility/subjects/s/versions/latest INT => 200 true
		POST /subjects/s/versions?normalize=False INT => 200 "version":1,"id":1
		POST /subjects/s/versions LONG => 200 "version":2,"id":2,"schema":"\"long\""
		POST /subjects/s/versions {"schema":"\"int\"","schemaType":null,"references":null} => 200 "version":1,"id":1
		POST /subjects/s/versions TEXT => 409 40901
		POST /subjects/s TEXT => 404 40403
		GET /schemas/ids/3 => 404 40403
		POST /compatibility/subjects/s/versions/2?verbose=True INT => 200 false,"messages":["Compatibility is BACKWARD
		POST /compatibility/subjects/s/versions/1 INT => 200 true
		POST /subjects/a%2Fb/versions LONG => 200 "subject":"a/b","version":1,"id":2
		GET /schemas/ids/2/versions => 200 [{"subject":"a/b","version":1},{"subject":"s","version":2}]
		GET /subjects?offset=1&limit=5 => 200 ["s"]
		GET /subjects/s/versions/-1/schema => 200 "long"
		GET /subjects/s/versions/3 => 404 40402
		GET /subjects/s/versions/0 => 422 42202

		POST /subjects/s/versions {"schema":"\"nope\""} => 422 42201
		POST /subjects/s/versions {"schema":"{}","schemaType":"XML"} => 422 42201
		POST /subjects/s/versions {"schema":"\"int\"","ruleSet":{"domainRules":[]}} => 422 42201
		POST /subjects/s/versions {"schema":"\"int\"","id":7} => 422 42205
		POST /subjects/s/versions {"schema":"\"R\"","references":[{"name":"R","subject":"r","version":1}]} => 422 nowhere
		POST /subjects/s/versions { => 400 bad_json
		POST /subjects/@1/versions INT => 422 42208
		PUT /config {"compatibility":"SOME"} => 422 42203
		PUT /config {"compatibility":"FULL","compatibilityGroup":"g"} => 422 compatibilityGroup

		GET /config/s => 404 40408
		PUT /config/s {"compatibility":"none"} => 200 {"compatibility":"NONE"}
		POST /subjects/s/versions TEXT => 200 "version":3
		DELETE /config/s => 200 NONE
		POST /compatibility/subjects/s/versions {"schema":"\"bytes\""} => 200 true
		PUT /config {"compatibility":"FULL_TRANSITIVE","normalize":true} => 200 FULL_TRANSITIVE
		POST /subjects/s/versions {"schema":"\"bytes\""} => 409 what version 2 writes
		POST /subjects/a%2Fb/versions {"schema":"\"double\""} => 409 version 1 cannot read
		POST /subjects/a%2Fb/versions LONG => 200 "id":2

		DELETE /subjects/s/versions/3?permanent=true => 404 40407
		DELETE /subjects/s/versions/latest => 200 3
		DELETE /subjects/s/versions/3 => 404 40406
		DELETE /subjects/s?permanent=true => 404 40405`)
	testkit.Must(t, s.PowerCut())
	s.Start()
	registryScript(t, s.Connect(t), `
		GET /config/s?defaultToGlobal=true => 200 {"compatibilityLevel":"FULL_TRANSITIVE"}
		GET /subjects/s/versions => 200 [1,2]
		GET /subjects/s/versions?deletedOnly=true => 200 [3]
		POST /subjects/s?deleted=True TEXT => 200 "version":3
		DELETE /subjects/s => 200 [1,2]
		DELETE /subjects/s => 404 40404
		GET /subjects => 200 ["a/b"]
		GET /subjects?deleted=true => 200 ["a/b","s"]
		POST /subjects/s/versions TEXT => 200 "version":4,"id":3
		DELETE /subjects/s => 200 [4]
		DELETE /subjects/s?permanent=true => 200 [1,2,3,4]
		GET /subjects?deleted=true => 200 ["a/b"]
		GET /schemas/ids/1 => 200 {"id":1,"schema":"\"int\""}`)

	tenant := s.Connect(t)
	tenant.Header = strings.Replace(tenant.Header, testkit.DevToken, "Authorization: Bearer tenant\r\n", 1)
	registryScript(t, tenant, `
		GET /subjects/a%2Fb/versions => 404 40401
		POST /subjects/a%2Fb/versions INT => 200 "subject":"a/b","version":1
		GET /subjects => 200 ["acme.a/b"]
		GET /schemas/ids/2/subjects => 200 []
		PUT /config {"compatibility":"NONE"} => 403 40301`)
}

func TestRegistryServesFiles(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	short := strings.NewReplacer("JSON:", `{"schemaType":"JSON","schema":`,
		"PROTO:", `{"schemaType":"PROTOBUF","schema":`,
		"REF:", `"references":[{"name":"a","version":1,"subject":`, "'", `\"`)
	// IgMKAUE= is the descriptor of "message A {}".
	registryScript(t, s.Connect(t), short.Replace(`
		GET /schemas/types => 200 ["AVRO","JSON","PROTOBUF"]
		POST /subjects/a/versions PROTO:"IgMKAUE="} => 200 "schema":"CgdkZWZhdWx0IgMKAUE="
		POST /subjects/a PROTO:"message A {}"} => 200 message A {
		POST /subjects/b/versions PROTO:"import 'a';",REF:"a"}]} => 200 "subject":"@2","version":1
		GET /schemas/ids/1 => 200 message A {
		GET /subjects/@2/versions/1 => 200 message A {
		GET /subjects/@2/versions/1?format=serialized => 200 "schema":"CgFhIgMKAUE="
		GET /schemas/ids/1?format=ignore_extensions => 200 message A {

		POST /subjects/j/versions JSON:"{'type': 'integer'}"} => 200 "id":3,"schemaType":"JSON"
		POST /subjects/k/versions JSON:"{'$ref':'a'}"} => 422 leads neither
		POST /subjects/k/versions JSON:"{'$ref':'a'}",REF:"a"}]} => 422 another type
		POST /subjects/k/versions JSON:"{'$ref':'a'}",REF:"j"},{"name":"a","version":1,"subject":"a"}]} => 422 Two
		POST /subjects/k/versions JSON:"{'$ref':'a'}",REF:"j"}]} => 200 "id":4
		POST /subjects/k/versions JSON:"{'type':'string'}"} => 409 does not accept the type integer
		POST /subjects/k/versions JSON:"{'type':'number'}"} => 200 "version":2
		POST /subjects/k/versions INT => 409 of type json`))
	testkit.Must(t, s.PowerCut())
	s.Start()
	registryScript(t, s.Connect(t), short.Replace(`
		GET /subjects/@4/versions/1?format=serialized => 200 "schema":"{'type':'integer'}"
		GET /subjects/@4/versions/2 => 404 40402
		POST /subjects/k JSON:"{'$ref': 'a'}",REF:"@4"}]} => 200 "version":1,"id":4`))
}

// Writers that number nested messages differently share a version, and each gets an id for its numbering.
func TestRegistryKeepsNumberingsApart(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	entry := func(name string) string {
		return "message " + name + "Entry { option map_entry = true; int32 key = 1; int32 value = 2; }"
	}
	short := strings.NewReplacer("M{", `{"schemaType":"PROTOBUF","schema":"syntax = 'proto3'; message M {`, "}M", `}"}`,
		"MAPS", "map<int32, int32> x = 1; map<int32, int32> y = 2;",
		"FIELDS", "repeated YEntry y = 2; repeated XEntry x = 1;",
		"[X]", entry("X"), "[Y]", entry("Y"), "[A]", "message A {}", "[B]", "message B {}")
	registryScript(t, s.Connect(t), short.Replace(`
		POST /subjects/s/versions M{ MAPS [A] [B] }M => 200 "version":1,"id":1
		POST /subjects/s M{ [A] MAPS [B] }M => 200 "version":1,"id":1
		POST /subjects/s M{ MAPS [B] [A] }M => 404 40403
		POST /subjects/s?normalize=true M{ FIELDS [X] [Y] [A] [B] }M => 200 "version":1,"id":1
		POST /subjects/s M{ FIELDS [X] [Y] [A] [B] }M => 200 "version":1,"id":2
		POST /subjects/s/versions M{ FIELDS [Y] [X] [A] [B] }M => 200 "version":1,"id":2
		POST /subjects/s M{ FIELDS [X] [A] [Y] [B] }M => 200 "version":1,"id":3
		POST /subjects/s M{ FIELDS [A] [X] [Y] [B] }M => 200 "version":1,"id":4
		POST /subjects/s M{ FIELDS [A] [X] [B] [Y] }M => 404 40403
		POST /subjects/s/versions M{ FIELDS [A] [X] [B] [Y] }M => 200 "version":1,"id":5
		POST /subjects/n/versions?normalize=true M{ FIELDS [X] [Y] [A] [B] }M => 200 map<int32, int32>`))
	testkit.Must(t, s.PowerCut())
	s.Start()
	registryScript(t, s.Connect(t), short.Replace(`
		POST /subjects/s M{ FIELDS [A] [X] [B] [Y] }M => 200 "version":1,"id":5
		GET /schemas/ids/2 => 200 option map_entry = true;
		GET /subjects/s/versions => 200 [1]
		GET /subjects/s/versions/latest => 200 "id":1
		GET /schemas/ids/2/versions => 200 {"subject":"s","version":1}`))

	fromGo := s.Connect(t)
	fromGo.Header += "User-Agent: Go-http-client/1.1\r\n"
	r, err := fromGo.Get("/registry/schemas/ids/3")
	testkit.Must(t, err)
	if !regexp.MustCompile(`map<int32, int32> x.*message A.*map<int32, int32> y.*message B`).Match(r.Body) {
		t.Errorf("a Go program gets %s", &r)
	}
}

// A token that may only read cannot fill the registry, however many look-ups it makes at once.
func TestConcurrentLookUpsAddFewIDs(t *testing.T) {
	t.Parallel()
	c := servertest.StartCluster(t, 3, servertest.Options{})
	leader := c.Machine(c.Leader()).Connect(t)
	const nested = 12
	withEntryAt := func(place int) []byte {
		text := `{"schemaType":"PROTOBUF","schema":"syntax = 'proto3'; message M { repeated XEntry x = 1;`
		for i := range nested {
			if i == place {
				text += "message XEntry { option map_entry = true; int32 key = 1; int32 value = 2; }"
			}
			text += fmt.Sprintf("message N%d {}", i)
		}
		return []byte(text + `}"}`)
	}
	registryScript(t, leader, fmt.Sprintf("POST /subjects/s/versions %s => 200", withEntryAt(0)))
	var all sync.WaitGroup
	for place := 1; place < nested; place++ {
		client := c.Machine(c.Nodes[place%3]).Connect(t)
		all.Go(func() {
			if r, err := client.Post("/registry/subjects/s", withEntryAt(place)); r.Status != 200 && r.Status != 404 {
				t.Error(&r, err)
			}
		})
	}
	all.Wait()
	registryScript(t, leader, `
		GET /schemas/ids/4 => 200
		GET /schemas/ids/5 => 404`)
}

// Of schemas that cannot read each other only one may get into a subject, through whichever nodes they come.
func TestConcurrentRegistrationsAreCheckedAgainstEachOther(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := servertest.StartCluster(t, 3, servertest.Options{Args: []string{"--loops=4"}})
	leader := c.Leader()
	const subjects, rivals = 5, 6
	var all sync.WaitGroup
	var accepted atomic.Int32
	for i := range subjects * rivals {
		client := c.Machine(c.Nodes[i%3]).Connect(t)
		all.Go(func() {
			r, err := client.Post(fmt.Sprintf("/registry/subjects/s%d/versions", i/rivals),
				fmt.Appendf(nil, `{"schema":"{\"type\":\"fixed\",\"name\":\"F\",\"size\":%d}"}`, i+1))
			if r.Status == 200 {
				accepted.Add(1)
			} else if r.Status != 409 {
				t.Error(&r, err)
			}
		})
	}
	all.Wait()
	if accepted.Load() != subjects {
		t.Errorf("%d schemas were accepted into %d subjects", accepted.Load(), subjects)
	}
	registryScript(t, c.Machine(c.Others(leader)[0]).Connect(t), `
		GET /subjects/s4/versions => 200 [1]
		GET /schemas/ids/6 => 404 40403`)
}
