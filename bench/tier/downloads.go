package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit/proc"
)

const (
	historyTopic = "history"
	textBytes    = 1000 // of a message
	eventBytes   = 590  // likewise, about
)

// The figures of -partitions.
const (
	downloaded    = "downloaded / files"
	lineShare     = "files / what the line carries in that time"
	replaySeconds = "seconds"
	storeRequests = "requests"
	refusals      = "refusals"
	peakMemory    = "peak memory, MiB"
)

var shownWithPartitions = []string{downloaded, lineShare, replaySeconds, storeRequests, refusals, peakMemory}

// downloads is a server with one evicted topic.
type downloads struct {
	*config
	server   *server
	bucket   *bucket
	messages int
	refused  int // requests of the present replay that got 503
}

// wholeReplays return how many messages they have read.
var wholeReplays = []struct {
	name string
	read func(*downloads) (int, error)
}{{"export", (*downloads).export}, {"group", (*downloads).group}, {"SQL", (*downloads).query}}

func (c *config) compareDownloads() (err error) {
	d := &downloads{
		config: c, server: &server{variant: variant{"the server", true}}, bucket: &bucket{objects: map[string][]byte{}},
	}
	s3 := httptest.NewServer(d.bucket)
	defer s3.Close()
	defer func() { err = errors.Join(err, d.server.close()) }()
	if err := c.start(d.server, &store{url: "s3://" + proc.S3Bucket, env: proc.S3Env(s3.URL)}); err != nil {
		return err
	}
	if err := d.fill(); err != nil {
		return d.server.failure(err)
	}
	d.bucket.latency.Store(int64(c.latency))
	d.bucket.line.limit(c.lineMbit)
	files, size := d.bucket.files()
	shown := shownWithPartitions
	if c.queries {
		shown = shownWithQueries
	}
	fmt.Fprintf(c.out, "| %d partitions, %d files, %.1f MB | %s |\n|%s\n", c.partitions, files, float64(size)/1e6,
		strings.Join(shown, " | "), strings.Repeat("---|", 1+len(shown)))
	if c.queries {
		if err := d.measureQueries(); err != nil {
			return d.server.failure(err)
		}
		return nil
	}
	for _, replay := range wholeReplays {
		if err := d.measure(replay.name, replay.read); err != nil {
			return d.server.failure(fmt.Errorf("%s: %w", replay.name, err))
		}
	}
	return nil
}

// textLines are random text.
func textLines() func(body []byte, timeMs int) []byte {
	random, noise := rand.NewChaCha8([32]byte{}), make([]byte, textBytes*3/4)
	return func(body []byte, timeMs int) []byte {
		_, _ = random.Read(noise)
		return fmt.Appendf(body, `{"ts_ms":%d,"value":{"n":1,"text":"%s"}}`+"\n",
			timeMs, base64.StdEncoding.EncodeToString(noise))
	}
}

