package query_test

import (
	"fmt"
	"strings"
	"testing"

	"ayder/query"
)

func TestALookupKeepsDistinctKeysApart(t *testing.T) {
	const one, two = `{"v":1}`, `{"v":2}`
	typed := []string{`{"user":7}`, one, `{"order":7}`, two}
	for _, c := range []struct {
		on    string
		table []string
		want  string
	}{
		{"l ON l._key.user = x", typed, `[{"v":1}]`},
		{"l ON l._key.order = x", typed, `[{"v":2}]`},
		{"l ON l._key.user = x", []string{`{"user":7}`, one, `7`, two, `{"order":7}`, ``}, `[{"v":1}]`},
		{"l ON l._key.user = x", []string{`{"user":8}`, one, `{"order":7}`, two}, `"missed":{"l":1}`},
		{"l ON l._key = t._key", typed, `error: the table l has keys with the field "user" and keys with "order"`},
		{"l ON l._key = x", []string{`{"user":7}`, one, `{"order":8}`, two}, `[{"v":1}]`},
		{"l WITH (key_format = 'text') ON l._key = t._key", typed, `[{"v":1}]`},
		{"l WITH (key_format = 'text') ON l._key = t._key", []string{`7`, one, `{"user":8}`, one}, `[{"v":null}]`},

		// A producer has changed to other keys, and deleted the former ones.
		{"l ON l._key = x", []string{`7`, one, `{"id":7}`, two, `7`, ``}, `[{"v":2}]`},
		{"l ON l._key = x", []string{`7`, one, wrapped7, two, wrapped7, ``}, `[{"v":1}]`}, // as after compaction
		{"l ON l._key = x", []string{`7`, one, wrapped7, `no JSON`}, `[{"v":null}]`},

		{"l ON l._key.a = x AND l._key.b = 'z'", []string{`{"b":"z","a":"7"}`, one}, `[{"v":1}]`},
		{"l ON l._key.a = '7' AND l._key.b = 'z'", []string{`{"b":"z","a":7}`, one}, `[{"v":1}]`},
		{"l ON l._key.a = x AND l._key.b = 'z'", []string{`{"b":"z","a":"07"}`, one}, `[{"v":null}]`},
		{"l ON l._key.a = x AND l._key.b = 'z'", []string{`{"a":7,"b":"z","c":1}`, one}, `compare each field`},
		{"l ON l._key.id = x", []string{`7`, one}, `compare l._key with one value`},

		// Two of Kafka's longs, which look like Confluent's header before JSON.
		{"l ON l._key = 123", []string{"\x00\x00\x00\x00\x09123", one}, `key_format = 'integer'`},
		{"l ON l._key = x", []string{"\x00\x00\x00\x00\x09" + `{"id":7}`, one}, `[{"v":1}]`},
		{"l ON l._key = x", []string{"\x00\x00\x00\x00\x09\x0e", one}, `the schema 9`},
	} {
		got := runKeyed(t, "SELECT l.v FROM t LEFT JOIN TABLE "+c.on, keyed(`{"user":7}`, `{"x":7}`), keyed(c.table...))
		if !strings.Contains(got, c.want) {
			t.Errorf("%s, %q: got %s, want %s", c.on, c.table, got, c.want)
		}
	}
}

func TestATombstoneOfAnotherKeyHidesNoRowOfAnotherPartition(t *testing.T) {
	row := query.Message{HasKey: true, Key: []byte(`{"id":7}`), Value: []byte(`{"v":1}`), StoredMs: 1}
	tombstone := query.Message{HasKey: true, Key: []byte(`7`), Tombstone: true, Partition: 1, StoredMs: 2}
	for _, order := range [][2]*query.Message{{&row, &tombstone}, {&tombstone, &row}} {
		table := func(yield func(*query.Message) bool) { _ = yield(order[0]) && yield(order[1]) }
		got := runKeyed(t, "SELECT l.v FROM t JOIN TABLE l ON l._key = 7", keyed("", "{}"), table)
		if !strings.HasPrefix(got, `[{"v":1}]`) {
			t.Errorf("%s first: %s", order[0].Key, got)
		}
	}
}

func TestAMessageThatIsNotWantedMissesNoRow(t *testing.T) {
	stream := keyed("", `{"k":1,"x":1}`, "", `{"k":1,"x":2}`, "", `{"k":2}`, "", `{"k":2,"x":3}`)
	got := runKeyed(t, "SELECT x FROM t JOIN TABLE l ON l._key = x WHERE k = 1 AND l.v IS NOT NULL", stream,
		keyed("1", `{"v":1}`))
	if !strings.Contains(got, `"missed":{"l":1}`) {
		t.Error(got)
	}
}

func TestATombstoneDeletesOnlyTheRowOfItsKey(t *testing.T) {
	for text, want := range map[string]string{
		"SELECT v, 'latest' AS _key FROM t":                    `[]`,
		"SELECT v, _topic AS _key FROM t":                      `[]`,
		"SELECT v, _key || _offset AS _key FROM t":             `[]`,
		"SELECT v, coalesce(_key, 'none') AS _key FROM t":      `["k"]`,
		"SELECT v, _topic || '/' || _key AS _key FROM t":       `["t/k"]`,
		"SELECT v FROM t WHERE _offset % 2 = 1 AND _key <> ''": `["k"]`,
	} {
		op, deleted := topics{}.operator(t, text), []string{}
		for _, m := range []query.Message{{HasKey: true, Key: []byte("k")}, {}} {
			m.Tombstone, m.TopicName = true, "t"
			if err := op.Push(0, &m, func(r query.Row) { deleted = append(deleted, string(r.Key)) }); err != nil {
				t.Fatal(err)
			}
		}
		if got := fmt.Sprintf("%q", deleted); got != want {
			t.Errorf("%s: deletes %s, want %s", text, got, want)
		}
	}
}
