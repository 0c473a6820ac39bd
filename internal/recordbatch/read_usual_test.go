package recordbatch

import (
	"bytes"
	"math"
	"reflect"
	"testing"

	"ayder/internal/record"
)

func FuzzUsualRecordsAreReadAsAnyOther(f *testing.F) {
	var w Writer
	for i, m := range []record.Record{
		{TimeMs: 5000, Value: []byte("v")},
		{TimeMs: 4000, HasKey: true, Value: make([]byte, 70)},
		{TimeMs: 5001, HasKey: true, Key: []byte("key")},
		{TimeMs: 90_000, Null: true},
		{TimeMs: 5000, Value: []byte("v"), Headers: record.AppendHeader(nil, []byte("h"), nil)},
	} {
		w.Add(uint64(i), &m, math.MaxInt)
	}
	records := w.Out[headerBytes:]
	if r := (Reader{rest: records}); !r.nextUsual() {
		f.Fatal("the first record is not usual")
	}
	for i := range records {
		f.Add(records[:i], int64(i*50))
		for _, c := range []byte{0, 1, 3, 0x80, 0xff, records[i] + 2} {
			f.Add(bytes.Join([][]byte{records[:i], records[i+1:]}, []byte{c}), int64(5000))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte, baseMs int64) {
		got, want := Reader{rest: b, baseMs: baseMs}, Reader{rest: b, baseMs: baseMs}
		for !want.failed && !want.badHeaders {
			got.Next()
			want.nextAny()
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("%+v, want %+v", got, want)
			}
		}
	})
}
