package api

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"

	"ayder/api/wire"
	"ayder/test/testkit"
)

func expanding(t testing.TB, codec string, r io.Reader) io.Reader {
	t.Helper()
	switch codec {
	case "gzip":
		z, err := gzip.NewReader(r)
		testkit.Must(t, err)
		z.Multistream(false) // like curl
		return z
	case "zstd":
		z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1))
		testkit.Must(t, err)
		return z
	}
	return r
}

func expanded(t testing.TB, codec string, body []byte) []byte {
	t.Helper()
	text, err := io.ReadAll(expanding(t, codec, bytes.NewReader(body)))
	if codec == "snappy" {
		text, err = snappy.DecodeStrict(nil, body)
	}
	testkit.Must(t, err)
	return text
}

// wantCoded wants the same text with and without more and header, in that codec and in none.
func (f *fixture) wantCoded(codec, path, more string, header ...string) {
	f.t.Helper()
	usual := []string{"Accept-Encoding", "gzip, zstd"}
	_, want, plain := f.raw("GET", path, "", usual...)
	status, body, h := f.raw("GET", path+more, "", append(usual, header...)...)
	if status != 200 || plain.Get("Content-Encoding") != "" || h.Get("Content-Encoding") != codec {
		f.t.Fatalf("%s%s %q: %d %v, and otherwise %v", path, more, header, status, h, plain)
	}
	if !bytes.Equal(expanded(f.t, codec, body), want) || (codec != "" && len(body) > len(want)/4+64) {
		f.t.Errorf("%s%s %q: %d bytes do not stand for these %d", path, more, header, len(body), len(want))
	}
	if codec != "" && more == "" && h.Get("Vary") != "Ayder-Compress" {
		f.t.Errorf("%s %q: a cache would give this to any client: %v", path, header, h)
	}
	if tag := plain.Get("ETag"); codec != "" && tag != "" && h.Get("ETag") != "W/"+tag {
		f.t.Errorf("the tag of %s is %s", tag, h.Get("ETag"))
	}
}

func TestPagesAreCompressedOnRequest(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(1)
		f.put(0, "a", strings.Repeat("b", 8<<10), strings.Repeat("c", 150<<10))
		f.join("g", "a", "t")
		for _, path := range []string{"consume/t/g/0?", "consume/t/g?", "groups/g/poll?member=a&"} {
			path = "/broker/" + path + "limit="
			f.wantCoded("", path+"1", "&compress=gzip")
			f.wantCoded("", path+"2", "", "Ayder-Compress", "br")
			for _, limit := range []string{"2", "3"} { // made on the loop, and by a worker
				f.wantCoded("gzip", path+limit, "&compress=gzip")
				f.wantCoded("zstd", path+limit, "&compress=zstd", "Ayder-Compress", "gzip")
				f.wantCoded("snappy", path+limit, "", "Ayder-Compress", "br, Snappy,gzip")
			}
		}
		f.answersWith("GET "+f.streamedPoll("a")+"&compress=gzip", 400, "compress with", "Accept", wire.LinesType)
		f.awaitMemoryReleased()
		in := f.metric("ayder_response_compression_in_bytes_total")[""]
		if out := f.metric("ayder_response_compression_out_bytes_total")[""]; out == "0" || len(out) >= len(in) {
			t.Errorf("%s bytes have become %s", in, out)
		}
	})
}

func TestEachPageOfAStreamIsCompressedIfItPays(t *testing.T) {
	eachReader(t, func(t *testing.T, f *fixture, path string) {
		s := f.openPages(path + "&compress=gzip&max_bytes=200000")
		s.want("a")
		for _, next := range [][2]string{
			{strings.Repeat("b", 5000), "gzip"},
			{"c", ""},
			{noise(5000), ""},
			{noise(100_000), ""},
			{strings.Repeat("d", 100_000), "gzip"},
		} {
			f.put(0, next[0])
			s.want(next[0])
			if s.last.codec != next[1] {
				t.Errorf("%.9q came as %q", next[0], s.last.codec)
			}
		}
		s.wantEnd() // The credit counts plain bytes.
	})
}

