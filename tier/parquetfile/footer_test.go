package parquetfile

import (
	"bytes"
	"errors"
	"math"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// golden returns a file of version 1, with oddMessages. Every later release must read it.
func golden(t testing.TB) []byte {
	file, err := os.ReadFile("testdata/v1.parquet")
	testkit.Must(t, err)
	return file
}

func TestTheGoldenFile(t *testing.T) {
	f, err := holds(t, golden(t), oddMessages())
	testkit.Must(t, err)
	if len(f.Groups) != 4 {
		t.Errorf("%+v", f)
	}
}

func TestTheFooterDescribesRowGroups(t *testing.T) {
	at := func(timeMs uint64) record.Record { return record.Record{TimeMs: timeMs} }
	const size = record.RecordHeaderBytes
	file := encode(t, Limits{GroupBytes: 3 * size}, []message{
		{1, 10, 50, at(7)},
		{1, 11, 52, at(math.MaxUint64)},
		{1, 12, 51, at(3)},
		{1, 13, 53, at(4)}, // the group is full
		{1, 15, 54, at(5)}, // a gap
		{0, 16, 55, at(6)}, // another partition
		{0, 17, 56, record.Record{Value: make([]byte, 99)}}, // more than a group
	})
	f, err := ReadFooter(testName, file, int64(len(file)))
	testkit.Must(t, err)
	want := []Group{
		{Partition: 1, First: 10, Next: 13, OldestMs: 3, NewestMs: math.MaxUint64, StoredMs: 52, PlainBytes: 3 * size},
		{Partition: 1, First: 13, Next: 14, OldestMs: 4, NewestMs: 4, StoredMs: 53, PlainBytes: size},
		{Partition: 1, First: 15, Next: 16, OldestMs: 5, NewestMs: 5, StoredMs: 54, PlainBytes: size},
		{First: 16, Next: 17, OldestMs: 6, NewestMs: 6, StoredMs: 55, PlainBytes: size},
		{First: 17, Next: 18, StoredMs: 56, PlainBytes: size + 99},
	}
	if len(f.Groups) != len(want) {
		t.Fatalf("%+v", f.Groups)
	}
	for i, g := range slices.Backward(f.Groups) { // each can be read alone
		sections, err := f.Sections(i, bytes.Clone(file[g.Start:g.Start+g.Size]), testTopic)
		if err != nil || sections[0].Base != g.First {
			t.Error(i, sections, err)
		}
		g.Start, g.Size = 0, 0
		g.checksum = 0
		if g != want[i] {
			t.Errorf("got %+v, want %+v", g, want[i])
		}
	}
}

func TestWhatAWriterRefuses(t *testing.T) {
	w, m := NewWriter(testName, Limits{}), &record.Record{}
	if w.Add(math.MaxInt32+1, 0, 0, m) == nil || w.Add(0, math.MaxInt64, 0, m) == nil {
		t.Error("a number that SQL would see as negative is accepted")
	}
	file, err := w.Close()
	testkit.Must(t, err)
	_, err = holds(t, file, nil)
	testkit.Must(t, err)
	if _, err := w.Close(); err == nil || w.Add(0, 0, 0, m) == nil {
		t.Error("a closed writer goes on")
	}
}

func TestAShortTailAsksForMore(t *testing.T) {
	file := golden(t)
	want, err := ReadFooter(testName, file, int64(len(file)))
	testkit.Must(t, err)
	for _, n := range []int{0, trailerBytes - 1, trailerBytes, 1000} {
		_, err := ReadFooter(testName, file[len(file)-n:], int64(len(file)))
		short, ok := errors.AsType[*ShortTailError](err)
		if !ok {
			t.Fatal(n, err)
		}
		got, err := ReadFooter(testName, file[len(file)-int(short.Need):], int64(len(file)))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Error(n, got, err)
		}
	}
}

func TestAnotherNameOrVersionIsRefused(t *testing.T) {
	file := golden(t)
	_, err := Read("other.parquet", file, testTopic, nil)
	if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), testName) {
		t.Error(err)
	}
	footer, err := verifiedFooter(testName, file, int64(len(file)))
	testkit.Must(t, err)
	later := bytes.Clone(footer)
	later[bytes.Index(later, []byte(keyVersion))+len(keyVersion)+2] = '2' // behind the field's tag and length
	_, err = Read(testName, appendTrailer(file[:len(file)-len(footer)-trailerBytes], later), testTopic, nil)
	if !errors.Is(err, ErrVersion) || errors.Is(err, ErrDamaged) {
		t.Error(err)
	}
}

func TestEveryChangedByteIsFound(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	messages := oddMessages()[:17] // one row group
	file := encode(t, Limits{}, messages)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	reads := 0
	check := func(what string, at int, file []byte) {
		reads++
		_, err := Read(testName, file, testTopic, func(record.Section) error { return nil })
		if !errors.Is(err, ErrDamaged) {
			t.Fatalf("%s at byte %d: %v", what, at, err)
		}
	}
	for at := range file {
		for _, bits := range []byte{1, 0x80, 0xff} {
			file[at] ^= bits
			check("flipped", at, file)
			file[at] ^= bits
		}
		check("cut", at, file[:at])
	}
	check("lengthened", 0, append([]byte(magic), file...))
	runtime.ReadMemStats(&after)
	if perRead := int(after.TotalAlloc-before.TotalAlloc) / reads; perRead > 2*len(file) {
		t.Errorf("%d bytes are allocated for each read of %d", perRead, len(file))
	}
	file[len(magic)]++
	if _, err := Read(testName, file, testTopic, nil); !errors.Is(err, ErrDamaged) ||
		!strings.Contains(err.Error(), "offsets 100 to 116") {
		t.Error(err)
	}
}

// FuzzDamage overwrites, inserts and removes bytes of a sound file.
func FuzzDamage(f *testing.F) {
	sound, messages := golden(f), oddMessages()
	f.Add(uint(0), uint8(0), []byte{})
	f.Add(uint(30), uint8(4), []byte{0xff, 0xff, 0xff, 0x7f})
	f.Add(uint(len(sound)-8), uint8(4), []byte{0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, at uint, removed uint8, inserted []byte) {
		start := int(at % uint(len(sound)))
		file := slices.Concat(sound[:start], inserted, sound[min(start+int(removed), len(sound)):])
		if _, err := holds(t, file, messages); err != nil && !errors.Is(err, ErrDamaged) {
			t.Fatal(err)
		}
	})
}

// FuzzRoundTrip repeats any record, between others.
func FuzzRoundTrip(f *testing.F) {
	for _, m := range oddMessages() {
		f.Add(m.AppendTo(nil), m.frameMs, uint8(9))
	}
	f.Fuzz(func(t *testing.T, encoded []byte, frameMs uint64, count uint8) {
		records := (&record.Section{Type: record.SectionRecords, Body: encoded}).Records()
		r, ok := records.Next()
		if !ok {
			return
		}
		messages := oddMessages()[:5]
		for i := range uint64(count) {
			messages = append(messages, message{0, 105 + i, frameMs * (i / 7), r})
		}
		_, err := holds(t, encode(t, Limits{}, messages), messages)
		testkit.Must(t, err)
	})
}
