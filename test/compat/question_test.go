package compat

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
)

// question is a request and a release's answer. In a file it is [method, target, body, status, answer, options].
// Questions are asked in order, because some of them write. These methods are not HTTP's:
//
//   - TAKE takes from the queue group at target until it is empty. The answer lists the jobs by partition and offset.
//   - KAFKA makes the call that target names, with the arguments in body; see kafkaCall.
//   - EVENTS opens an event stream. The answer lists as many of its first events as body says, as [name, data].
//   - PUSHED lists what the receiver has got at target, and whether it is signed with the secret in body.
//   - AYDER runs the command line with the words of target, and body as its input. The status is its exit code.
type question struct {
	method, target string
	status         int
	body, answer   latin1
	options
}

type options struct {
	Send      map[string]string  // request headers
	Anonymous bool               // no token is sent
	Headers   map[string]*string // of the response; null means absent
	Raw       bool               // the bytes must be the same, even if they are JSON
	Lines     bool               // each line is JSON
	Varies    []string           // members that may differ here
	Exact     []string           // members of mayDiffer that may not differ here
	Unordered bool               // a pipeline's rows, whose order depends on which input it reads first
	Wait      bool               // the answer comes only a moment after the start
	Lasting   bool               // no later question changes the answer
	Cleaned   bool               // the answer lacks what compaction has just removed; a continuous backup may have it

	DueMs   []int64 `json:"due"`      // for each job of the answer, when its lease or delay ends
	UntilMs int64   `json:"until_ms"` // from then on, a server may have forgotten the idempotency key or producer
}

// mayDiffer are the members whose values are not promised: times, places in the log, and wording.
var mayDiffer = []string{
	"batch_id", "ttl_ms", "appended", "expires_in_ms", "updated_ms", "bytes", "session_left_ms", "steps", "lag_ms",
	"docs", "message",
}

// margin is more than asking a set's questions can take. One whose answer changes so close to now is not asked.
const margin = 10 * time.Minute

func (q *question) UnmarshalJSON(text []byte) error {
	return unmarshalStrictly(text, &[]any{&q.method, &q.target, &q.body, &q.status, &q.answer, &q.options})
}

// latin1 is bytes, which JSON holds as a string with one character for each. Nil is null.
type latin1 []byte

func (l *latin1) UnmarshalText(text []byte) error {
	*l = latin1{}
	for _, r := range string(text) {
		*l = append(*l, byte(r))
	}
	return nil
}

func (l latin1) MarshalJSON() ([]byte, error) {
	if l == nil {
		return []byte("null"), nil
	}
	runes := make([]rune, len(l))
	for i, b := range l {
		runes[i] = rune(b)
	}
	return json.Marshal(string(runes))
}

// node is a running server of this version.
type node struct {
	t           *testing.T
	addr, kafka string
	receiver    *receiver
	now         time.Time // on its clock, when it started
}

// mustAnswer asks the questions, and fails at the first answer that differs. Later ones may depend on it.
func (n node) mustAnswer(questions []question) {
	n.t.Helper()
	questions = only(questions, n.canAnswer)
	if len(questions) == 0 {
		n.t.Fatal("there are no questions")
	}
	for _, q := range questions {
		var err error
		testkit.Within(testkit.HangGuard, func() bool {
			err = n.check(&q)
			return err == nil || !q.Wait
		})
		if err != nil {
			n.t.Fatalf("%s %s %.80s: %v", q.method, q.target, q.body, err)
		}
	}
}

func (n node) canAnswer(q question) bool {
	if aboutRevoked(q) {
		return false
	}
	near := func(ms int64) bool { return n.now.Sub(time.UnixMilli(ms)).Abs() < margin }
	return (q.UntilMs == 0 || n.now.Add(margin).UnixMilli() < q.UntilMs) && !slices.ContainsFunc(q.DueMs, near)
}

// check asks once, and returns how the answer differs.
func (n node) check(q *question) error {
	was := parse(q.answer)
	switch q.method {
	case "KAFKA":
		return q.compareEncoded(was, n.kafkaCall(q.target, q.body))
	case "EVENTS":
		return n.checkEvents(q)
	case "PUSHED":
		secret, err := base64.StdEncoding.DecodeString(string(q.body))
		return cmp.Or(err, q.compareEncoded(was, n.receiver.pushedTo(q.target, secret)))
	case "AYDER":
		out, code := clitest.Run(n.t, "http://"+n.addr, string(q.body), strings.Fields(q.target)...)
		if code != q.status {
			return fmt.Errorf("exit status %d, was %d: %s", code, q.status, out)
		}
		return nil
	case "TAKE":
		var due []any
		for i, job := range list(was) {
			if q.DueMs == nil || q.DueMs[i] < n.now.UnixMilli() {
				due = append(due, job)
			}
		}
		return q.compare("jobs", due, n.takeAll(q.target, len(due)))
	}
	return q.compareResponse(n.send(q))
}

func (q *question) compareResponse(r testkit.Response) error {
	if r.Status != q.status || (q.Raw && !bytes.Equal(r.Body, q.answer)) {
		return fmt.Errorf("%s, was %d %.300s", &r, q.status, q.answer)
	}
	for name, was := range q.Headers {
		is := r.Header.Values(name)
		switch {
		case was == nil && len(is) > 0:
			return fmt.Errorf("header %s is %q, was absent", name, is)
		case was != nil && !slices.Equal(is, []string{*was}):
			return fmt.Errorf("header %s is %q, was %q", name, is, *was)
		}
	}
	if q.Lines {
		return q.compare("lines", parseLines(q.answer), parseLines(r.Body))
	}
	was, is := parse(q.answer), parse(r.Body)
	if !bytes.Contains(q.answer, []byte("-trail")) {
		dropLineageWriters(is)
	}
	countTombstonesAsSkipped(object(member(is, "stats")))
	if q.Unordered {
		sortRows(was)
		sortRows(is)
	}
	return q.compare("answer", was, is)
}

