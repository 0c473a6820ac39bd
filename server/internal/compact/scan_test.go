package compact

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"ayder/aof"
	"ayder/internal/record"
)

type message struct {
	offset uint64
	key    string // empty: it has none
	null   bool
}

// partition has holes, some of them wider than a chunk.
func partition(r *rand.Rand, messages, keys int) (all []message) {
	for offset := uint64(3); len(all) < messages; offset += 1 + []uint64{0, 0, 0, 5, 70_000}[r.IntN(5)] {
		m := message{offset: offset, null: r.IntN(3) == 0}
		if r.IntN(20) > 0 {
			m.key = strconv.Itoa(r.IntN(keys))
		}
		all = append(all, m)
	}
	return all
}

func (m message) section() record.Section {
	r := record.Record{HasKey: m.key != "", Key: []byte(m.key), Null: m.null}
	return record.Section{Type: record.SectionRecords, Base: m.offset, Count: 1, Body: r.AppendTo(nil)}
}

const messagesMax = 400

// reading lets the partitions take turns.
func reading(topic [][]message, passes *int) func(map[record.Stream]*aof.Cursor) {
	return func(cursors map[record.Stream]*aof.Cursor) {
		*passes++
		for i := range messagesMax {
			for n, all := range topic {
				if c := cursors[record.Stream{Partition: uint32(n)}]; c != nil && i < len(all) {
					c.Visit(all[i].section())
				}
			}
		}
	}
}

// model is Scan without limits.
func model(all []message, horizon uint64) (live []uint64, clear uint64) {
	count, newest := map[string]int{}, map[string]uint64{}
	for _, m := range all {
		count[m.key], newest[m.key] = count[m.key]+1, m.offset
	}
	last := all[len(all)-1].offset
	clear = last + 1
	for _, m := range all {
		final := m.key != "" && newest[m.key] == m.offset
		if final && m.null && count[m.key] > 1 {
			clear = min(clear, m.offset)
		}
		if m.key == "" || (final && (!m.null || m.offset >= horizon || count[m.key] > 1 || m.offset == last)) {
			live = append(live, m.offset)
		}
	}
	return live, clear
}

func TestAScanAgreesWithAMapWithinAnyLimits(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		var topic [][]message
		var rest []Range
		messages, passes := 0, 0
		for n := range 1 + r.Uint32N(5) {
			all := partition(r, 1+r.IntN(messagesMax), 1+r.IntN(messagesMax))
			end := all[len(all)-1].offset + 1
			topic, messages = append(topic, all), messages+len(all)
			rest = append(rest, Range{Stream: record.Stream{Partition: n}, To: end + 10, Horizon: r.Uint64N(2 * end)})
		}
		o := Options{
			Read: reading(topic, &passes), Bytes: new(atomic.Uint64),
			KeysMax: 20 + r.IntN(300*len(topic)), ListBytesMax: 100 + r.IntN(3000),
		}
		t.Run(strconv.Itoa(int(seed)), func(t *testing.T) {
			for len(rest) > 0 {
				for _, found := range Scan(o, rest) {
					mustAgree(t, r, found, topic[rest[0].Stream.Partition], rest[0].Horizon, o.ListBytesMax)
					rest = rest[1:]
				}
			}
			if passes > 4*messages/o.KeysMax+len(topic) || (messages <= o.KeysMax && passes > 1) {
				t.Fatalf("%d passes for %d messages, with %+v", passes, messages, o)
			}
		})
	}
}

func mustAgree(t *testing.T, r *rand.Rand, found Result, all []message, horizon uint64, listBytes int) {
	live, clear := model(all, horizon)
	l, end := found.List, all[len(all)-1].offset+1
	if found.Err != nil || found.End != end || found.Clear != clear || found.Dead != (len(live) < len(all)) {
		t.Fatalf("%+v; want the end %d, clear at %d", found, end, clear)
	}
	if l.Bytes() > listBytes+18 || (l.To < end && l.Bytes() < listBytes) {
		t.Fatalf("%d of %d bytes up to %d", l.Bytes(), listBytes, l.To)
	}
	for range 50 {
		i := r.IntN(len(all))
		mustJudge(t, l, all[i:i+1+r.IntN(min(20, len(all)-i))], live)
	}
}

func mustJudge(t *testing.T, l *List, some []message, live []uint64) {
	t.Helper()
	u := aof.Usage{First: some[0].offset, Next: some[len(some)-1].offset + 1, Messages: uint64(len(some))}
	ranges := l.Alive(nil, u.First, u.Next)
	sum := uint64(0)
	dead := false
	for _, r := range ranges {
		sum += r.Next - r.First
	}
	for _, m := range some {
		want := m.offset >= l.To || slices.Contains(live, m.offset)
		got := slices.ContainsFunc(ranges, func(r aof.Range) bool { return r.First <= m.offset && m.offset < r.Next })
		dead = dead || !want
		if got != want {
			t.Fatalf("offset %d is alive: %v", m.offset, got)
		}
	}
	if sum != l.Count(u.First, u.Next) || (dead && !l.MayBeDead(u)) || (!dead && u.Next <= l.To && l.MayBeDead(u)) {
		t.Fatalf("%+v: %d alive, %d counted; some are dead: %v", u, sum, l.Count(u.First, u.Next), dead)
	}
}

func TestAScanHoldsNoMoreKeysThanItMay(t *testing.T) {
	ranges := []Range{{To: None}, {Stream: record.Stream{Partition: 1}, To: None}}
	s := newScanner(Options{KeysMax: 100, Bytes: new(atomic.Uint64)}, ranges)
	s.Read = func(cursors map[record.Stream]*aof.Cursor) {
		for i := range 10_000 {
			cursors[ranges[i%2].Stream].Visit(message{offset: uint64(i), key: strconv.Itoa(i)}.section())
			if len(s.keys) == 0 || len(s.keys) > s.KeysMax {
				t.Fatalf("it holds %d keys", len(s.keys))
			}
		}
	}
	s.pass()
}