func TestCompressedExports(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		leader := newLeader(t, backend, 1)
		const export = "/broker/consume/t/g?until=end&consistency=leader"
		for _, codec := range []string{"gzip", "zstd"} {
			leader.wantCoded(codec, export, "&compress="+codec)
		}
		leader.put(0, "a", strings.Repeat("b", 600<<10), strings.Repeat("c", 50<<10), "d")
		for _, f := range []*clusterFixture{leader, newForwarder(t, backend, leader.addr)} {
			f.wantCoded("gzip", export, "&compress=gzip")
			f.wantCoded("zstd", strings.Replace(export, "?", "/0?", 1), "&compress=zstd")
			f.wantCoded("gzip", "/broker/consume?pattern=t*&until=end", "&compress=gzip")
			f.wantCoded("", export, "", "Ayder-Compress", "gzip")
			f.wantCoded("zstd", "/broker/consume/t/g?consistency=leader", "&compress=zstd")
			f.wantCoded("snappy", "/broker/consume/t/g?consistency=leader", "", "Ayder-Compress", "snappy")
			f.awaitMemoryReleased()
		}
	})
}

func TestACompressedStreamIsLive(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	for _, codec := range []string{"gzip", "zstd"} {
		request := withHeader(get("/broker/consume/t/g/0?offset=latest&compress="+codec), "Accept: "+wire.EventsType)
		lines := bufio.NewScanner(expanding(t, codec, f.askForPages(request).begins(wire.EventsType).response.Body))
		for i := range 3 {
			value := fmt.Sprint(codec, i)
			for f.put(0, value); !strings.Contains(lines.Text(), value); {
				if !lines.Scan() {
					t.Fatalf("%s has not come: %v", value, lines.Err())
				}
			}
		}
	}
}

func TestCompressionWaitsForAWorkerWithinTheBudget(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	f.put(0, strings.Repeat("a", 40<<10), strings.Repeat("b", 40<<10))
	const path = "/broker/consume/t/g/0?compress=gzip"
	free := f.occupyRenderer()
	page, leaves := f.askForPages(get(path+"&limit=1")), f.askForPages(get(path+"&until=end")).begins(wire.LinesType)
	cut := f.askForPages(get(path + "&until=end")).begins(wire.LinesType)
	waitFor(t, "three claims", func() bool { return f.broker.ResponseMemory().Stats().Used >= 3*40<<10 })
	_ = leaves.conn.Close()
	f.awaitStreaming(1)
	f.expect(200, "DELETE", "/broker/topics/t", "")
	free()
	page.begins(wire.JSONType)
	text, err := io.ReadAll(expanding(t, "gzip", cut.response.Body))
	if err != io.ErrUnexpectedEOF || !bytes.Contains(text, []byte("unknown_topic")) {
		t.Errorf("an export that cannot be completed ends with %v after %d bytes", err, len(text))
	}
	f.awaitMemoryReleased()
}

func TestHeartbeatMovesTheIDOfACompressedStream(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	f.put(0, "a", "b")
	request := withHeader(get("/broker/consume/t/g/0?key=k&compress=gzip"), "Accept: "+wire.EventsType)
	body := f.askForPages(request).begins(wire.EventsType).response.Body
	waitFor(t, "an idle stream", func() (idle bool) {
		f.eachStream(func(s *eventStream) {
			if idle = s.ready(); idle {
				s.heartbeat(s.conn.loop)
				s.end()
			}
		})
		return idle
	})
	if text, err := io.ReadAll(expanding(t, "gzip", body)); !strings.Contains(withoutHistories(text), "id:1-0-2\n") {
		t.Errorf("%q %v", text, err)
	}
}
