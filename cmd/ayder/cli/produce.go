package cli

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/spf13/pflag"

	ayder "ayder/client"
	"ayder/internal/fileformat"
	"ayder/internal/jsonscan"
)

var produceCommands = []command{
	{
		name: "produce", args: "TOPIC [FILE…]", count: [2]int{1, -1}, build: produce, notes: produceNotes,
		help: "Append each line, row or JSON value of the files, or of standard input, as a message",
	},
}

// lookAheadWait is how long a pipe's first rows are held back, to see whether they are a preamble.
const lookAheadWait = time.Second

// producer is one run of produce.
//
// Package fileformat turns rows and JSON values into lines. Plain lines usually go through the library's Producer: see
// stream. Otherwise the command makes its own requests, and input comes in four ways:
//
//	lines          each line a message; many go in one request (produce-ndjson with envelopes), all or none of them
//	--key-separator  the same with a key in front; a key decides the partition, so each message is one request
//	--envelope     each line a message in JSON, with key, headers and time; a batch is one request per partition
//	--whole        each file is one message
//
// Every request has an idempotency key from the library's sessions, so a retry never appends twice. (A rocket topic
// accepts no such key, so a request to it that may have taken effect is not retried.) With a user-supplied prefix, the
// key is that and the batch's number, and a whole run can be repeated; batches are then always filled, so that the same
// lines land in the same batch. With --resume, writer positions take the place of those keys: see resumer.
type producer struct {
	s         *session
	progress  *progress
	topic     string
	query     url.Values
	header    map[string]string
	json      bool // lines are JSON, and go to the server as they are
	envelope  bool
	input     fileformat.Options
	resume    bool // prefix is the name of a writer
	streams   bool // see mayStream
	separator string
	keyField  string
	batch     int
	prefix    string
	full      bool        // batches wait until they are full
	rocket    atomic.Bool // the topic takes no idempotency keys; several workers find out
	print     sync.Mutex  // one answer at a time
	warned    sync.Once

	partitions uint64    // of the topic; 0: the server has not said
	counted    time.Time // when it was asked
	spreader   spreader

	hasRequestLimit func() bool // askForRequestLimit, once
}

func produce(f *pflag.FlagSet) func(*session, []string) error {
	var p producer
	partition := f.Uint32("partition", 0, "append to this partition")
	key := f.String("key", "", "the key of every message")
	headers := f.StringArray("header", nil, "NAME=VALUE, a header of every message; may be repeated")
	concern := f.String("concern", "", "async, sync-majority or sync-all")
	f.Duration("delay", 0, "delay delivery to queue groups by this long")
	whole := f.Bool("whole", false, "each file, or all of standard input, is one message")
	null := f.Bool("null", false, "read no input, and append a tombstone, which deletes --key from a compacted topic")
	f.String("format", "", fileformat.Names+" (default: raw, lines of any bytes)")
	f.StringVar(&p.input.TextColumns, "text-columns", "", "CSV columns that hold no numbers, like zip,phone; * is all")
	f.StringVar(&p.input.Columns, "columns", "", "the names of the columns of CSV without a header, like day,amount")
	f.Int("skip-lines", 0, "skip so many lines at the start of each CSV file, empty ones included")
	f.StringVar(&p.input.Encoding, "encoding", "", fileformat.Encodings+" (default: UTF-8 or UTF-16)")
	f.String("dates", "", fileformat.DateOrders+": rewrite a CSV file's dates, such as 15/03/2026, for queries")
	f.StringVar(&p.keyField, "key-field", "", "the CSV column or JSON member that is each message's key")
	f.Bool("json", false, "every line must be JSON; the same as --format ndjson")
	f.BoolVar(&p.envelope, "envelope", false,
		"every line is a JSON message with key, headers and time, as printed by consume -o json and kcat -J")
	f.Bool("text", false, "treat the input as text: convert UTF-16, "+
		"drop byte order marks and carriage returns; the same as --format lines")
	f.StringVar(&p.separator, "key-separator", "", `separator between a line's key and value; \t is a tab, \x1f a byte`)
	f.IntVar(&p.batch, "batch", batchLines, "maximum lines per request, with one request at a time")
	f.StringVar(&p.prefix, "idempotency-prefix", "", "rerunning with the same prefix, "+
		"input and settings appends no duplicates while the server remembers the keys (an hour)")
	resume := f.String("resume", "", "a name under which the topic remembers how much of this input it has; "+
		"rerunning appends only the rest")
	finished := f.Bool("finished", false, "with --resume: the input will not grow, so its last line needs no line end")
	return func(s *session, args []string) error {
		p.s = s
		p.progress = s.progress("appended", true)
		p.topic = args[0]
		p.query = queueQuery(f, "delay")
		if f.Changed("partition") {
			p.query.Set("partition", strconv.FormatUint(uint64(*partition), 10))
		}
		if f.Changed("key") {
			p.query.Set("key", *key)
		}
		if *concern != "" {
			p.query.Set("concern", *concern)
		}
		if err := p.chooseFormat(f); err != nil {
			return err
		}
		if f.Changed("key-field") && p.keyField == "" {
			return usagef("--key-field needs the name of a column or member")
		}
		if *whole && (p.envelope || p.keyField != "" || p.input.Format == fileformat.Lines || f.Changed("format")) {
			return usagef("--whole cannot be combined with --envelope, --key-field, --text or --format")
		}
		if p.resume = f.Changed("resume"); p.resume {
			if *resume == "" || *whole || *null || p.prefix != "" {
				return usagef("--resume needs a name, and excludes --whole, --null or --idempotency-prefix")
			}
			p.prefix, p.input.Growing = *resume, !*finished
		}
		if *null && (!f.Changed("key") || len(args) > 1 || *whole || p.json || p.envelope) {
			return usagef("--null needs --key, and takes no input")
		}
		if err := p.prepare(*headers); err != nil {
			return err
		}
		s.client.failFast.Store(false) // input from a pipe cannot be read again
		p.progress.expect(args[1:])
		defer p.progress.end()
		if *null {
			return p.one(nil, "1", url.Values{"null": {"1"}})
		}
		if *whole {
			return p.whole(args[1:])
		}
		p.streams = p.mayStream(f)
		return p.lines(args[1:])
	}
}

