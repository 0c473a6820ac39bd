package query

import (
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

func inTopic(name, value string) *Message {
	return &Message{Topic: uint32(name[0]), TopicName: name, TimeMs: 1, Value: []byte(value)}
}

func compileQueryOfPattern(t *testing.T, source, rest string) *Query {
	t.Helper()
	r, err := ParseQuery([]byte(`{"source":{"pattern":"*",` + source + `}` + rest + `}`))
	testkit.Must(t, err)
	q, err := r.Compile(JSONFormat())
	testkit.Must(t, err)
	return q
}

func TestWholeMessagesNameTheirTopicOnce(t *testing.T) {
	for _, c := range []struct{ field, message, want string }{
		{"t", `{"n":1}`, `{"n":1,"t":"a"}`},
		{"t", " { }\n", `{"t":"a"}`},
		{"t", "\uFEFF{\"n\":1 } ", `{"n":1,"t":"a"}`},
		{"t", `{"t":"forged"}`, `{"t":"a"}`},
		{"t", ` { "t" : 1 , "n" : {"t":2} , "\u0074":3,"s":"\"t\""}`, `{"n":{"t":2},"s":"\"t\"","t":"a"}`},
		{"t", ` [1] `, `{"value":[1],"t":"a"}`},
		{"value", `21.5`, `{"message":21.5,"value":"a"}`},
		{`\"`, `{"\"":1,"n":2}`, `{"n":2,"\"":"a"}`},
	} {
		q := compileQueryOfPattern(t, `"topic_field":"`+c.field+`"`, "")
		m := inTopic("a", c.message)
		found, err := q.Run(Limits{}, slices.Values([]*Message{m, m}))
		testkit.Must(t, err)
		if got := string(found.rows); got != c.want+","+c.want {
			t.Errorf("%s gives %s, want twice %s", c.message, got, c.want)
		}
	}
}

func TestTheTopicIsAFieldLikeAnyOther(t *testing.T) {
	messages := []*Message{inTopic("b", `{"t":{"x":1}}`), inTopic("a", `{}`), inTopic("c", `7`), inTopic("b", `{`)}
	for _, c := range []struct{ rest, want string }{
		{
			`,"filter":[{"field":"t","op":"gt","value":"a"}],"transform":{"left_fields":["t","t.x","alias"]}`,
			`[{"t":"b","t.x":null,"alias":"b"},{"t":"c","t.x":null,"alias":"c"}]`,
		},
		{`,"aggregate":{"measures":[{"op":"min","field":"t"},{"op":"max","field":"t"}]}`, `"min_t":"a","max_t":"c"`},
		{`,"aggregate":{"group_by":["t"],"measures":[{"op":"count"}]}`, `{"key":"t=b","group":{"t":"b"},"count":1}`},
	} {
		q := compileQueryOfPattern(t, `"topic_field":"t","decode":{"field_aliases":{"alias":["t"]}}`, c.rest)
		found, err := q.Run(Limits{}, slices.Values(messages))
		testkit.Must(t, err)
		if got := string(found.AppendJSON(nil)); !strings.Contains(got, c.want) || found.FirstSkipped.Topic != "b" {
			t.Errorf("%s gives %s, and skips %+v; want %s", c.rest, got, found.FirstSkipped, c.want)
		}
	}
}

func TestOperatorsHaveTheTopicField(t *testing.T) {
	var rows []string
	emit := func(r Row) { rows = append(rows, string(r.JSON)) }
	op, err := compileQueryOfPattern(t, `"topic_field":"t"`, "").Operator()
	testkit.Must(t, err)
	testkit.Must(t, op.Push(0, inTopic("a", `{"n":1}`), emit))

	r, err := ParseJoin([]byte(`{"left":{"pattern":"*","topic_field":"t"},"right":{"topic":"owners"},` +
		`"on":{"left_key":"t","right_key":"device"}}`))
	testkit.Must(t, err)
	j, err := r.Compile(JSONFormat(), JSONFormat())
	testkit.Must(t, err)
	op, err = j.Operator()
	testkit.Must(t, err)
	for _, topic := range []string{"a", "b"} {
		testkit.Must(t, op.Push(0, inTopic(topic, `{"n":2}`), emit))
	}
	testkit.Must(t, op.Push(1, &Message{TimeMs: 1, Value: []byte(`{"device":"b"}`)}, emit))
	if len(rows) != 2 || rows[0] != `{"n":1,"t":"a"}` ||
		!strings.HasSuffix(rows[1], `"left":{"n":2,"t":"b"},"right":{"device":"b"}}`) {
		t.Errorf("rows %s", rows)
	}
}
