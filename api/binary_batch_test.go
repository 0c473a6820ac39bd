package api

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"

	"ayder/internal/binarypage"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

const batchPath = envelopesPath + "&format=batch"

func binaryBatch(values ...string) string {
	var b binarypage.Batch
	for _, v := range values {
		b.Add(&binarypage.Message{Value: []byte(v), Flags: binarypage.NoTime})
	}
	return string(b.Bytes())
}

// compressedBatch has one compressed row.
func compressedBatch(values ...string) string {
	c, _ := recordbatch.Compress(recordbatch.Snappy, len(values), func(i int) *record.Record {
		return &record.Record{Value: []byte(values[i])}
	})
	e := binarypage.StoredExtra{Count: uint32(c.Count), Size: uint32(c.EncodedBytes), Codec: binarypage.SnappyCodec}
	var b binarypage.Batch
	b.Add(&binarypage.Message{Value: c.Data, Extra: e.AppendTo(nil), Flags: binarypage.IsStored | binarypage.NoTime})
	return string(b.Bytes())
}

func snappyBlock(text string) string { return string(snappy.Encode(nil, []byte(text))) }

func TestABinaryBatchIsStoredOnceInAnyForm(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(2)
		var want []string
		for _, size := range []int{1, inlineLinesBytes, inlineInflateBytes} {
			value := strings.Repeat("v", size)
			body := binaryBatch("a", value)
			for coding, sent := range map[string]string{
				"identity": body, "gzip": compress(t, body), "snappy": snappyBlock(body),
			} {
				want = append(want, "a", value)
				more := "&partition=1&idempotency_key=" + strings.Repeat("k", len(want))
				f.expect(200, "POST", batchPath+more, sent, "Content-Encoding", coding)
				_, text, header := f.raw("POST", envelopesPath+more, `{"value":"a"}`+"\n"+`{"value":"`+value+`"}`)
				if !strings.Contains(string(text), `"duplicate":true`) ||
					header.Get("Accept-Post") != binarypage.BatchType {
					t.Errorf("%s %v", text, header)
				}
			}
		}
		if got := f.values("t", 1); !slices.Equal(got, want) || f.metric("ayder_binary_batches_total")[""] != "9" {
			t.Errorf("%.9q, want %.9q from 9 batches", got, want)
		}
	})
}

func TestABadBinaryBatchStoresNothing(t *testing.T) {
	const limit = 128 << 10
	f := newFixture(t, "auto", func(o *settings) { o.HTTP.BodyMax = limit })
	good, largest := binaryBatch("a", "b"), strings.Repeat("v", limit)
	// Its first record claims a header.
	badRow := strings.Replace(compressedBatch("first", largest[:9000]), "first\x00", "first\x02", 1)
	for name, c := range map[string]struct {
		path, block string
		status      int
		code        string
	}{
		"no envelope":  {strings.Replace(batchPath, "=1", "=0", 1), snappyBlock(good), 400, "bad_parameter"},
		"as CSV":       {batchPath + "&columns=a", snappyBlock(good), 400, "bad_parameter"},
		"no format":    {envelopesPath, snappyBlock(good), 400, "bad_ndjson"},
		"empty":        {batchPath, snappyBlock(""), 400, "empty_ndjson"},
		"cut":          {batchPath, snappyBlock(good[:len(good)-1]), 400, "bad_ndjson"},
		"with a rest":  {batchPath, snappyBlock(good + "x"), 400, "bad_ndjson"},
		"a cut block":  {batchPath, snappyBlock(good)[:9], 400, "bad_gzip"},
		"a false size": {batchPath, "\xff\xff\xff\x7f\x00v", 400, "bad_gzip"},
		"two messages": {batchPath, snappyBlock(binaryBatch("a", largest)), 413, "body_too_large"},
		"one message":  {batchPath, snappyBlock(binaryBatch(largest + "v")), 413, "body_too_large"},
		"a large row":  {batchPath, snappyBlock(compressedBatch("a", largest)), 413, "body_too_large"},
		"a bad row":    {batchPath, snappyBlock(badRow), 400, "bad_ndjson"},
		"a bomb":       {batchPath, snappyBlock(strings.Repeat(largest, 9)), 413, "body_too_large"},
	} {
		f.refused("POST", c.path, c.block, "Content-Encoding", "snappy").want(t, name, c.status, c.code, "")
	}
	if f.broker.Engine().Topic([]byte("t")) != nil {
		t.Error("a refused batch has created its topic")
	}
	f.expect(200, "POST", batchPath, binaryBatch(largest))
}

// A library that changes to binary batches must not be throttled at a rate that passes as lines.
func TestABinaryBatchUsesNoMoreQuotaThanItsLines(t *testing.T) {
	const value, bytesPerSecond = "12345678", 10
	for _, count := range []int{100, inlineInflateBytes / binarypage.RowBytes} {
		body := binaryBatch(slices.Repeat([]string{value}, count)...)
		most := count * len(`{"value":"`+value+`"}`) / bytesPerSecond
		for coding, sent := range map[string]string{"identity": body, "gzip": compress(t, body)} {
			f, app := limited(t, "bytes=10/s")
			f.expect(200, "POST", batchPath, sent, append(app, "Content-Encoding", coding)...)
			_, _, header := f.raw("POST", batchPath, body, app...)
			if after, _ := strconv.Atoi(header.Get("Retry-After")); after < most/2 || after > most {
				t.Errorf("%d messages in %s: a wait of %d s, and %d s as lines", count, coding, after, most)
			}
		}
	}
}

func TestACompressedRowUsesTheQuotaOfItsMessages(t *testing.T) {
	values := slices.Repeat([]string{strings.Repeat("v", 100)}, 200)
	var waits []int
	for _, body := range []string{binaryBatch(values...), compressedBatch(values...)} {
		f, app := limited(t, "bytes=1/s")
		f.expect(200, "POST", batchPath, body, app...)
		_, _, header := f.raw("POST", batchPath, body, app...)
		after, _ := strconv.Atoi(header.Get("Retry-After"))
		waits = append(waits, after)
	}
	if waits[0] < 20_000 || waits[1] < waits[0]*49/50 || waits[1] > waits[0]*51/50 {
		t.Errorf("waits of %d s without compression and with it", waits)
	}
}
