package client

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/internal/binarypage"
	"ayder/test/testkit"
)

// rowServer offers compressed rows. It notes each request's form, and the size of each before compression.
type rowServer struct {
	partitions int
	refuse     func(form string, bytes int) (status int, code string)

	mu    sync.Mutex
	forms []string
	sizes []int
}

func (s *rowServer) serve(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPost {
		return respond(200, "{}")
	}
	body, _ := io.ReadAll(r.Body)
	rows, _, _ := binarypage.Split(body)
	form, size := "lines", 0
	if r.URL.Query().Has("format") {
		form = "batch"
	}
	if r.Header.Get("Content-Encoding") != "" {
		whole, _ := binary.Uvarint(body)
		size = int(whole)
	}
	for _, row := range rows.Stored {
		e, _ := row.StoredExtra()
		form, size = fmt.Sprint(rows.Len(), "rows"), size+int(e.Size)
	}
	s.mu.Lock()
	s.forms, s.sizes = append(s.forms, form), append(s.sizes, size)
	s.mu.Unlock()
	time.Sleep(time.Millisecond)
	if s.refuse != nil {
		if status, code := s.refuse(form, size); status != 0 {
			return respond(status, `{"error":"`+code+`"}`)
		}
	}
	resp, _ := respond(200, `{"durable":true}`, "Accept-Post", binarypage.BatchType)
	if s.partitions > 0 {
		resp.Header.Set(binarypage.StoredOffer, fmt.Sprintf(binarypage.OfferFormat, s.partitions, 8<<20))
	}
	return resp, nil
}

func withKeys(messages []Message) []Message {
	for i := range messages {
		messages[i].Key = fmt.Append(nil, i)
	}
	return messages
}

func TestWhenABatchHasCompressedRows(t *testing.T) {
	noise := zeros(100, 0)
	for i := range noise {
		noise[i].Value = make([]byte, 600)
		rand.Read(noise[i].Value)
	}
	large, s := withKeys(zeros(100, 500)), rowServer{partitions: 4}
	simulate(t, "a", Options{}, s.serve, func(t *testing.T, c *Client) {
		produce := func(want string, messages []Message, options ...ProduceOption) {
			t.Helper()
			s.forms = nil
			_, err := c.ProduceBatch(t.Context(), "t", messages, options...)
			if got := strings.Join(s.forms, " "); err != nil || got != want {
				t.Errorf("%s, want %s: %v", got, want, err)
			}
		}
		produce("lines", large)
		produce("batch", large)
		produce("4rows", large)
		produce("1rows", large, ToPartition(1))
		produce("1rows", zeros(100, 64))
		produce("batch", large[:12])
		produce("batch", noise)
		produce("batch", slices.Concat(large, []Message{{Delay: time.Second}}))
		produce("batch", slices.Concat(large, []Message{{Time: time.Now()}}))

		s.partitions = 0 // The topic is compacted now.
		produce("4rows", large)
		produce("batch", large)
		s.partitions = 5
		produce("batch", large)

		s.refuse = func(form string, _ int) (int, string) { // The new leader has made no offer.
			return 400 * strings.Count(form, "rows"), "bad_ndjson"
		}
		produce("5rows batch", large)
		produce("batch", large)
		s.refuse = nil
		time.Sleep(upgradeEvery)
		produce("batch", large)
		produce("5rows", large)
	})
}

func TestBatchesGrowForManyPartitions(t *testing.T) {
	testkit.Slow(t)
	const usual = batchBytesDefault * 4 / 5 // The limit is for lines, in base64.
	for name, tt := range map[string]struct {
		partitions, limit int
		options           ProducerOptions
		grows             bool
	}{
		"many partitions":  {partitions: 100, grows: true},
		"few partitions":   {partitions: 16},
		"a size was given": {partitions: 100, options: ProducerOptions{BatchBytes: batchBytesDefault}},
		"little memory":    {partitions: 100, options: ProducerOptions{InFlight: 2}},
		"a refusal":        {partitions: 100, limit: usual},
	} {
		s := rowServer{partitions: tt.partitions, refuse: func(_ string, bytes int) (int, string) {
			if tt.limit > 0 && bytes > tt.limit {
				return 413, "body_too_large"
			}
			return 0, ""
		}}
		simulate(t, "a", Options{}, s.serve, func(t *testing.T, c *Client) {
			p := c.NewProducer(t.Context(), "t", tt.options)
			for _, m := range withKeys(zeros(20_000, 1000)) {
				mustSucceed(t, p.Send(t.Context(), m))
			}
			mustSucceed(t, p.Flush(t.Context()))
			s.sizes = nil
			for _, m := range withKeys(zeros(5000, 1000)) {
				mustSucceed(t, p.Send(t.Context(), m))
			}
			mustSucceed(t, p.Close(t.Context()))
		})
		if largest := slices.Max(s.sizes); (largest > usual) != tt.grows || largest > 6*usual || largest == 0 {
			t.Errorf("%s: the largest batch has %d bytes", name, largest)
		}
	}
}

func TestAnAckIsReadAsByTheLibrary(t *testing.T) {
	for _, numbers := range []string{
		"[]", "[0]", "[1,23,456]", "[ 1, 2 ]", "[18446744073709551615]", "[18446744073709551616]",
		"[-1]", "[1.5]", "[[1]]", "[1", "null", "7",
	} {
		text := `{"warning":",\"offsets\":[5]","offsets":` + numbers + `,"partitions":[3,4],"count":2}`
		var got, want ack
		gotErr, wantErr := got.decode([]byte(text)), json.Unmarshal([]byte(text), &want)
		if (gotErr == nil) != (wantErr == nil) || (gotErr == nil && !reflect.DeepEqual(got, want)) {
			t.Errorf("%s: %v, %v", text, got, gotErr)
		}
	}
}
