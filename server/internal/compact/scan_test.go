package compact

import (
	"cmp"
	"hash/maphash"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"unsafe"

	"ayder/aof"
	"ayder/internal/record"
)

type message struct {
	offset, storedMs uint64
	key              string // empty: it has none
	null, everywhere bool
}

// partition has holes, some of them wider than a chunk.
func partition(r *rand.Rand, messages, keys int) (all []message) {
	for offset := uint64(3); len(all) < messages; offset += 1 + []uint64{0, 0, 0, 5, 70_000}[r.IntN(5)] {
		m := message{offset: offset, storedMs: uint64(len(all) * 20 / messages), null: r.IntN(3) == 0}
		m.everywhere = m.null && r.IntN(3) == 0
		if r.IntN(20) > 0 {
			m.key = strconv.Itoa(r.IntN(keys))
		}
		all = append(all, m)
	}
	return all
}

func (m message) section() record.Section {
	r := record.Record{HasKey: m.key != "", Key: []byte(m.key), Null: m.null, Everywhere: m.everywhere}
	return record.Section{
		Type: record.SectionRecords, Base: m.offset, Count: 1, FrameMs: m.storedMs, Body: r.AppendTo(nil),
	}
}

const messagesMax = 400

// reading lets the partitions take turns.
func reading(topic [][]message, passes *int) func(map[record.Stream]*aof.Cursor) {
	return func(cursors map[record.Stream]*aof.Cursor) {
		*passes++
		streams := slices.SortedFunc(maps.Keys(cursors), func(a, b record.Stream) int {
			return cmp.Compare(a.Partition, b.Partition)
		})
		for i := range messagesMax {
			for _, s := range streams {
				if all := topic[s.Partition]; i < len(all) {
					cursors[s].Visit(all[i].section())
				}
			}
		}
	}
}

// model is Scan without limits, for the partition of one range.
func model(partitions [][]message, ranges []Range, x Range) (live []uint64, clear uint64) {
	all, unseenMs := partitions[x.Stream.Partition], uint64(None)
	var others []map[string][]message
	for _, other := range ranges {
		if other.Stream.Topic == x.Stream.Topic && other.Stream != x.Stream {
			others = append(others, ofEachKey(partitions[other.Stream.Partition]))
			unseenMs = min(unseenMs, other.UnseenMs, x.UnseenMs)
		}
	}
	own, last := ofEachKey(all), all[len(all)-1].offset
	clear = last + 1
	for _, m := range all {
		same := own[m.key]
		later := same[slices.Index(same, m)+1:]
		everywhere := m.everywhere && len(others) > 0
		deletedAgain := slices.ContainsFunc(later, func(l message) bool { return l.everywhere })
		switch {
		case m.key == "":
		case len(later) > 0 && (!everywhere || deletedAgain):
			continue
		case !m.null && m.offset != last && deletedIn(others, m):
			continue
		case m.null:
			waits, hidesLive := (len(later) == 0 && len(same) > 1) || m.storedMs >= unseenMs, false
			for i, other := range others {
				if n := len(other[m.key]); n > 0 && !other[m.key][n-1].null {
					v, rest := other[m.key][n-1], append(slices.Delete(slices.Clone(others), i, i+1), own)
					waits = waits || (everywhere && v.storedMs < m.storedMs)
					hidesLive = hidesLive || (v.storedMs <= m.storedMs && (v == other[""][0] || !deletedIn(rest, v)))
				}
			}
			if waits {
				clear = min(clear, m.offset)
			}
			if !waits && !hidesLive && m.offset < x.Horizon && m.offset != last {
				continue
			}
		}
		live = append(live, m.offset)
	}
	return live, clear
}

// ofEachKey has the partition's last message as the first without a key.
func ofEachKey(all []message) map[string][]message {
	of := map[string][]message{"": {all[len(all)-1]}}
	for _, m := range all {
		of[m.key] = append(of[m.key], m)
	}
	return of
}

func deletedIn(partitions []map[string][]message, v message) bool {
	return slices.ContainsFunc(partitions, func(of map[string][]message) bool {
		return slices.ContainsFunc(of[v.key], func(m message) bool { return m.everywhere && m.storedMs > v.storedMs })
	})
}

