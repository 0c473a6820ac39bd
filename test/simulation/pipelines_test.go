//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"ayder/client"
	"ayder/internal/health"
	"ayder/test/testkit"
)

// flow is a pipeline with state, and the readings that are sent to it. pipeline_model_test.go checks its rows.
type flow struct {
	*site
	shape
	name       string
	topics     []string
	pattern    string // that matches them, and its own output; empty: it names them
	latenessMs int64
	options    string     // further members of its window
	ownTimes   bool       // it goes by the devices' clocks
	letters    bool       // it has a dead letter topic
	trims      bool       // its operator deletes what it has read
	table      *flowTable // nil: it is not in SQL, and looks nothing up

	readings map[readingID]*reading
	sentBy   map[int]int // device
	stored   map[origin]event

	discardedAt time.Time // readings from before may have been in open windows that were rebuilt
	workload    string    // whose progress its rows are
	lost        int       // at the last trim
}

// origin is where a message is stored.
type origin struct {
	topic string
	client.Position
}

func (w *world) newFlow(name string, s shape) *flow {
	f := &flow{
		site: w.main, shape: s, name: name, topics: []string{name + ".a"},
		readings: map[readingID]*reading{}, sentBy: map[int]int{}, stored: map[origin]event{},
	}
	if s.joins() {
		f.topics = append(f.topics, name+".b")
	}
	for _, topic := range f.topics {
		f.createTopic(topic, 1+rand.N(3))
	}
	w.flows = append(w.flows, f)
	return f
}

func (f *flow) path() string         { return "/broker/pipelines/" + f.name }
func (f *flow) rowsTopic() string    { return f.name + ".rows" }
func (f *flow) lettersTopic() string { return f.name + ".letters" }

// definition lacks its braces. Definitions with different versions give the same rows.
func (f *flow) definition(version int) string {
	window := fmt.Sprintf(`"allowed_lateness_ms":%d%s`, f.latenessMs+int64(version%2), f.options)
	text := fmt.Sprintf(`"name":%q,"into":%q,`, f.name, f.rowsTopic())
	if f.letters {
		text += fmt.Sprintf(`"dead_letter_topic":%q,`, f.lettersTopic())
	}
	if f.table != nil {
		return text + fmt.Sprintf(`"sql":%q`, f.statement(version))
	}
	if f.joins() {
		return text + fmt.Sprintf(`"join":{"left":{"topic":%q},"right":{"topic":%q},"join":{"type":%q},
			"on":{"left_key":"g","right_key":"g"},"dedupe_once":false,"window":{"size_ms":%d,%s},
			"emit":{"left_fields":["g","bit"],"right_fields":["g","bit"]}}`,
			f.topics[0], f.topics[1], f.kind, f.sizeMs, window)
	}
	window += map[string]string{
		"tumbling": fmt.Sprintf(`,"size_ms":%d`, f.sizeMs),
		"hopping":  fmt.Sprintf(`,"size_ms":%d,"advance_ms":%d`, f.sizeMs, f.advanceMs),
		"session":  fmt.Sprintf(`,"gap_ms":%d`, f.sizeMs),
	}[f.kind]
	source, groups := fmt.Sprintf(`"topic":%q`, f.topics[0]), `"g"`
	if f.pattern != "" {
		source, groups = fmt.Sprintf(`"pattern":%q,"topic_field":"from"`, f.pattern), `"g","from"`
	}
	return text + fmt.Sprintf(`"query":{"source":{%s},"window":{"type":%q,%s},
		"filter":[{"field":"bit","op":"gt","value":%d}],
		"aggregate":{"group_by":[%s],"measures":[{"op":"count"},{"op":"sum","field":"bit","as":"bits"}]}}`,
		source, f.kind, window, -version, groups)
}

