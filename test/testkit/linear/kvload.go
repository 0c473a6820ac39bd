package linear

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"ayder/test/testkit"
)

// kvWorld is the state shared by the key-value clients.
type kvWorld struct {
	*world
	expiry bool // some values expire after about a second, without being deleted
	keys   turns
	known  [kvKeysAll]atomic.Uint64
}

func newKVWorld(w *world, expiry bool) *kvWorld {
	k := &kvWorld{world: w, expiry: expiry}
	k.keys.begin(kvKeysAll, kvKeyOps)
	return k
}

// kvKind is what an operation on a key does.
type kvKind uint8

const (
	kvPut kvKind = iota
	kvSwap
	kvDelete
	kvGet
)

var kvNames = []string{"put", "compare-and-set", "delete", "get"}

// kvOp is one operation on a key.
type kvOp struct {
	client, key int
	kind        kvKind
	outcome     outcome // declined: 409, and a get or delete that found nothing
	call, ret   int64
	id          uint64 // of a put: names its value; of a get: the value found
	expect      uint64 // of a swap
	cas         uint64 // that was told: of the change, of the value found, or the current one
	ttl         time.Duration
}

func (o *kvOp) describe() string {
	text := fmt.Sprintf("%s(%d", kvNames[o.kind], o.id)
	if o.kind == kvSwap {
		text += fmt.Sprintf(" at %d", o.expect)
	}
	if o.ttl > 0 {
		text += fmt.Sprintf(" for %v", o.ttl)
	}
	text += fmt.Sprintf(") → %s, cas %d", o.outcome, o.cas)
	if o.ret == forever {
		text += " (unanswered)"
	}
	return text
}

// kvClient is one goroutine of the load.
type kvClient struct {
	*kvWorld
	number int
	random *rand.Rand
	caller *caller
	ops    []kvOp
	value  []byte
}

func newKVClient(w *kvWorld, number int) *kvClient {
	return &kvClient{
		kvWorld: w, number: number, random: rand.New(rand.NewPCG(w.seed, kvStream+uint64(number))),
		caller: newCaller(w.faults),
	}
}

func (c *kvClient) run(done <-chan struct{}) []kvOp {
	defer c.caller.close()
	for c.rest(done, c.random, c.pause/2, c.pause*3/2) {
		o := c.perform(c.keys.pick(c.random), c.random.IntN(100))
		c.report(o.outcome)
		if o.outcome == outcomeRefused {
			time.Sleep(pauseRefused)
		} else if o.outcome == outcomeUnknown && o.kind != kvGet {
			c.keys.count(o.key, openWeight)
		}
	}
	return c.ops
}

// kvGetDice is the least throw, of a hundred, that makes an operation a get.
const kvGetDice = 65

// perform does one thing and records it.
func (c *kvClient) perform(key, dice int) kvOp {
	o := kvOp{client: c.number, key: key}
	target := fmt.Sprintf("/kv/%s/k%d", c.name, o.key)
	method := "PUT"
	body := []byte(nil)
	switch {
	case dice < 30:
		o.kind = kvPut
	case dice < 55:
		o.kind, o.expect = kvSwap, c.known[o.key].Load()
		target += fmt.Sprintf("?cas=%d", o.expect)
	case dice < kvGetDice:
		o.kind, method = kvDelete, "DELETE"
	default:
		o.kind, method = kvGet, "GET"
		target += "?consistency=leader"
	}
	if o.kind <= kvSwap {
		o.id = c.ids.Add(1)
		c.value = appendValue(c.value[:0], c.seed, o.id)
		body = c.value
		if c.expiry && c.random.IntN(4) == 0 {
			o.ttl = time.Duration(50+c.random.IntN(1500)) * time.Millisecond
			target += map[bool]string{true: "?", false: "&"}[o.kind == kvPut] +
				fmt.Sprintf("ttl_ms=%d", o.ttl.Milliseconds())
		}
	}
	o.call = c.now()
	r, out := c.caller.ask(c.addresses[c.random.IntN(len(c.addresses))], method, target, body)
	o.ret, o.outcome = c.now(), out
	c.recordAnswer(&o, &r)
	c.ops = append(c.ops, o)
	return o
}

// kvAnswer is as much of an answer as there may be.
type kvAnswer struct {
	CAS     uint64  `json:"cas"`
	Current *uint64 `json:"current"`
	Value   []byte  `json:"value"`
	Deleted *bool   `json:"deleted"`
	Durable bool    `json:"durable"`
	Role    string  `json:"role"`
}

// recordAnswer sets an operation's outcome from its answer.
func (c *kvClient) recordAnswer(o *kvOp, r *testkit.Response) {
	if o.outcome != outcomeOK && o.outcome != outcomeFailed {
		return
	}
	var a kvAnswer
	if err := json.Unmarshal(r.Body, &a); err != nil || a.Role != "" {
		c.faults.Addf("key %d: a wrong answer to %s: %s", o.key, kvNames[o.kind], r)
		o.outcome = outcomeUnknown
		return
	}
	o.cas = a.CAS
	switch {
	case r.Status == 409 && (o.kind != kvSwap || a.Current == nil),
		r.Status == 404 && o.kind != kvGet,
		o.kind <= kvSwap && r.Status == 200 && !a.Durable:
		c.faults.Addf("key %d: a wrong answer to %s: %s", o.key, kvNames[o.kind], r)
	case r.Status == 409:
		o.cas = *a.Current
	case o.kind == kvDelete && (a.Deleted == nil || !*a.Deleted):
		o.outcome = outcomeFailed
	case o.kind == kvGet && r.Status == 200:
		id, err := parseValue(c.seed, a.Value)
		if err != nil {
			c.faults.Addf("key %d: %v", o.key, err)
		}
		o.id = id
	}
	known := o.cas
	if o.kind == kvDelete || r.Status == 404 {
		known = 0
	}
	c.known[o.key].Store(known)
}
