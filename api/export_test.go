package api

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/aof"
	"ayder/api/wire"
	"ayder/test/testkit"
)

var exportPaths = []string{
	"/broker/consume/t/g?until=end", "/broker/consume/t/g/1?until=end", "/broker/consume?pattern=t&until=end",
}

func (f *fixture) putLarge(partition, count int) {
	f.t.Helper()
	for range count {
		f.put(partition, strings.Repeat("x", 40<<10))
	}
}

func (f *fixture) floorOf(topic string, partition uint32) uint64 {
	return f.broker.Engine().Topic([]byte(topic)).Partition(partition).Floor()
}

// askLikeNginx sends a request as nginx does by default.
func (f *fixture) askLikeNginx(request string) *http.Response {
	f.t.Helper()
	c, r := f.dial()
	fmt.Fprint(c, strings.Replace(request, "HTTP/1.1\r\n", "HTTP/1.0\r\nConnection: close\r\n", 1))
	response, err := http.ReadResponse(r, nil)
	testkit.Must(f.t, err)
	return response
}

func TestAnExportOverHTTP10HasChunksOrIsRefused(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend)
		f.create(2)
		f.putLarge(1, 6)
		for _, path := range exportPaths {
			text, err := io.ReadAll(f.askLikeNginx(get(path)).Body)
			if n := bytes.Count(text, []byte("\n")); n != 6 || err != nil {
				t.Errorf("%s has %d lines: %v", path, n, err)
			}
			c, r := f.dial()
			fmt.Fprint(c, strings.Replace(get(path), "HTTP/1.1", "HTTP/1.0", 1))
			if status, body := answer(t, r, "GET"); status != 400 || !strings.Contains(body, "proxy_http_version") {
				t.Errorf("%s without chunks: %d %.200s", path, status, body)
			}
		}
	})
}

// Also the last of a pattern's partitions, of which nothing has been sent by then.
func TestAPurgeBreaksAnExportOff(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(2)
	f.putLarge(0, 6)
	f.putLarge(1, 6)
	free := f.occupyRenderer() // so that they stop after a chunk
	var exports []*http.Response
	for _, path := range exportPaths {
		exports = append(exports, f.askLikeNginx(get(path+"&compress=zstd")))
	}
	f.expect(200, "POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":6}`)
	free()
	for i, export := range exports {
		body, cut := io.ReadAll(export.Body)
		text, err := io.ReadAll(expanding(t, "zstd", bytes.NewReader(body)))
		if cut == nil || err == nil || !bytes.Contains(text, []byte("offset_gone")) {
			t.Errorf("%s: HTTP says %v, and zstd %v", exportPaths[i], cut, err)
		}
	}
}

func TestRetentionWaitsForAnExport(t *testing.T) {
	for i, path := range exportPaths {
		f := newFixture(t, "auto", func(o *settings) { o.RetentionNs = int64(5 * time.Millisecond) })
		f.create(2)
		f.putLarge(0, 6)
		f.putLarge(1, 6)
		_, want, _ := f.raw("GET", path, "")
		free := f.occupyRenderer()
		export := f.askForPages(get(path + "&compress=gzip")).begins(wire.LinesType)
		f.putLarge(1, 20)
		f.createTopic("later", 1) // Retention comes to it after t.
		f.produceTo("later", 0, "1")
		f.expect(200, "POST", "/broker/retention", `{"topic":"t","max_bytes":262144}`)
		f.expect(200, "POST", "/broker/retention", `{"topic":"later","ttl_ms":1}`)
		waitFor(t, "retention has run", func() bool { return f.floorOf("later", 0) > 0 })
		free()
		if text, err := io.ReadAll(expanding(t, "gzip", export.response.Body)); err != nil || !bytes.Equal(text, want) {
			t.Errorf("export %d has %d of %d bytes: %v", i, len(text), len(want), err)
		}
		waitFor(t, "retention goes on", func() bool { return f.floorOf("t", 1) > 6 })
	}
}

// Producers are refused by then, so the topic would never reach the size at which the export is given up.
func TestRetentionDoesNotWaitForAnExportOnAFullDisk(t *testing.T) {
	var shortage atomic.Uint32
	f := newFixture(t, "auto", func(o *settings) {
		o.RetentionNs = int64(5 * time.Millisecond)
		o.Shortage = func() aof.Shortage { return aof.Shortage(shortage.Load()) }
	})
	waiting := func() string { return f.metric("ayder_retention_waiting_partitions")[""] }
	f.create(2)
	f.putLarge(1, 20)
	free := f.occupyRenderer()
	defer free()
	f.askForPages(get(exportPaths[0] + "&compress=gzip")).begins(wire.LinesType)
	f.expect(200, "POST", "/broker/retention", `{"topic":"t","max_bytes":262144}`)
	waitFor(t, "retention waits", func() bool { return waiting() == "1" })
	shortage.Store(uint32(aof.NoData))
	waitFor(t, "retention goes on", func() bool { return f.floorOf("t", 1) > 10 && waiting() == "0" })
	free()
	f.awaitMemoryReleased() // A page that is still with the renderer at the stop would look like a leak.
}

func TestAFollowerForwardsTheExportOfATopicThatRetentionTrims(t *testing.T) {
	f := newForwarder(t, "auto", scriptedLeader(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "from the leader")
	}), func(o *settings) { o.RetentionNs = int64(5 * time.Millisecond) })
	leader := f.cluster.Status().LeaderHTTP
	want := func(forwarded bool) {
		t.Helper()
		f.depose("other")
		f.believeIn(leader)
		for _, path := range exportPaths[:2] {
			status, text, _ := f.raw("GET", path, "")
			if status != 200 || bytes.Contains(text, []byte("leader")) != forwarded {
				t.Errorf("%s: %d %.200s", path, status, text)
			}
		}
	}
	f.lead()
	f.create(2)
	f.put(1, "a")
	want(false)
	f.lead()
	f.expect(200, "POST", "/broker/retention", `{"topic":"t","ttl_ms":1}`)
	waitFor(t, "retention has run", func() bool { return f.floorOf("t", 1) > 0 })
	want(true)
}

func TestAQueryWithoutItsResultBreaksOff(t *testing.T) {
	f := slowFixture(t, "auto")
	response := f.askLikeNginx(withHeader(post("/broker/query", countOfT), "Accept: "+wire.LinesType))
	f.eachStream(func(s *eventStream) { s.end() }) // as a stop does
	if text, err := io.ReadAll(response.Body); err != io.ErrUnexpectedEOF {
		t.Errorf("%v after %s", err, text)
	}
}