// create makes the pipeline.
func (f *flow) create() {
	f.createTopic(f.rowsTopic(), 1)
	if f.letters {
		f.createTopic(f.lettersTopic(), 1+rand.N(2))
	}
	f.do("POST", "/broker/pipelines", "{"+f.definition(0)+"}")
	f.atEnd("the pipeline "+f.name, func() error {
		if err := f.resume(f.admin()); err != nil {
			return err
		}
		return f.checkRows()
	})
}

// begin is for a workload. Half of them have an operator.
func (f *flow) begin(workload string, step func(*client.Client) error) {
	f.shrinkPipelines()
	f.create()
	f.workload = workload
	f.watchGrowth(workload, f.rowsTopic())
	f.run(f.name+"-producer", func(c *client.Client) (err error) {
		for err == nil && f.pause(pick(time.Second/8, time.Second/2, time.Second/2, 2*time.Second)) {
			err = step(c)
		}
		return err
	})
	if oneIn(2) {
		f.trims = f.pattern == "" && !f.expects("wrong-copy") && oneIn(2) // that fault brings back other messages
		discards := oneIn(3)
		f.restartAtFork(f.run(f.name+"-operator", func(c *client.Client) error { return f.operate(c, discards) }))
	}
}

const readingsPerGroup = 50

// next returns a reading of a device, whose clock is right.
func (f *flow) next(topic string, device int) *reading {
	n := f.sentBy[device]
	f.sentBy[device]++
	id := readingID{fmt.Sprint("d", device, ".", n/readingsPerGroup), 1 << (n % readingsPerGroup)}
	f.readings[id] = &reading{readingID: id, AtMs: time.Now().UnixMilli(), topic: topic, sent: time.Now()}
	return f.readings[id]
}

// some returns a batch for one topic.
func (f *flow) some() (batch []*reading) {
	topic := pick(f.topics...)
	for range 1 + rand.N(pick(2, 8, 20)) {
		batch = append(batch, f.next(topic, rand.N(pick(4, 40))))
	}
	return batch
}

// send puts a batch into one partition. The padding decides how soon a save is due.
func (f *flow) send(c *client.Client, batch ...*reading) error {
	var messages []client.Message
	key, padding := fmt.Sprint(rand.N(10)), pick(0, 0, 200)
	for _, r := range batch {
		messages = append(messages, r.forClient(key, padding))
	}
	_, err := c.ProduceBatch(ctx, batch[0].topic, messages)
	for _, r := range batch {
		if err == nil {
			r.acknowledged = time.Now()
		}
	}
	return err
}

func (f *flow) sendSome(c *client.Client) error { return f.send(c, f.some()...) }

// windows go by the server's timestamps, so no reading is late, and silence closes them.
func windows(w *world) {
	for _, s := range []shape{{"hopping", pick[int64](3000, 5500), pick[int64](1000, 2000)}, {"session", 1500, 0}} {
		f := w.newFlow(s.kind, s)
		f.latenessMs = pick[int64](0, 0, 2000)
		f.begin("windows", f.sendSome)
	}
}

func outerJoin(w *world) {
	f := w.newFlow("join", shape{pick("left", "full"), pick[int64](300, 2000), 0})
	f.latenessMs = pick[int64](0, 0, 2000)
	f.begin("outer-join", f.sendSome)
}

// devices have their own clocks, of which some are wrong, and send some readings that are no JSON.
func devices(w *world) {
	s := pick(shape{"tumbling", 2000, 2000}, shape{"full", 1000, 0})
	f := w.newDevices(s, w.expects(clockFaults...) || oneIn(2))
	f.begin("devices", func(c *client.Client) error {
		batch := f.some()
		for _, r := range batch[1:] {
			switch rand.N(12) {
			case 0:
				r.broken = true
			case 1:
				r.AtMs -= rand.Int64N(10_000)
			case 2:
				r.AtMs += pick(50*time.Minute, 48*time.Hour).Milliseconds()
			}
		}
		return f.send(c, append(batch[1:], batch[0])...)
	})
}