// chooseFormat reads --format, and the flags that stand for a format.
func (p *producer) chooseFormat(f *pflag.FlagSet) error {
	value := func(flag string) string { return f.Lookup(flag).Value.String() }
	isJSON, isText := value("json") == "true", value("text") == "true"
	format, named := fileformat.Parse(value("format"))
	switch {
	case !named && f.Changed("format"):
		return usagef("--format %q is not %s", value("format"), fileformat.Names)
	case named && (isJSON || isText):
		return usagef("--format cannot be combined with --json or --text")
	case named:
	case isJSON || p.envelope:
		format = fileformat.NDJSON
	case isText:
		format = fileformat.Lines
	default:
		format = fileformat.Raw
	}
	p.input.Format = format
	p.input.BytesMax = lineBytesMax
	p.input.Flags = true
	if p.input.Dates, named = fileformat.ParseDateOrder(value("dates")); !named && f.Changed("dates") {
		return usagef("--dates %q is not %s", value("dates"), fileformat.DateOrders)
	}
	if lines, err := f.GetInt("skip-lines"); err == nil && f.Changed("skip-lines") {
		p.input.SkipLines = &lines
	}
	for _, flag := range []string{"columns", "encoding"} {
		if f.Changed(flag) && value(flag) == "" {
			return usagef("--%s needs a value", flag)
		}
	}
	p.json = format != fileformat.Lines && format != fileformat.Raw
	if err := p.input.Check(p.envelope); err != nil {
		return usagef("%v", err)
	}
	return nil
}

// unit is what the input is counted in.
func (p *producer) unit() string {
	switch p.input.Format {
	case fileformat.CSV:
		return "row"
	case fileformat.JSON:
		return "value"
	}
	return "line"
}

// prepare checks and completes the settings.
func (p *producer) prepare(headers []string) error {
	p.header = map[string]string{"Content-Type": "application/octet-stream"}
	for _, h := range headers {
		name, value, ok := strings.Cut(h, "=")
		if !ok || name == "" {
			return usagef("--header %q is not NAME=VALUE", h)
		}
		p.header["X-Ayder-H-"+name] = value
	}
	if p.batch < 1 {
		return usagef("--batch must be at least 1")
	}
	p.separator, p.input.Keyed = unescape(p.separator), p.separator != ""
	if len(p.separator) > 0 && (p.json || p.query.Has("key")) {
		return usagef("--key-separator cannot be combined with --json, --envelope or --key, or with JSON or CSV")
	}
	if p.keyField != "" {
		if !p.json || p.envelope || p.query.Has("key") {
			return usagef("--key-field needs --format csv, json or ndjson, and excludes --key and --envelope")
		}
		p.envelope = true
	}
	if p.full = p.prefix != ""; !p.full {
		p.prefix = rand.Text() // It only chooses the first partition.
	}
	return nil
}