// countTombstonesAsSkipped does what releases before 0.9.0 did.
func countTombstonesAsSkipped(stats map[string]any) {
	if tombstones, ok := stats["tombstones"].(json.Number); ok {
		a, _ := tombstones.Int64()
		b, _ := stats["skipped"].(json.Number).Int64()
		stats["skipped"] = json.Number(fmt.Sprint(a + b))
	}
}

// dropLineageWriters takes the writers of links' lineages out of a list, because releases before 0.4.0 had none.
func dropLineageWriters(answer any) {
	all := list(member(answer, "writers"))
	kept := slices.DeleteFunc(all, func(writer any) bool {
		name, _ := member(writer, "name").(string)
		return strings.HasPrefix(name, "link.") && strings.HasSuffix(name, "-trail")
	})
	if len(kept) < len(all) {
		object(answer)["writers"], object(answer)["count"] = kept, json.Number(fmt.Sprint(len(kept)))
	}
}

func (n node) send(q *question) testkit.Response {
	c, err := testkit.Dial(n.addr)
	testkit.Must(n.t, err)
	defer c.Close()
	if q.Anonymous || q.Send["Authorization"] != "" {
		c.Header = strings.Replace(c.Header, testkit.DevToken, "", 1)
	}
	if bytes.HasPrefix(q.body, []byte("{")) && q.Send["Content-Type"] == "" {
		c.Header += "Content-Type: application/json\r\n"
	}
	for name, value := range q.Send {
		c.Header += name + ": " + value + "\r\n"
	}
	r, err := c.Do(q.method, q.target, q.body)
	testkit.Must(n.t, err)
	return r
}

// takeAll takes jobs until the expected number has come and there are no more.
func (n node) takeAll(queue string, expected int) (jobs []any) {
	testkit.Within(testkit.HangGuard, func() bool {
		r := n.send(&question{method: "POST", target: queue + "/take?limit=1000&lease_ms=600000&wait_ms=0"})
		if r.Status != 200 {
			n.t.Fatalf("take from %s: %s", queue, &r)
		}
		page := list(member(parse(r.Body), "messages"))
		jobs = append(jobs, page...)
		return len(page) == 0 && len(jobs) >= expected
	})
	sortBy(jobs, func(job any) string {
		return fmt.Sprintf("%20s%20s", member(job, "partition"), member(job, "offset"))
	})
	return jobs
}

// sortRows orders a page's messages by their times and keys, and forgets their offsets.
func sortRows(page any) {
	rows := list(member(page, "messages"))
	for _, row := range rows {
		row := object(row)
		row["offset"], row["value"] = 0, parse(fmt.Append(nil, row["value"]))
	}
	sortBy(rows, func(row any) string {
		value := member(row, "value")
		return fmt.Sprintln(member(row, "ts_ms"), member(row, "key"),
			member(value, "window_start_ms"), member(value, "left_ts_ms"), member(value, "right_ts_ms"))
	})
}

func sortBy(values []any, key func(any) string) {
	slices.SortStableFunc(values, func(a, b any) int { return cmp.Compare(key(a), key(b)) })
}

// parse decodes JSON, whose numbers keep all their digits. Any other text stays a string.
func parse(text []byte) (value any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if !json.Valid(text) || d.Decode(&value) != nil {
		return string(text)
	}
	return value
}

func parseLines(text []byte) (values []any) {
	for line := range bytes.Lines(text) {
		values = append(values, parse(line))
	}
	return values
}

// object returns a JSON value if it is an object.
func object(value any) map[string]any {
	o, _ := value.(map[string]any)
	return o
}

// list returns a JSON value if it is an array.
func list(value any) []any {
	l, _ := value.([]any)
	return l
}

// member follows a path of names through JSON objects, and returns nil if one is missing.
func member(value any, path ...string) any {
	for _, name := range path {
		value = object(value)[name]
	}
	return value
}

// compareEncoded is compare for an answer that has yet to become JSON.
func (o *options) compareEncoded(was, is any) error {
	text, err := json.Marshal(is)
	return cmp.Or(err, o.compare("answer", was, parse(text)))
}

// compare returns a difference between two JSON values. Objects may have gained members.
func (o *options) compare(path string, was, is any) (err error) {
	switch was := was.(type) {
	case map[string]any:
		members, ok := is.(map[string]any)
		if !ok {
			return fmt.Errorf("%s is no longer an object: %.300s", path, fmt.Sprint(is))
		}
		for name := range was {
			if slices.Contains(o.Varies, name) ||
				(slices.Contains(mayDiffer, name) && !slices.Contains(o.Exact, name)) {
				continue
			}
			value, ok := members[name]
			if !ok {
				return fmt.Errorf("%s.%s is missing", path, name)
			}
			err = cmp.Or(err, o.compare(path+"."+name, was[name], value))
		}
	case []any:
		elements, ok := is.([]any)
		if !ok || len(elements) != len(was) {
			return fmt.Errorf("%s is no longer a list of %d: %.300s", path, len(was), fmt.Sprint(is))
		}
		for i := range was {
			err = cmp.Or(err, o.compare(fmt.Sprintf("%s[%d]", path, i), was[i], elements[i]))
		}
	default:
		if is != was {
			return fmt.Errorf("%s is %.200q, was %.200q", path, fmt.Sprint(is), fmt.Sprint(was))
		}
	}
	return err
}