// newDevices begins with readings in each topic, so that neither side of a join is without a time.
func (w *world) newDevices(s shape, limitsAhead bool) *flow {
	f := w.newFlow("devices", s)
	f.ownTimes, f.letters = true, true
	f.latenessMs = 3000
	f.options = fmt.Sprintf(`,"ts_field":"at","idle_timeout_ms":%d`, pick(500, 4000))
	if limitsAhead {
		f.options += `,"max_ahead_ms":1000`
	}
	for _, topic := range f.topics {
		var batch []*reading
		for device := range 20 {
			batch = append(batch, f.next(topic, device))
		}
		f.must("the first readings", f.send(f.admin(), batch...))
	}
	return f
}

// meters are topics that are created and deleted, while a pipeline reads them by a pattern.
func meters(w *world) {
	f := w.newFlow("meters", pick(shape{"tumbling", 2000, 2000}, shape{"hopping", 4000, 2000}))
	f.pattern, f.topics = "meters.*", append(f.topics, "meters.b", "meters.c", "meters.d")
	f.begin("meters", func(c *client.Client) error {
		if oneIn(8) {
			return unlessUnknown(call(c, "DELETE", "/broker/topics/"+pick(f.topics[1:]...), "", nil))
		}
		batch := f.some()
		err := f.send(c, batch...)
		if errors.Is(err, client.ErrUnknownTopic) {
			if err = c.CreateTopic(ctx, batch[0].topic, 1+rand.N(3)); err == nil {
				err = unlessUnknown(f.send(c, f.next(batch[0].topic, 0)))
			}
		}
		return err
	})
}

func (f *flow) resume(c *client.Client) error { return call(c, "POST", f.path()+"/resume", "", nil) }

// operate pauses, resumes and replaces the pipeline, and deletes messages that it has read.
func (f *flow) operate(c *client.Client, discards bool) (err error) {
	for err == nil {
		if err = f.resume(c); err != nil || !f.pause(3*time.Second) {
			return err
		}
		if oneIn(2) {
			err = call(c, "POST", f.path()+"/pause", "", nil)
			f.rest(rand.N(3 * time.Second))
		}
		if err == nil && oneIn(2) {
			err = f.replace(c, discards && oneIn(3))
		}
		if err == nil && f.trims {
			err = f.trim(c)
		}
	}
	return err
}

func (f *flow) replace(c *client.Client, discard bool) error {
	body := f.definition(1 + rand.N(1000))
	if discard {
		body += `,"open_windows":"discard"`
		f.discardedAt = time.Now().Add(24 * time.Hour) // unless it is answered, it may come at any time
	}
	began := time.Now()
	err := call(c, "PUT", f.path(), "{"+body+"}", nil)
	if discard && err == nil && f.troubleEnd().Before(began) {
		f.discardedAt = time.Now()
	}
	return err
}

// trim deletes what the pipeline has read, so the log must keep what a replay needs.
func (f *flow) trim(c *client.Client) error {
	status, err := f.describe()
	if err == nil {
		// Trimmed readings may be days ahead. After a discard, all windows up to there are withheld, and count as lost.
		if f.ownTimes && f.mayWithhold() && status.Lost > f.lost {
			f.did(f.workload)
		}
		f.lost = status.Lost
		err = f.readInputs()
	}
	for _, at := range status.Positions {
		if err == nil {
			body := fmt.Sprintf(`{"topic":%q,"partition":%d,"before_offset":%d}`, at.Topic, at.Partition, at.Offset)
			err = call(c, "POST", "/broker/delete-before", body, nil)
		}
	}
	return err
}

type flowStatus struct {
	State, Reason       string
	WaitingFor          string `json:"waiting_for"`
	Late, Skipped, Lost int
	StateBytes          int `json:"state_bytes"`
	Positions           []struct {
		Topic                  string
		Partition, Offset, End int
	}
}

