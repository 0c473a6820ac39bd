package main

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
)

// queryClient counts the messages in its own topic that concern certain people. It wrote them, so it knows the answer.
// Values are JSON, or Avro or Protobuf read with a registered schema. It keeps producing while it queries. Its filters
// match strings, and a query may have to wait for a thread.
type queryClient struct {
	*client
	topic  string
	format format
	schema int   // its id
	counts []int // by person
}

// format is how a topic's messages say who they concern.
type format struct {
	kind, schema string
	encode       func(who int) []byte
}

var formats = []format{
	{
		kind:   "json",
		encode: func(who int) []byte { return fmt.Appendf(nil, `{"number":%d,"who":%q}`, who, people[who]) },
	},
	{
		kind: "avro",
		schema: `{"type":"record","name":"Person",` +
			`"fields":[{"name":"number","type":"long"},{"name":"who","type":"string"}]}`,
		encode: func(who int) []byte {
			b := binary.AppendVarint(nil, int64(who))
			return append(binary.AppendVarint(b, int64(len(people[who]))), people[who]...)
		},
	},
	{
		kind: "proto", schema: `syntax = "proto3"; message Person { int64 number = 1; string who = 2; }`,
		encode: func(who int) []byte {
			return append([]byte{1 << 3, byte(who), 2<<3 | 2, byte(len(people[who]))}, people[who]...)
		},
	},
}

var people = []string{
	"alice", "bob", "carol", "dave", "a much longer name than those of the others, which has to be kept somewhere",
}

func newQueryClient(c *client) workload { return &queryClient{client: c, topic: c.name} }

func (f *queryClient) step() error {
	if f.counts == nil || f.oneIn(200) {
		return f.fill()
	}
	if f.oneIn(8) {
		return f.ask()
	}
	return f.add()
}

// add produces one more message.
func (f *queryClient) add() error {
	who := f.random.IntN(len(people))
	f.counts[who]++
	q := post("/broker/topics/"+f.topic+"/produce", "%s", f.format.encode(who))
	if f.format.kind == "json" && f.oneIn(2) {
		q = post("/broker/topics/"+f.topic+"/produce-ndjson?format=csv", "number,who\n%d,%q\n", who, people[who])
	}
	_, err := f.do(q, 200)
	return err
}

// fill makes the topic anew, with some thousand messages.
func (f *queryClient) fill() error {
	if f.counts != nil {
		if _, err := f.do(remove("/broker/topics/"+f.topic), 200); err != nil {
			return err
		}
	}
	f.counts, f.format = make([]int, len(people)), formats[f.random.IntN(len(formats))]
	if f.format.schema != "" {
		var a struct{ ID int }
		register := post("/broker/schemas", `{"type":%q,"schema_text":%q}`, f.format.kind, f.format.schema)
		if f.random.IntN(2) == 0 {
			kind := map[string]string{"avro": "AVRO", "proto": "PROTOBUF"}[f.format.kind]
			register = post("/registry/subjects/"+kind+"/versions", `{"schemaType":%q,"schema":%q}`,
				kind, f.format.schema)
		}
		register.header = "Ayder-Cluster: main\r\n" // or the gateway would keep it
		if err := f.json(register, &a); err != nil {
			return err
		}
		f.schema = a.ID
	}
	if _, err := f.do(post("/broker/topics", `{"name":%q,"partitions":3}`, f.topic), 201); err != nil {
		return err
	}
	for partition := range 3 {
		var lines strings.Builder
		for range 1 + f.random.IntN(filterLinesMax) {
			who := f.random.IntN(len(people))
			f.counts[who]++
			fmt.Fprintf(&lines, `{"value_b64":%q}`+"\n", base64.StdEncoding.EncodeToString(f.format.encode(who)))
		}
		_, err := f.do(post(fmt.Sprintf("/broker/topics/%s/produce-ndjson?envelope=1&partition=%d", f.topic, partition),
			"%s", lines.String()), 200)
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *queryClient) ask() error {
	var asked []string
	want := 0
	for i, n := range f.counts {
		if f.oneIn(2) {
			asked, want = append(asked, fmt.Sprintf("%q", people[i])), want+n
		}
	}
	filter := fmt.Sprintf(`{"field":"who","op":"in","value":[%s]}`, strings.Join(asked, ","))
	if f.oneIn(2) && len(asked) > 0 {
		filter = `{"field":"who","op":"eq","value":` + strings.Join(asked, `},{"field":"who","op":"eq","value":`) + `}`
		filter = `{"any":[` + filter + `]}`
	}
	var got struct {
		Aggregates []struct {
			Count int
			Group struct{ Who string }
		}
		Truncated bool
	}
	decode := fmt.Sprintf(`{"type":%q}`, f.format.kind)
	if f.format.schema != "" {
		decode = fmt.Sprintf(`{"type":%q,"schema_id":%d}`, f.format.kind, f.schema)
	}
	q := post("/broker/query", `{"source":{"topic":%q,"limit":100000,"decode":%s},"filter":[%s],`+
		`"aggregate":{"measures":[{"op":"count"}],"group_by":["who"]}}`,
		f.topic, decode, filter)
	if err := f.result(q, &got); err != nil {
		return err
	}
	sum := 0
	for _, a := range got.Aggregates {
		i := slices.Index(people, a.Group.Who)
		if i < 0 || f.counts[i] != a.Count {
			return fmt.Errorf("%v: %d of %q, of %v there are %v", q, a.Count, a.Group.Who, people, f.counts)
		}
		sum += a.Count
	}
	if sum != want || got.Truncated {
		return fmt.Errorf("%v: counted %d, there are %d", q, sum, want)
	}
	return nil
}

func (f *queryClient) audit() error {
	if f.counts == nil {
		return nil
	}
	return f.ask()
}
