package linear

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"

	"ayder/test/testkit"
	"ayder/test/testkit/audit"
)

const (
	positionOps    = 150 // on a writer before the next takes its place
	positionStream = 5000
)

// positionOp moves or reads a writer's position. Every move has a target of its own, and appends that as a message.
type positionOp struct {
	client, writer int
	from, to       string // to is empty in a read
	told           string // by a read, or by a move that was declined
	outcome        outcome
	call, ret      int64
}

// positions is the history of clients that compete for one writer at a time.
type positions struct {
	mu     sync.Mutex
	ops    []positionOp
	stored map[string]int // how often the log has each message in the end
}

func (p *positions) work(w *world, number int, done <-chan struct{}) {
	c := newCaller(w.faults)
	defer c.close()
	random := rand.New(rand.NewPCG(w.seed, positionStream+uint64(number)))
	known := map[int]string{}
	for writer := 0; w.rest(done, random, 0, 2*w.pause); {
		o := positionOp{client: number, writer: writer, call: w.now()}
		if random.IntN(3) > 0 {
			o.from, o.to = known[writer], fmt.Sprint(w.ids.Add(1))
		}
		o.perform(c, w.addresses[random.IntN(len(w.addresses))], w.positionTopic())
		w.report(o.outcome)
		o.ret, known[writer] = w.now(), cmp.Or(o.told, o.to)
		if o.outcome == outcomeRefused {
			known[writer] = o.from
			time.Sleep(pauseRefused)
		}
		p.mu.Lock()
		p.ops = append(p.ops, o)
		writer = len(p.ops) / positionOps
		p.mu.Unlock()
	}
}

func (w *world) positionTopic() string { return w.name + "-positions" }

func (o *positionOp) perform(c *caller, address, topic string) {
	method, call := "GET", fmt.Sprint("writers?name=w", o.writer)
	if o.to != "" {
		method = "POST"
		call = fmt.Sprintf("produce-ndjson?partition=0&writer=w%d&from=%s&to=%s", o.writer, o.from, o.to)
	}
	r, out := c.ask(address, method, "/broker/topics/"+topic+"/"+call, []byte(o.to))
	var answer struct {
		Position string
		Writers  [1]struct{ Position string }
	}
	o.outcome = out
	if (out == outcomeOK || out == outcomeFailed) && r.JSON(&answer) != nil {
		c.faults.Addf("a wrong answer to %s: %s", call, &r)
	}
	o.told = cmp.Or(answer.Position, answer.Writers[0].Position)
}

// collect reads the messages of the moves, once the faults are over.
func (p *positions) collect(w *world) error {
	c := newCaller(w.faults)
	defer c.close()
	p.stored = map[string]int{}
	next := 0
	if !testkit.Within(recoveryWait, func() bool {
		var page struct{ Messages []struct{ Value string } }
		target := fmt.Sprintf("/broker/consume/%s/g/0?consistency=leader&limit=1000&offset=%d", w.positionTopic(), next)
		if r, out := c.ask(w.addresses[0], "GET", target, nil); out != outcomeOK || r.JSON(&page) != nil {
			return r.Status == 404
		}
		for _, m := range page.Messages {
			p.stored[m.Value]++
			next++
		}
		return len(page.Messages) == 0
	}) {
		return errors.New("the writers' messages cannot be read")
	}
	return nil
}

// positionModel is a register with compare-and-set.
var positionModel = porcupine.Model{
	Init: func() any { return "" },
	Step: func(at, input, _ any) (bool, any) {
		o := input.(positionOp)
		if o.to != "" && o.outcome == outcomeOK {
			return at == o.from, o.to
		}
		return at == o.told && (o.to == "" || at != o.from), at
	},
}

// check holds the moves against the log, which decides the unanswered ones, and searches each writer's history.
func (p *positions) check(f *audit.Faults, dir string) {
	byWriter := map[int][]porcupine.Operation{}
	for _, o := range p.ops {
		copies := p.stored[o.to]
		if o.outcome == outcomeUnknown && copies > 0 {
			o.outcome, o.ret = outcomeOK, forever
		}
		if o.to != "" && (copies > 1 || (copies == 1) != (o.outcome == outcomeOK)) {
			f.Addf("writer %d: the move to %s is %s, and stored %d times", o.writer, o.to, o.outcome, copies)
		}
		if o.outcome == outcomeOK || o.outcome == outcomeFailed {
			byWriter[o.writer] = append(byWriter[o.writer],
				porcupine.Operation{ClientId: o.client, Input: o, Call: o.call, Return: o.ret})
		}
	}
	for writer, operations := range byWriter {
		v, err := judge(object{name: fmt.Sprint("writer-", writer), model: positionModel}, 0, operations, dir)
		if v.result != porcupine.Ok {
			f.Addf("%v", errors.Join(errors.New(v.String()), err))
		}
	}
}