// memScratch fails, or returns a wrong bit, at one of its calls.
type memScratch struct {
	data           []byte
	calls, failAt  int
	silent, closed bool
	moved          int // bytes
}

func (m *memScratch) WriteAt(p []byte, off int64) (int, error) {
	m.calls++
	if m.calls == m.failAt && !m.silent {
		return 0, syscall.ENOSPC
	}
	m.data, m.moved = append(m.data, make([]byte, max(int(off)+len(p)-len(m.data), 0))...), m.moved+len(p)
	return copy(m.data[off:], p), nil
}

func (m *memScratch) ReadAt(p []byte, off int64) (int, error) {
	n := copy(p, m.data[off:])
	m.moved += n
	m.calls++
	if m.calls == m.failAt {
		p[m.calls*7%n] ^= 4
	}
	return n, nil
}

func (m *memScratch) Remove() { m.closed = true }

// randomTopics numbers the partitions of all topics together.
func randomTopics(r *rand.Rand) (topic [][]message, ranges []Range, messages int) {
	id := uint32(0)
	for n := range 1 + r.Uint32N(5) {
		id += r.Uint32N(3) / 2
		all := partition(r, 1+r.IntN(messagesMax), 1+r.IntN(messagesMax))
		end := all[len(all)-1].offset + 1
		topic, messages = append(topic, all), messages+len(all)
		ranges = append(ranges, Range{
			Stream: record.Stream{Topic: id, Partition: n}, To: end + 10, Horizon: r.Uint64N(2 * end),
			UnseenMs: r.Uint64N(200),
		})
	}
	return topic, ranges, messages
}

func TestAScanWithoutAFileAgreesWithAMapWithinAnyLimits(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		topic, ranges, messages := randomTopics(r)
		passes, rest := 0, ranges
		o := Options{
			Read: reading(topic, &passes), Bytes: new(atomic.Uint64),
			KeysMax: 20 + r.IntN(300*len(topic)), ListBytesMax: 100 + r.IntN(3000),
		}
		t.Run(strconv.Itoa(int(seed)), func(t *testing.T) {
			for len(rest) > 0 {
				for _, found := range Scan(o, rest) {
					mustAgree(t, r, found, topic, ranges, rest[0], o.ListBytesMax)
					rest = rest[1:]
				}
			}
			if passes > 4*messages/o.KeysMax+len(topic) || (messages <= o.KeysMax && passes > 1) {
				t.Fatalf("%d passes for %d messages, with %+v", passes, messages, o)
			}
		})
	}
}

// without returns the messages that a list leaves.
func without(all []message, l *List) []message {
	return slices.DeleteFunc(slices.Clone(all), func(m message) bool { return l.Count(m.offset, m.offset+1) == 0 })
}

func offsetsOf(all []message) (offsets []uint64) {
	for _, m := range all {
		offsets = append(offsets, m.offset)
	}
	return offsets
}

func TestAScanReadsOnceWithinAnyLimits(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		topic, ranges, messages := randomTopics(r)
		left, file := slices.Clone(topic), new(memScratch)
		passes := 0
		o := Options{
			Read: reading(topic, &passes), Bytes: new(atomic.Uint64), Scratch: file,
			KeysMax: 1 + r.IntN(1<<r.IntN(12)), ListBytesMax: 1 + r.IntN(3000),
		}
		o.Apply = func(lists map[record.Stream]*List) error {
			bytes := 0
			for s, l := range lists {
				left[s.Partition], bytes = without(left[s.Partition], l), bytes+l.Bytes()
			}
			if bytes < o.ListBytesMax || bytes > o.ListBytesMax+18 {
				t.Errorf("seed %d: lists of %d bytes, with %+v", seed, bytes, o)
			}
			return nil
		}
		results := Scan(o, ranges)
		if passes != 1 || len(results) != len(topic) || file.moved > 4*entryBytes*messages || !file.closed ||
			(messages <= o.KeysMax && file.calls > 0) {
			t.Fatalf("seed %d: %d passes and %d bytes of the file for %d messages", seed, passes, file.moved, messages)
		}
		for n, found := range results {
			live, clear := model(topic, ranges, ranges[n])
			got := offsetsOf(without(left[n], found.List))
			if found.Err != nil || found.Clear != clear || found.Dead != (len(live) < len(topic[n])) ||
				!slices.Equal(got, live) {
				t.Fatalf("seed %d: %+v leaves %v; want %v, clear at %d", seed, found, got, live, clear)
			}
		}
	}
}