func (f *flow) describe() (status flowStatus, _ error) {
	err := f.view().get(f.path(), "", &status)
	return status, err
}

// visit reads a topic, and returns the offsets that it has.
func (f *flow) visit(topic string, each func(origin, *testkit.Message)) ([]client.Range, error) {
	var described struct {
		Ranges []client.Range `json:"partition_list"`
	}
	err := f.view().get("/broker/topics/"+topic, "", &described)
	for i, r := range described.Ranges {
		if err == nil {
			err = f.view().each(topic, i, r, func(m *testkit.Message) {
				each(origin{topic, client.Position{Partition: i, Offset: m.Offset}}, m)
			})
		}
	}
	return described.Ranges, err
}

// readInputs brings stored up to date. That keeps what has been trimmed, but not a deleted topic.
func (f *flow) readInputs() error {
	for _, topic := range f.topics {
		now := map[origin]event{}
		ranges, err := f.visit(topic, func(at origin, m *testkit.Message) {
			r := f.parseReading(m.ValueB64)
			now[at] = event{r, int64(m.TimeMs)}
			if f.ownTimes {
				now[at] = event{r, r.AtMs}
			}
		})
		if unlessUnknown(err) != nil {
			return err
		}
		maps.DeleteFunc(f.stored, func(at origin, _ event) bool {
			return at.topic == topic && (at.Partition >= len(ranges) || at.Offset >= ranges[at.Partition].Earliest)
		})
		maps.Copy(f.stored, now)
	}
	return nil
}

func (f *flow) readRows() (rows []result, err error) {
	_, err = f.visit(f.rowsTopic(), func(_ origin, m *testkit.Message) { rows = append(rows, f.parseRow(m.ValueB64)) })
	return rows, err
}

// readLetters returns their reasons.
func (f *flow) readLetters() (reasons map[*reading]string, err error) {
	if !f.letters {
		return nil, nil
	}
	reasons = map[*reading]string{}
	_, err = f.visit(f.lettersTopic(), func(_ origin, m *testkit.Message) {
		r, from := f.parseReading(m.ValueB64), origin{topic: m.Headers["ayder-dead-topic"]}
		from.Partition, _ = strconv.Atoi(m.Headers["ayder-dead-partition"]) // a wrong one names another reading
		from.Offset, _ = strconv.ParseUint(m.Headers["ayder-dead-offset"], 10, 64)
		if _, twice := reasons[r]; twice || f.stored[from].reading != r {
			f.found("the dead letter %v of %s has come twice, or is not from %v", r, f.name, from)
		}
		reasons[r] = m.Headers["ayder-dead-reason"]
	})
	return reasons, err
}

// aboutFlows reports whether a problem tells of what a workload does on purpose, or of a loss that the model allows.
func (w *world) aboutFlows(p health.Problem) bool {
	for _, f := range w.flows {
		if f.name == p.Subject {
			mayLose := f.pattern != "" || (f.trims && w.had("full-disk")) || f.mayWithhold()
			mayLose = (mayLose && strings.Contains(p.Reason, "has lost")) || !w.clockBackAt.IsZero()
			return p.Kind == health.PipelineDeadLetters || (p.Kind == health.PipelineLoss && mayLose)
		}
	}
	return false
}

// mayWithhold reports whether a replacement may have needed messages that were trimmed.
func (f *flow) mayWithhold() bool { return f.trims && !f.discardedAt.IsZero() }

// crowdPipelines starts the nodes again with so little memory for pipelines that those must save their state and wait.
func crowdPipelines(n *node, d time.Duration) {
	for _, bytes := range []int64{1 + rand.Int64N(64<<10), 0} {
		n.w.pipelineBytes = bytes
		for _, m := range n.site.members {
			m.crash(false, 0)
		}
		if bytes > 0 {
			time.Sleep(d + lateBy)
		}
	}
	n.w.troubleFor(lateBy)
}