// fill gives all partitions the same times, so that an export needs them side by side.
func (d *downloads) fill() error {
	const path = "/broker/topics/" + historyTopic
	s := d.server
	appendLine, valueBytes := textLines(), textBytes
	if d.queries {
		appendLine, valueBytes = eventLines(), eventBytes
	}
	_, err := s.ask("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":%d}`, historyTopic, d.partitions))
	each := max(int(d.historyMB*1e6)/valueBytes/d.files/d.partitions, 1)
	startMs := int(historyStart.UnixMilli())
	for file := 0; file < d.files && err == nil; file++ {
		for n := 0; n < d.partitions*each && err == nil; {
			var body []byte
			partition := n / each
			for end := min(n+batchMax, (partition+1)*each); n < end; n++ {
				body = appendLine(body, startMs+file*each+n%each)
			}
			_, err = s.ask("POST", fmt.Sprint(path, "/produce-ndjson?envelope=1&partition=", partition), string(body))
		}
		d.messages += d.partitions * each
		if err == nil {
			_, err = s.ask("PUT", path+"/tier", `{"upload_ms":1,"local_bytes":1}`)
		}
		if err = errors.Join(err, s.awaitEviction(historyTopic)); err == nil {
			_, err = s.ask("PUT", path+"/tier", `{"upload_ms":0,"local_bytes":0}`)
		}
	}
	return err
}

// restart empties the server's cache.
func (d *downloads) restart() error {
	s := d.server
	if err := s.Stop(); err != nil {
		return err
	}
	restarted, err := proc.Start(s.Options)
	if err != nil {
		return err
	}
	s.Server, d.refused = restarted, 0
	return s.awaitRest()
}

func (d *downloads) measure(name string, read func(*downloads) (int, error)) error {
	if err := d.restart(); err != nil {
		return err
	}
	requests, sent := d.bucket.reads.Load(), d.bucket.sent.Load()
	began := time.Now()
	if n, err := read(d); err != nil || n != d.messages {
		return errors.Join(fmt.Errorf("%d of %d messages", n, d.messages), err)
	}
	seconds := time.Since(began).Seconds()
	_, peak, err := procfs.Memory(d.server.Pid())
	_, size := d.bucket.files()
	figures := map[string]float64{
		downloaded: float64(d.bucket.sent.Load()-sent) / float64(size), replaySeconds: seconds,
		storeRequests: float64(d.bucket.reads.Load() - requests), refusals: float64(d.refused),
		peakMemory: float64(peak >> 20),
	}
	if d.lineMbit > 0 {
		figures[lineShare] = float64(size) * 8e-6 / seconds / d.lineMbit
	}
	d.printRow(name, shownWithPartitions, figures)
	return err
}

func (d *downloads) printRow(name string, shown []string, figures map[string]float64) {
	fmt.Fprint(d.out, "| ", name)
	for _, figure := range shown {
		text := ""
		if value, measured := figures[figure]; measured {
			d.facts.Add(fact(figure, name), value)
			text = strings.TrimSuffix(fmt.Sprintf("%.2f", value), ".00")
		}
		fmt.Fprint(d.out, " | ", text)
	}
	fmt.Fprintln(d.out, " |")
}

// call has no time limit, and repeats a request that gets 503.
func (d *downloads) call(method, target, body string, read func(io.Reader) error) error {
	q, err := http.NewRequest(method, "http://"+d.server.Addr+target, strings.NewReader(body))
	if err != nil {
		return err
	}
	q.SetBasicAuth("", "dev")
	a, err := replayClient.Do(q)
	if err != nil {
		return err
	}
	defer a.Body.Close()
	if a.StatusCode == http.StatusOK {
		return read(a.Body)
	}
	const refusalsMax = 1000
	d.refused++
	if a.StatusCode != http.StatusServiceUnavailable || d.refused > refusalsMax {
		text, _ := io.ReadAll(a.Body)
		return fmt.Errorf("%s: %s", target, text)
	}
	time.Sleep(retryPause)
	return d.call(method, target, body, read)
}

func into(v any) func(io.Reader) error {
	return func(r io.Reader) error { return json.NewDecoder(r).Decode(v) }
}

type lineCounter int

func (n *lineCounter) Write(p []byte) (int, error) {
	*n += lineCounter(bytes.Count(p, []byte("\n")))
	return len(p), nil
}

func (d *downloads) export() (int, error) {
	var lines lineCounter
	err := d.call("GET", "/broker/consume/"+historyTopic+"/export?until=end", "", func(r io.Reader) error {
		_, err := io.Copy(&lines, r)
		return err
	})
	return int(lines), err
}

func (d *downloads) group() (messages int, err error) {
	const path = "/broker/groups/replay/"
	page := struct {
		Generation, Count int
		Page              string
	}{Page: "start"}
	member := fmt.Sprintf(`{"member":"m","topics":[%q],"session_ms":300000}`, historyTopic)
	for err = d.call("POST", path+"join", member, into(&page)); err == nil && messages < d.messages; {
		err = d.call("GET", fmt.Sprintf("%spoll?member=m&generation=%d&after=%s&wait_ms=1000&limit=1000",
			path, page.Generation, page.Page), "", into(&page))
		messages += page.Count
	}
	return messages, err
}

func (d *downloads) query() (int, error) {
	var answer struct{ Rows [1]struct{ N int } }
	err := d.call("POST", "/broker/sql?timeout_ms=600000", "SELECT sum(n) AS n FROM "+historyTopic, into(&answer))
	return answer.Rows[0].N, err
}