func TestAScratchFileThatFailsOrLiesCostsNoMessage(t *testing.T) {
	all := partition(rand.New(rand.NewPCG(1, 2)), 100, 60)
	live, _ := model([][]message{all}, nil, Range{Horizon: None})
	for _, silent := range []bool{false, true} {
		for call, reached := 1, true; reached; call++ {
			file := &memScratch{failAt: call, silent: silent}
			found := Scan(Options{
				Read: reading([][]message{all}, new(int)), Bytes: new(atomic.Uint64), Scratch: file,
				KeysMax: 25, ListBytesMax: 1000,
			}, []Range{{To: None, Horizon: None}})[0]
			if got := offsetsOf(without(all, found.List)); found.Err != nil || !slices.Equal(got, live) {
				t.Fatalf("after a fault at call %d: %+v leaves %v, want %v", call, found, got, live)
			}
			reached = file.calls >= call
		}
	}
}

// Partitions share segments, which a list for each partition would have copied once for each.
func TestFullListsGoThroughTheLogInOrder(t *testing.T) {
	const partitions, keysMax = 8, 40
	var topic [][]message
	var ranges []Range
	for n := range uint32(partitions) {
		var all []message
		for i := range messagesMax {
			all = append(all, message{offset: uint64(i), key: strconv.Itoa(i % 300)})
		}
		topic, ranges = append(topic, all), append(ranges, Range{Stream: record.Stream{Partition: n}, To: None})
	}
	for _, failure := range []error{nil, aof.ErrDamaged, syscall.ENOSPC} {
		applied, covered := 0, uint64(0)
		results := Scan(Options{
			Read: reading(topic, new(int)), Bytes: new(atomic.Uint64), Scratch: new(memScratch),
			KeysMax: keysMax, ListBytesMax: 1000,
			Apply: func(lists map[record.Stream]*List) error {
				from, to := uint64(None), uint64(0)
				for _, l := range lists {
					from, to = min(from, l.From), max(to, l.To)
				}
				applied, covered = applied+1, covered+to-from
				return failure
			},
		}, ranges)
		switch {
		case results[0].Err != failure, covered > uint64(messagesMax+applied*keysMax/partitions):
		case failure == syscall.ENOSPC && applied != 1, failure == aof.ErrDamaged && covered < messagesMax:
		case failure == nil && applied < 3:
		default:
			continue
		}
		t.Errorf("with %v: %v, and %d lists have covered %d offsets", failure, results[0].Err, applied, covered)
	}
}

func mustAgree(t *testing.T, r *rand.Rand, found Result, topic [][]message, ranges []Range, x Range, listBytes int) {
	all := topic[x.Stream.Partition]
	live, clear := model(topic, ranges, x)
	ofOtherTopic := func(o Range) bool { return o.Stream.Topic != x.Stream.Topic }
	listBytes /= len(slices.DeleteFunc(slices.Clone(ranges), ofOtherTopic))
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
	const keysMax = 100
	ranges := []Range{{To: None}, {Stream: record.Stream{Partition: 1}, To: None}}
	s := &scanner{keys: table{limit: keysMax + 1}, seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
	s.Options = Options{KeysMax: keysMax, Bytes: new(atomic.Uint64), Scratch: new(memScratch)}
	s.Read = func(cursors map[record.Stream]*aof.Cursor) {
		for i := range 2000 {
			if c := cursors[ranges[i%2].Stream]; c != nil {
				c.Visit(message{offset: uint64(i), key: strconv.Itoa(i)}.section())
			}
			bytes := cap(s.keys.entries)*int(unsafe.Sizeof(entry{})) + 4*cap(s.keys.slots)
			if bytes > keysMax*KeyBytes || len(s.keys.entries) > keysMax {
				t.Fatalf("it holds %d bytes", bytes)
			}
		}
	}
	s.begin(ranges)
	if err := s.scanOnce(); err != nil {
		t.Fatal(err)
	}
	s.begin(ranges)
	s.scanInPasses()
}
