package client

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"path"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"weak"

	"ayder/internal/binarypage"
	"ayder/internal/snappy"
)

// binaryPage has count messages with the key k, the value v and an extra.
func binaryPage(count int, extra, rest string) []byte {
	le, data := binary.LittleEndian, strings.Repeat("kv"+extra, count)
	b := append(le.AppendUint32(le.AppendUint32(nil, uint32(count)), uint32(len(data))), data...)
	for offset := range count {
		b = le.AppendUint64(le.AppendUint64(b, uint64(offset)), 1)
		for _, n := range []int{1, 1, len(extra), 1} {
			b = le.AppendUint32(b, uint32(n))
		}
	}
	return append(b, rest...)
}

func FuzzBinaryPage(f *testing.F) {
	whole := binaryPage(2, `{"headers":{"a":"b"}}`, `{"partitions":[{"count":2}]}`)
	for n := range len(whole) + 1 {
		f.Add(whole[:n])
	}
	const record = "\x18\x00\x00\x00\x02k\x02v\x02\x02a\x02b"
	var b binarypage.Batch
	b.Add(&binarypage.Message{Flags: binarypage.BinaryExtra, Extra: appendHeaders(nil, map[string]string{"a": "b"})})
	b.Add(&binarypage.Message{
		Flags: binarypage.IsStored, Value: snappy.Encode(nil, []byte(record+record)),
		Extra: []byte{0: 2, 4: byte(2 * len(record)), 8: snappyCodec, 11: 0},
	})
	for _, counts := range []string{`{"count":3}`, `{"count":1},{"count":2}`, `{"count":2},{"count":1}`} {
		f.Add([]byte(string(b.Bytes()) + `{"partitions":[` + counts + "]}"))
	}
	f.Add(binaryPage(2, "", `{"partitions":[{"count":3}]}`))
	f.Add(binaryPage(1, "{", `{"partitions":[{"count":1}],"messages":[{}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var p page
		if p.decodeBinary(body) != nil || !p.findBinaryRuns() {
			return
		}
		for _, run := range p.runs {
			for range run.count {
				var r Record
				_ = p.take(&r)
				if cap(r.Key) != len(r.Key) || cap(r.Value) != len(r.Value) {
					t.Error("appending to a record would overwrite the next")
				}
			}
		}
		if p.left() != 0 {
			t.Errorf("%d messages are left", p.left())
		}
	})
}

func TestARecordDoesNotKeepItsPage(t *testing.T) {
	body := binaryPage(2, `{"headers":{"a":"b"}}`, "{}")
	var p page
	var r Record
	if err := errors.Join(p.decodeBinary(body), p.take(&r)); err != nil {
		t.Fatal(err)
	}
	pageMemory := weak.Make(&body[0])
	runtime.GC()
	if pageMemory.Value() != nil {
		t.Error("the page is still in memory")
	}
	if string(r.Key) != "k" || string(r.Value) != "v" || r.Headers["a"] != "b" {
		t.Errorf("%+v", r)
	}
}

func TestAnEmptyKeyOrValueDiffersFromNone(t *testing.T) {
	for _, key := range [][]byte{nil, {}, []byte("k")} {
		for _, value := range [][]byte{nil, {}, []byte("v")} {
			if k, v := cloneBoth(key, value); !reflect.DeepEqual([][]byte{k, v}, [][]byte{key, value}) {
				t.Errorf("%#v and %#v become %#v and %#v", key, value, k, v)
			}
		}
	}
}

func TestARecordCostsOneAllocation(t *testing.T) {
	const count = 10_000
	body := string(binaryPage(count, "", fmt.Sprintf(`{"partitions":[{"count":%d,"next_offset":%[1]d}]}`, count)))
	c, _ := New("a", Options{Transport: network(func(r *http.Request) (*http.Response, error) {
		if path.Base(r.URL.Path) == "poll" {
			return respond(200, body, "Content-Type", binarypage.Type)
		}
		return respond(200, "{}")
	})})
	allocations := testing.AllocsPerRun(3, func() {
		for r, err := range c.Consume(t.Context(), Group{}) {
			if err != nil || string(r.Key) != "k" || string(r.Value) != "v" {
				t.Fatal(r.String(), err)
			}
			if r.Offset == count-1 {
				break
			}
		}
	})
	if allocations > count+count/10 {
		t.Errorf("%v allocations for %d records", allocations, count)
	}
}

func TestAReadAsksForLongPagesOnlyAfterABinaryOne(t *testing.T) {
	for _, tt := range []struct {
		contentType, body string
		want              int
	}{
		{"application/json", `{"messages":[{}` + strings.Repeat(",{}", pageMessages-1) + `]}`, pageMessages},
		{binarypage.Type, string(binaryPage(pageMessages, "", "{}")), binaryPageMessages},
	} {
		var limits []int
		simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
			limit, _ := strconv.Atoi(r.URL.Query().Get("limit"))
			limits = append(limits, limit)
			return respond(200, tt.body, "Content-Type", tt.contentType)
		}, func(t *testing.T, c *Client) {
			records := 0
			for _, err := range c.Read(t.Context(), "t", Position{}) {
				records++
				if err != nil || records == 3*tt.want {
					break
				}
			}
		})
		if limits[0] != pageMessages || slices.Max(limits) != tt.want {
			t.Errorf("%s: limits %v, want up to %d", tt.contentType, limits, tt.want)
		}
	}
}