// inputs calls use with every file, or with standard input where there is none.
func (p *producer) inputs(files []string, use func(name string, r io.Reader) error) error {
	if len(files) == 0 {
		return use("standard input", p.s.In)
	}
	for _, name := range files {
		if name == "-" {
			if err := use(name, p.s.In); err != nil {
				return err
			}
			continue
		}
		file, err := os.Open(name)
		if err != nil {
			return err
		}
		err = use(name, io.TeeReader(newInterruptible(p.s.ctx, file), p.progress))
		file.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// whole sends every input as one message.
func (p *producer) whole(files []string) error {
	n := 0
	return p.inputs(files, func(name string, r io.Reader) error {
		body, err := io.ReadAll(r)
		if err != nil {
			return fmt.Errorf("read %s: %w", name, err)
		}
		n++
		where, err := p.choosePartition(n)
		if err == nil {
			err = p.one(body, strconv.Itoa(n), where)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	})
}

// lines sends the inputs line by line.
func (p *producer) lines(files []string) error {
	if p.progress.size <= 0 { // it is no file, so it may pause
		p.input.Wait = lookAheadWait
	}
	source := newLineSource(p.input, p.progress.warn)
	defer source.stop()
	source.keyField = p.keyField
	go source.read(func(use func(string, io.Reader) error) error { return p.inputs(files, use) })
	if p.resume {
		return p.resumed(source)
	}
	if p.streams {
		return p.stream(source)
	}
	if p.separator != "" {
		return p.keyed(source)
	}
	for n, total := 1, 0; ; n++ {
		lines := source.batch(p.batch, p.full)
		if len(lines) == 0 {
			return p.stoppedAfter(total, source.err())
		}
		done, err := p.sendBatch(lines, n)
		if partly, ok := errors.AsType[partlyAppended](err); ok {
			return p.stoppedAfter(total, partly.explain(p.unit(), total, total+done))
		}
		total += done
		if err != nil {
			return p.stoppedAfter(total, fmt.Errorf("from %s %d of the input: %w", p.unit(), total+1, err))
		}
	}
}

// stoppedAfter adds to an error where the user has to go on.
func (p *producer) stoppedAfter(lines int, err error) error {
	if err == nil || lines == 0 {
		return err
	}
	return fmt.Errorf("%w; %ss 1 to %d were appended", err, p.unit(), lines)
}

// sendBatch appends the n-th batch, and returns how many lines are done.
func (p *producer) sendBatch(lines [][]byte, n int) (done int, err error) {
	if p.envelope && !p.query.Has("partition") {
		return p.sendEnvelopes(lines, n)
	}
	where, err := p.choosePartition(n)
	if err != nil {
		return 0, err
	}
	return p.sendPieces(lines, n, where)
}

// sendPieces is sendBatch for one partition. It splits what is too large for the server. A piece's idempotency key says
// where it begins, and the answer says how many messages are stored under that key. So it does not matter if an earlier
// run cut the batch elsewhere, or ended in the middle of it.
func (p *producer) sendPieces(lines [][]byte, n int, where url.Values) (done int, err error) {
	id := strconv.Itoa(n)
	stored := produced{}
	most := len(lines)
	for i, line := range lines {
		if p.blank(line) {
			continue
		}
		if stored.Count == 0 {
			if stored, err = p.sendPiece(lines[i:], &most, id, where); err != nil {
				return i, err
			}
		}
		p.count(stored, line)
		stored.Count--
		if stored.Count == 0 {
			id = fmt.Sprintf("%d+%d", n, i+1)
		}
	}
	return len(lines), nil
}

// blank reports that a line produces no message. It must match everything that the server skips, or sendPieces
// miscounts.
func (p *producer) blank(line []byte) bool {
	return p.json && len(bytes.TrimSpace(line)) == 0
}

func tooLarge(err error) bool { return refusal(err).Status == http.StatusRequestEntityTooLarge }

// sendPiece appends up to *most lines in one request, and halves that number while the request is too large. All sizes
// have the same idempotency key, because a larger one whose response was lost may have been stored.
func (p *producer) sendPiece(lines [][]byte, most *int, id string, where url.Values) (produced, error) {
	lines = lines[:min(*most, len(lines))]
	q := p.linesCall(p.linesBody(lines), where)
	q.base.Shrink = func(r *ayder.Request) bool {
		path, hasLines := strings.CutSuffix(r.Path, "-ndjson")
		if count := bytes.Count(r.Body, []byte("\n")); hasLines && count > 1 {
			*most = (count + 1) / 2
			r.Body = p.linesBody(lines[:*most])
			return true
		}
		if p.json || !hasLines {
			return false
		}
		// The line may fit without its envelope.
		r.Path, r.Body = path, lines[0]
		r.Query = maps.Clone(r.Query)
		r.Query.Del("envelope")
		r.Query.Del("route")
		return true
	}
	return p.request(q, id)
}

func (p *producer) linesBody(lines [][]byte) []byte {
	size := len(lines)
	for _, line := range lines {
		size += len(line)
	}
	body := make([]byte, 0, size)
	for _, line := range lines {
		body = p.appendLine(body, line)
	}
	return body
}

// appendLine adds a message to the body of a linesCall.
func (p *producer) appendLine(body, line []byte) []byte {
	if !p.json {
		body = appendEnvelope(body, line)
	} else if !p.blank(line) {
		body = append(body, line...)
	}
	return append(body, '\n')
}

func (p *producer) linesCall(body []byte, where url.Values) call {
	q := p.call("/produce-ndjson", body, where)
	if !p.json || p.envelope {
		q.query.Set("envelope", "1")
	}
	return q
}

func (p *producer) call(action string, body []byte, where url.Values) call {
	query := maps.Clone(p.query)
	maps.Copy(query, where)
	path := "/broker/topics/" + segment(p.topic) + action
	return call{method: http.MethodPost, path: path, query: query, body: body, header: p.header}
}

// produced is what the server has under an idempotency key.
type produced struct {
	Count     int
	Duplicate bool
	Warning   string
}

// count adds a message to the totals. Without the user's prefix, a duplicate is this run's own retry.
func (p *producer) count(stored produced, value []byte) {
	if stored.Duplicate && p.full {
		p.progress.repeat(1)
	} else {
		p.progress.add(1, len(value))
	}
}

// request returns what is stored under id.
func (p *producer) request(q call, id string) (stored produced, err error) {
	body, err := p.sendIdempotent(q, id)
	// The topic was recreated with fewer partitions. Any will do, except for envelopes, which were placed by key.
	if p.partitions > 0 && !p.envelope && refusal(err).Code == "unknown_partition" {
		p.counted = time.Time{}
		q.query.Del("partition")
		body, err = p.sendIdempotent(q, id)
	}
	if err != nil {
		return stored, err
	}
	return p.readAppended(body)
}

// readAppended reads the response to an append, and prints it if the user wants them.
func (p *producer) readAppended(body []byte) (stored produced, err error) {
	if err = decode(body, &stored); err == nil && p.s.json {
		p.print.Lock()
		defer p.print.Unlock()
		err = p.s.printJSON(body)
	}
	if p.envelope && stored.Warning != "" { // other warnings are about the format, which one batch does not show
		p.warned.Do(func() { p.progress.warn(stored.Warning) })
	}
	stored.Count = max(stored.Count, 1) // the response to a single message has none
	return stored, err
}

// sendIdempotent sends q with an idempotency key, or without one to an in-memory topic, which accepts none.
func (p *producer) sendIdempotent(q call, id string) ([]byte, error) {
	if p.full {
		q.query.Set("idempotency_key", p.prefix+"-"+id)
	}
	q.autoKey = !p.rocket.Load()
	answer, err := p.s.doUninterrupted(q)
	if p.full || !q.autoKey || refusal(err).Code != "needs_sealed" {
		return answer, err
	}
	p.rocket.Store(true)
	q.autoKey = false
	return p.s.doUninterrupted(q)
}

// appendEnvelope wraps any bytes as a line of produce-ndjson with envelope=1.
func appendEnvelope(b, value []byte) []byte {
	if utf8.Valid(value) {
		text := append(jsonscan.AppendString(append(b, `{"value":`...), value), '}')
		if len(text)-len(b) <= len(`{"value":""}`)+2*len(value) { // which is what the server allows for escapes
			return text
		}
	}
	b = append(b, `{"value_b64":"`...)
	b = base64.StdEncoding.AppendEncode(b, value)
	return append(b, `"}`...)
}

// one appends one message.
func (p *producer) one(body []byte, id string, where url.Values) error {
	stored, err := p.request(p.call("/produce", body, where), id)
	if err == nil {
		p.count(stored, body)
	}
	return err
}
