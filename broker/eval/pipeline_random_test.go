package eval

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"testing"
	"time"

	"ayder/engine"
	"ayder/test/testkit"
)

// disturbance runs a pipeline in which every message has a row of its own, and does to it whatever can happen to one.
type disturbance struct {
	*stepper
	rng      *rand.Rand
	topics   []string
	now      *uint64
	text     func(latenessMs int) string
	produced int
	written  uint64       // the serial of the last dead letters
	unsent   *DeadLetters // that a crash loses
	fates    map[string][]string
}

func TestEveryMessageIsInOneRowOrOneDeadLetter(t *testing.T) {
	const byTag = `"aggregate":{"group_by":["tag"],"measures":[{"op":"count"}]}}`
	const times = `"ts_field":"ts","idle_timeout_ms":1000,"allowed_lateness_ms":%d},`
	for _, c := range []struct {
		format string
		topics []string
	}{
		{`"query":{"source":{"topic":"l"},"window":{"size_ms":500,` + times + byTag, []string{"l"}},
		{`"query":{"source":{"topic":"l"},"window":{"type":"session","gap_ms":50,` + times + byTag, []string{"l"}},
		{`"join":{"left":{"topic":"l"},"right":{"topic":"r"},"window":{"size_ms":200,` + times +
			`"on":{"left_key":"id","right_key":"id"},"join":{"type":"full"}}`, []string{"l", "r"}},
	} {
		for seed := range uint64(testkit.BriefOrLong(6, 100)) {
			f := newStore(t, 2, "l", "r", "dead")
			if seed%2 == 1 { // nothing is kept from one turn to the next
				f.env.BufferMemory = NewStateMemory(1)
			}
			f.env.StepBytesMax = 96 << 10 // for pending rows, and saves in pieces
			d := &disturbance{
				rng: rand.New(rand.NewPCG(seed, 0)), topics: c.topics, now: f.stopClock(), fates: map[string][]string{},
				text: func(latenessMs int) string { return "{" + fmt.Sprintf(c.format, latenessMs) + "}" },
			}
			d.stepper = f.pipelineOf(&engine.PipelineSpec{
				Name: "p", Text: []byte(d.text(0)), DeadLetters: f.topic("dead").Partition(0).Stream(),
			}, c.topics...)
			for range 300 {
				d.disturb()
			}
			if err := d.check(); err != nil {
				t.Fatalf("seed %d of %s: %v", seed, c.format, err)
			}
		}
	}
}

func (d *disturbance) disturb() {
	spec := d.env.Engine.PipelineByID(d.pipe.ID()).Spec()
	switch n := d.rng.IntN(40); {
	case n < 6:
		d.produce()
	case n < 9:
		d.crash()
	case n == 9:
		d.update(engine.PipelineUpdate{Paused: !spec.Paused && d.rng.IntN(3) == 0})
	case n == 10:
		d.update(engine.PipelineUpdate{Text: []byte(d.text(300 * d.rng.IntN(4))), DeadLetters: spec.DeadLetters})
	case n == 11:
		d.env.StateMemory.limit = [...]int64{0, 0, 20 << 10}[d.rng.IntN(3)]
	case n == 12:
		d.age(time.Duration(d.rng.IntN(3000)) * time.Millisecond)
	case n == 13:
		d.releaseAfter = 0
	default:
		d.step()
	}
}

// produce writes messages that are mostly punctual. Two in a row have the same id, for a join.
func (d *disturbance) produce() {
	*d.now += uint64(d.rng.IntN(400))
	lines := make([][]string, 2*len(d.topics))
	for range 1 + d.rng.IntN(1<<d.rng.IntN(9)) {
		ms := int(*d.now) - d.rng.IntN(100)
		if d.rng.IntN(20) == 0 {
			ms += d.rng.IntN(6000) - 3000
		}
		line := fmt.Sprintf(`{"id":%d,"tag":"m%d","ts":%d}`, d.produced/2, d.produced, ms)
		if d.rng.IntN(50) == 0 {
			line = "no JSON " + line
		}
		to := d.produced%len(d.topics)*2 + d.rng.IntN(2)
		lines[to] = append(lines[to], line)
		d.produced++
	}
	for to, some := range lines {
		if some != nil {
			d.f.produceTo(d.topics[to/2], to%2, some...)
		}
	}
}

func (d *disturbance) crash() {
	d.unsent = nil
	d.restart()
}

// step does what the runner does: it writes the last dead letters unless they are there, and then works.
func (d *disturbance) step() (more bool) {
	if d.unsent != nil && d.unsent.Serial > d.written {
		d.written = d.unsent.Serial
		for _, m := range d.unsent.Records {
			d.noteFate(string(m.Value))
		}
	}
	r := d.once()
	d.unsent = r.Letters
	if _, short := errors.AsType[*MemoryShortage](r.Err); short || errors.Is(r.Err, ErrPaused) {
		d.crash()
	} else {
		testkit.Must(d.f.t, r.Err)
	}
	return r.More || r.Err != nil
}

var messageTag = regexp.MustCompile(`"tag":"(m\d+)"`)

func (d *disturbance) noteFate(text string) {
	for _, match := range messageTag.FindAllStringSubmatch(text, -1) {
		d.fates[match[1]] = append(d.fates[match[1]], text)
	}
}

// check lets the pipeline come to its end.
func (d *disturbance) check() error {
	d.update(engine.PipelineUpdate{})
	d.env.StateMemory.limit = 0
	for range 3 {
		for more := true; more; {
			more = d.step()
		}
		*d.now += 60e3
		d.age(time.Minute)
	}
	letters := uint64(len(d.fates))
	for _, row := range d.rows {
		d.noteFate(row)
	}
	for i := range d.produced {
		if fates := d.fates[fmt.Sprint("m", i)]; len(fates) != 1 {
			return fmt.Errorf("message %d is in %q", i, fates)
		}
	}
	if n := d.counts; n.Scanned != uint64(d.produced) || n.Late+n.Skipped != letters || d.progress().Lost != 0 {
		return fmt.Errorf("%+v of %d messages and %d letters", n, d.produced, letters)
	}
	d.Close()
	if d.env.StateMemory.used != 0 {
		return fmt.Errorf("%d bytes stay reserved", d.env.StateMemory.used)
	}
	return nil
}
