package compact

import (
	"math/rand/v2"
	"slices"
	"strconv"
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

func reading(all []message, passes *int) func(func(record.Section)) error {
	return func(visit func(record.Section)) error {
		*passes++
		for _, m := range all {
			r := record.Record{HasKey: m.key != "", Key: []byte(m.key), Null: m.null}
			visit(record.Section{Type: record.SectionRecords, Base: m.offset, Count: 1, Body: r.AppendTo(nil)})
		}
		return nil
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
		if m.key == "" || final && (!m.null || m.offset >= horizon || count[m.key] > 1 || m.offset == last) {
			live = append(live, m.offset)
		}
	}
	return live, clear
}

func TestAScanAgreesWithAMapWithinAnyLimits(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		all, passes := partition(r, 1+r.IntN(400), 1+r.IntN(400)), 0
		end := all[len(all)-1].offset + 1
		o := Options{
			Read: reading(all, &passes), To: end + 10, Horizon: r.Uint64N(2 * end),
			KeysMax: 20 + r.IntN(300), ListBytesMax: 100 + r.IntN(3000),
		}
		found, err := Scan(o)
		live, clear := model(all, o.Horizon)
		l := found.List
		if err != nil || found.End != end || found.Clear != clear || found.Dead != (len(live) < len(all)) {
			t.Fatalf("seed %d: %+v, %v; want the end %d, clear at %d", seed, found, err, end, clear)
		}
		if l.Bytes() > o.ListBytesMax+18 || l.To < end && l.Bytes() < o.ListBytesMax ||
			passes > 4*len(all)/o.KeysMax+1 {
			t.Fatalf("seed %d: %d bytes up to %d in %d passes, with %+v", seed, l.Bytes(), l.To, passes, o)
		}
		for range 50 {
			i := r.IntN(len(all))
			mustJudge(t, l, all[i:i+1+r.IntN(min(20, len(all)-i))], live)
		}
	}
}

func mustJudge(t *testing.T, l *List, some []message, live []uint64) {
	t.Helper()
	u := aof.Usage{First: some[0].offset, Next: some[len(some)-1].offset + 1, Messages: uint64(len(some))}
	ranges, sum, dead := l.Alive(nil, u.First, u.Next), uint64(0), false
	for _, r := range ranges {
		sum += r.Next - r.First
	}
	for _, m := range some {
		want := m.offset >= l.To || slices.Contains(live, m.offset)
		got := slices.ContainsFunc(ranges, func(r aof.Range) bool { return r.First <= m.offset && m.offset < r.Next })
		if dead = dead || !want; got != want {
			t.Fatalf("offset %d is alive: %v", m.offset, got)
		}
	}
	if sum != l.Count(u.First, u.Next) || dead && !l.MayBeDead(u) || !dead && u.Next <= l.To && l.MayBeDead(u) {
		t.Fatalf("%+v: %d alive, %d counted; some are dead: %v", u, sum, l.Count(u.First, u.Next), dead)
	}
}

func TestAScanHoldsNoMoreKeysThanItMay(t *testing.T) {
	s := scanner{Options: Options{KeysMax: 100}, last: None, keys: map[[2]uint64]newest{}, seeds: newSeeds()}
	for i := range 10_000 {
		if s.note(uint64(i), &record.Record{Key: []byte(strconv.Itoa(i))}); len(s.keys) > s.KeysMax {
			t.Fatalf("it holds %d keys", len(s.keys))
		}
	}
}
