package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit"
)

// A server rests when it takes less than restCPU in restSpan.
const (
	restSpan = 500 * time.Millisecond
	restCPU  = 10 * time.Millisecond
)

// variant is how a server has the clicks. Each has its own server, so the statements are the same for all.
type variant struct {
	name     string
	encoding *encoding
	flags    func(dir string) []string // dir is empty, and not the data directory; may be nil
	env      []string                  // further variables of the server
	settle   func(*server) error       // returns when the messages are where they belong; may be nil
}

// The first is compared with DuckDB.
var variants = []variant{
	{name: "JSON", encoding: inJSON},
	{name: "Avro", encoding: inAvro},
	{name: "Protobuf", encoding: inProtobuf},
	{name: "compressed", encoding: inJSON, flags: compressAtOnce, settle: (*server).awaitCompression},
	{name: "evicted", encoding: inJSON, flags: tierToDirectory, settle: (*server).evict},
}

// compressAtOnce makes segments small, because the last one stays as it is.
func compressAtOnce(string) []string {
	return []string{"--compress-after=1", "--segment-bytes=4MiB", "--body-bytes=1MiB", "--tail-bytes=1MiB"}
}

func tierToDirectory(dir string) []string { return []string{"--tier-to", dir} }

func (s *server) registerSchema() error {
	if s.encoding.schema == "" {
		return nil
	}
	body, err := json.Marshal(map[string]string{"schemaType": s.encoding.schemaType, "schema": s.encoding.schema})
	return errors.Join(err, s.client.Call("POST", "/registry/subjects/clicks-value/versions", body, nil))
}

func (s *server) awaitRest() error { return procfs.AwaitRest(s.Pid(), restCPU, restSpan) }

// awaitCompression returns when all but the last two segments of the batches are compressed.
func (s *server) awaitCompression() (err error) {
	if !testkit.Within(testkit.HangGuard, func() bool {
		var r testkit.Response
		r, err = s.client.Get("/metrics")
		return metric(r.Body, "ayder_log_compressed_original_bytes") >=
			metric(r.Body, "ayder_batch_compressed_bytes_total")-8<<20
	}) {
		return errors.Join(errors.New("the segments are not compressed"), err)
	}
	return err
}

// metric is 0 if the page lacks it.
func metric(page []byte, name string) (value float64) {
	if m := regexp.MustCompile(`(?m)^` + name + ` (.+)$`).FindSubmatch(page); m != nil {
		value, _ = strconv.ParseFloat(string(m[1]), 64)
	}
	return value
}

// evict returns when the disk has no clicks.
func (s *server) evict() error {
	type partition struct {
		Local uint64 `json:"local_offset"`
		Next  uint64 `json:"next_offset"`
	}
	for _, name := range []string{"clicks", "few_clicks"} {
		target := "/broker/topics/" + name + "/tier"
		err := s.client.Call("PUT", target, []byte(`{"upload_ms":1000,"local_bytes":1}`), nil)
		if err != nil {
			return err
		}
		if !testkit.Within(testkit.HangGuard, func() bool {
			var st struct{ Partitions []partition }
			err = s.client.Call("GET", target, nil, &st)
			return len(st.Partitions) > 0 &&
				!slices.ContainsFunc(st.Partitions, func(p partition) bool { return p.Local < p.Next })
		}) {
			return errors.Join(fmt.Errorf("%s is not evicted", name), err)
		}
	}
	return nil
}
