package query_test

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/query/querytest"
	"ayder/test/testkit"
)

func placesOf(rows []query.Offsets) map[query.Place]bool {
	places := map[query.Place]bool{}
	for partition := range rows {
		for at := rows[partition].Next(0); at != math.MaxUint64; at = rows[partition].Next(at + 1) {
			places[query.Place{Partition: uint32(partition), Offset: at}] = true
		}
	}
	return places
}

func TestAKeyIndexHasTheNewestRowsInAnyOrderOfPartitions(t *testing.T) {
	random := testkit.Random(t)
	for range 20 {
		index, newest := query.NewKeyIndex(nil, query.JSONFormat()), map[string]query.Place{}
		apart := 1 + random.Uint64N(40)
		for clock := uint64(0); clock < 3000; {
			var unread [3][]query.Message
			for range 300 {
				clock++
				at := query.Place{Partition: random.Uint32N(3), Offset: clock * apart}
				key := fmt.Sprintf([]string{"%d", `{"id":%d}`}[random.IntN(2)], random.IntN(int(100+clock/10)))
				m := query.Message{
					Partition: at.Partition, Offset: at.Offset, StoredMs: clock, HasKey: true, Key: []byte(key),
					Tombstone: random.IntN(3) == 0,
				}
				newest[key] = at
				if m.Tombstone {
					delete(newest, key)
				}
				unread[m.Partition] = append(unread[m.Partition], m)
			}
			for _, p := range random.Perm(3) {
				for i := range unread[p] {
					index.Put(&unread[p][i])
				}
			}
			floor := (clock - random.Uint64N(300)) * apart
			index.DropBefore(1, floor)
			index.Settle()
			maps.DeleteFunc(newest, func(_ string, at query.Place) bool {
				return at.Partition == 1 && at.Offset < floor
			})
			all, sevens := map[query.Place]bool{}, map[query.Place]bool{}
			for key, at := range newest {
				all[at] = true
				if key == "7" || key == `{"id":7}` {
					sevens[at] = true
				}
			}
			if got := placesOf(index.Current(nil)); !maps.Equal(got, all) {
				t.Fatalf("got %v, want %v", got, all)
			}
			wanted := []query.Value{query.StringValue([]byte("7")), query.IntValue(7)}
			if got := placesOf(index.Current(wanted)); !maps.Equal(got, sevens) {
				t.Fatalf("for 7: got %v, want %v", got, sevens)
			}
		}
	}
}

func TestTheMemoryOfAKeyIndexFollowsItsRows(t *testing.T) {
	testkit.Slow(t)
	const rows = 50_000
	index, random := query.NewKeyIndex(nil, query.JSONFormat()), testkit.Random(t)
	m := query.Message{HasKey: true, Value: make([]byte, 100)}
	put := func(key int) {
		m.Key = append(append(m.Key[:0], "a long key, which it does not keep"...), byte(key), byte(key>>8))
		m.Offset++
		index.Put(&m)
	}
	for key := range rows {
		put(key)
	}
	full := index.MemoryBytes()
	if full > rows*42 {
		t.Errorf("a key takes %d bytes", full/rows)
	}
	if n := testing.AllocsPerRun(10*rows, func() { put(random.IntN(rows)) }); n > 0 {
		t.Errorf("%v allocations for each update", n)
	}
	if got := index.MemoryBytes(); got > full+full/4 {
		t.Errorf("updates let it grow from %d to %d bytes", full, got)
	}
	m.Tombstone = true
	for key := range rows - 1 {
		put(key)
	}
	index.Settle()
	index.Settle()
	if left := placesOf(index.Current(nil)); len(left) != 1 || index.MemoryBytes() > 4<<10 {
		t.Errorf("%d rows are left, in %d bytes", len(left), index.MemoryBytes())
	}
}

// lookingUp gives the rows of a pipeline for messages with these ids, and the table of its lookup.
func lookingUp(t *testing.T) (table *query.LookupTable, rows func(ids ...string) string) {
	p, tables := topics{}.compile(t, "SELECT l.v FROM t LEFT JOIN TABLE l ON l._key = t.id")
	op, err := p.Operator(tables)
	testkit.Must(t, err)
	return tables[0], func(ids ...string) string {
		var values []string
		for _, id := range ids {
			m := query.Message{Value: fmt.Appendf(nil, `{"id":%q}`, id)}
			testkit.Must(t, op.Push(0, &m, func(r query.Row) {
				values = append(values, string(r.JSON[5:len(r.JSON)-1]))
			}))
		}
		return strings.Join(values, " ")
	}
}

func putRow(topic *querytest.Table, key string, v int) {
	topic.Put(query.Message{
		Offset: uint64(len(topic.Messages)), HasKey: true, Key: []byte(key), Value: fmt.Appendf(nil, `{"v":%d}`, v),
	})
}

// Others move the index on meanwhile. If a step saw that, its replay would not.
func TestAStepGetsOneAnswerForEachKeyAndItsReplayTheSame(t *testing.T) {
	topic := querytest.NewTable(nil, query.JSONFormat(), nil)
	putRow(topic, "", 1)
	putRow(topic, "a", 2)
	table, rows := lookingUp(t)
	table.Begin(topic, 1<<20)
	table.Record()
	got := rows("a", "b", "")
	putRow(topic, "a", 3)
	putRow(topic, "b", 4)
	got += " " + rows("a", "b")
	if got != "2 null 1 2 null" {
		t.Errorf("the step has %s", got)
	}
	found := slices.Clone(table.Found())
	if !table.Replay(found) || rows("a", "b", "", "a", "b") != got {
		t.Errorf("the replay of %q differs", found)
	}
	if table.Replay(found[:3]) {
		t.Error("a part of a recording was accepted")
	}
	topic.Reads = 0
	for range 2 {
		table.Begin(topic, 1<<20)
		table.Record()
		if got := rows("a", "b", "a"); got != "3 4 3" || topic.Reads != 2 || len(table.Found()) == 0 {
			t.Errorf("a later step has %s, after %d reads, and records %q", got, topic.Reads, table.Found())
		}
	}
}
