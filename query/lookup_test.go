package query

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
)

// newValueTable makes a table whose rows are the messages' values. "bad" does not decode.
func newValueTable() *LookupTable {
	t := newLookupTable(func(b []byte, m *Message) ([]byte, error) {
		if string(m.Value) == "bad" {
			return b, ErrUndecodable
		}
		return append(b, m.Value...), nil
	}, "values")
	t.reader = &tableReader{keys: keyReader{keyLayout: &keyLayout{declared: KeysAsText}}}
	return t
}

func TestLookupTableHasTheNewestRowsInAnyOrderOfPartitions(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		table, newest := newValueTable(), map[string]Message{}
		var want LookupStats
		for clock := uint64(0); clock < 3000; {
			var unread [3][]Message
			for range 300 {
				clock++
				m := Message{
					Partition: random.Uint32N(3), Offset: clock, StoredMs: clock, HasKey: true,
					Key:   fmt.Append(nil, random.IntN(200)),
					Value: bytes.Repeat(fmt.Append(nil, clock), random.IntN(500)),
				}
				delete(newest, string(m.Key))
				switch random.IntN(10) {
				case 0, 1:
					m.Tombstone = true
				case 2:
					m.Value = []byte("bad")
					want.Skipped++
				default:
					newest[string(m.Key)] = m
				}
				unread[m.Partition] = append(unread[m.Partition], m)
			}
			for _, p := range random.Perm(3) {
				for i := range unread[p] {
					table.Put(&unread[p][i])
				}
			}
			table.Put(&Message{Value: []byte("no key")})
			want.Keyless++
			table.Settle()
			floor := clock - random.Uint64N(300)
			table.DropBefore(1, floor)
			for k := range 200 {
				key := fmt.Sprint(k)
				if m := newest[key]; m.Partition == 1 && m.Offset < floor {
					delete(newest, key)
				}
				m, has := newest[key]
				if row, ok := table.find([]byte(key)); ok != has || !bytes.Equal(row, m.Value) {
					t.Fatalf("seed %d, key %s: %.20q, %v; want %.20q, %v", seed, key, row, ok, m.Value, has)
				}
			}
		}
		got := table.Stats()
		want.Rows, want.FirstSkipped = len(newest), got.FirstSkipped
		if got != want || got.FirstSkipped.Reason == "" {
			t.Fatalf("seed %d: %+v, want %+v", seed, got, want)
		}
	}
}

func TestLookupTableMemoryFollowsItsRows(t *testing.T) {
	const rows = 50_000
	table := newValueTable()
	m := Message{HasKey: true, Value: make([]byte, 100)}
	put := func(key uint64) {
		m.Key = append(m.Key[:0], byte(key), byte(key>>8))
		m.Offset++
		table.Put(&m)
	}
	for key := range uint64(rows) {
		put(key)
	}
	full := table.MemoryBytes()
	if full < rows*102 || full > rows*180 {
		t.Errorf("%d rows of 102 bytes take %d bytes", rows, full)
	}
	random := rand.New(rand.NewPCG(1, 0))
	if n := testing.AllocsPerRun(10*rows, func() { put(random.Uint64N(rows)) }); n > 0 {
		t.Errorf("%v allocations for each update", n)
	}
	if got := table.MemoryBytes(); got > 3*full {
		t.Errorf("updates let it grow from %d to %d bytes", full, got)
	}
	table.DropBefore(0, m.Offset)
	table.Settle()
	if _, ok := table.find(m.Key); !ok || table.MemoryBytes() > 4<<10 {
		t.Errorf("the last row: found %v, in %d bytes", ok, table.MemoryBytes())
	}
}

func TestLookupTableReplaysWhatWasFound(t *testing.T) {
	table, replayed := newValueTable(), newValueTable()
	for _, key := range []string{"", "a", "b"} {
		table.Put(&Message{HasKey: true, Key: []byte(key), Value: []byte(key + key)})
	}
	for _, keys := range [][]string{{"a", "", "a", "missing"}, {"a", "b"}} {
		table.Record()
		for _, key := range keys {
			table.find([]byte(key))
		}
		once := bytes.Count(table.Found(), []byte("aa")) == 1
		if !replayed.Replay(table.Found()) || replayed.Stats().Rows != 2 || !once {
			t.Fatalf("%q were recorded as %q", keys, table.Found())
		}
		for _, key := range keys {
			want, has := table.find([]byte(key))
			if row, ok := replayed.find([]byte(key)); ok != has || !bytes.Equal(row, want) {
				t.Errorf("key %q: %q, %v; want %q, %v", key, row, ok, want, has)
			}
		}
	}
	if replayed.Replay(table.Found()[:3]) {
		t.Error("a part of a recording was accepted")
	}
}
