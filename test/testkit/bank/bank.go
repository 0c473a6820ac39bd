// Package bank is a load of atomic requests, and the proof that each took effect whole, once, and in order.
//
// A job orders a transfer between two accounts, each a key in a namespace of its own. One request acknowledges the job,
// puts both balances under their cas, and appends an entry to a ledger.
package bank

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/audit"
)

const (
	accounts   = 6
	partitions = 3 // of the ledger
	opening    = 1000
	tries      = 4 // of a transfer that meets a conflict

	repeatFor   = 5 * time.Second // a request with a key whose outcome is unknown
	repeatPause = 20 * time.Millisecond
)

// Ask sends one request, once, to any node. After an error its outcome is unknown.
type Ask func(method, target, body string) (testkit.Response, error)

// Bank is what all tellers have asked and were told. Any goroutine may use it.
type Bank struct {
	name   string
	began  time.Time
	ids    atomic.Uint64
	faults audit.Faults

	mu        sync.Mutex
	attempts  []attempt
	snapshots []snapshot
}

// order is a job.
type order struct{ From, To, Amount int }

// entry is a message of the ledger.
type entry struct {
	order
	Attempt uint64
	Job     uint64    // its offset
	CAS     [2]uint64 // of From and To, which it has replaced
}

// account is a key as it was read.
type account struct {
	cas     uint64
	balance int
}

type outcome uint8

const (
	done    outcome = iota
	undone          // it is certain that nothing was written
	unknown         // it may have been
)

// attempt is one transfer, with its repeats if it has an idempotency key.
type attempt struct {
	entry
	outcome   outcome
	call, ret time.Duration
	batch     uint64
	place     *place // nil for a duplicate
}

type place struct{ Partition, Offset uint64 }

// snapshot is the versions of all accounts that one request has found to hold together.
type snapshot struct {
	call time.Duration
	all  [accounts]account
}

// New returns a bank whose topics and namespaces begin with name.
func New(name string) *Bank { return &Bank{name: name, began: time.Now()} }

func (b *Bank) now() time.Duration     { return time.Since(b.began) }
func (b *Bank) queue() string          { return "/broker/queues/" + b.name + "-jobs/tellers" }
func (b *Bank) namespace(n int) string { return b.name + "-" + strconv.Itoa(n) }

func (b *Bank) put(n int, a account) string {
	return fmt.Sprintf(`{"put":{"namespace":%q,"key":"balance","value":%d,"cas":%d}}`, b.namespace(n), a.balance, a.cas)
}

// Open makes the topics and the accounts. It may be repeated.
func (b *Bank) Open(ask Ask) error {
	var puts []string
	for n := range accounts {
		puts = append(puts, b.put(n, account{balance: opening}))
	}
	for _, q := range [][3]string{
		{"POST", "/broker/topics", fmt.Sprintf(`{"name":"%s-jobs","partitions":1}`, b.name)},
		{"POST", "/broker/topics", fmt.Sprintf(`{"name":"%s-ledger","partitions":%d}`, b.name, partitions)},
		{"PUT", b.queue(), `{"lease_ms":300,"backoff_ms":1,"backoff_max_ms":1,"max_attempts":0}`},
		{"POST", "/broker/atomic", `{"idempotency_key":"` + b.name + `","ops":[` + strings.Join(puts, ",") + `]}`},
	} {
		if err := testkit.Succeeded(ask(q[0], q[1], q[2])); err != nil {
			return err
		}
	}
	return nil
}

// Step orders a transfer and works on a job, or now and then looks at all accounts. It gives up at any failure that a
// fault may cause. Audit tells of the others.
func (b *Bank) Step(ask Ask, random *rand.Rand) {
	if random.IntN(8) == 0 {
		b.look(ask)
		return
	}
	from := random.IntN(accounts)
	job, _ := json.Marshal(order{from, (from + 1 + random.IntN(accounts-1)) % accounts, 1 + random.IntN(50)})
	_, _ = ask("POST", "/broker/topics/"+b.name+"-jobs/produce", string(job))
	b.work(ask, 2)
}

// Finish works on the jobs that are left, and reports whether there are none.
func (b *Bank) Finish(ask Ask) bool {
	b.work(ask, 20)
	ordered, acked, err := b.jobs(ask)
	return err == nil && acked == ordered
}

func get(ask Ask, target string, v any) error {
	r, err := ask("GET", target, "")
	if err = testkit.Succeeded(r, err); err != nil {
		return err
	}
	return r.JSON(v)
}

func (b *Bank) read(ask Ask, n int) (a account, err error) {
	var key struct {
		Value []byte
		CAS   uint64
	}
	if err = get(ask, "/kv/"+b.namespace(n)+"/balance?consistency=leader", &key); err == nil {
		a.cas = key.CAS
		a.balance, err = strconv.Atoi(string(key.Value))
	}
	return a, err
}

func (b *Bank) work(ask Ask, limit int) {
	var taken struct {
		Messages []struct {
			Receipt, Value string
			Offset         uint64
		}
	}
	if r, err := ask("POST", fmt.Sprint(b.queue(), "/take?limit=", limit), ""); err != nil || r.JSON(&taken) != nil {
		return
	}
	for _, job := range taken.Messages {
		e := entry{Job: job.Offset}
		if err := json.Unmarshal([]byte(job.Value), &e.order); err != nil {
			b.faults.Addf("job %d: %v", job.Offset, err)
			continue
		}
		for try := 0; try < tries && b.transfer(ask, e, job.Receipt); try++ {
		}
	}
}

// transfer reports whether it is worth another try. One that took effect unseen has made the receipt stale.
func (b *Bank) transfer(ask Ask, e entry, receipt string) (again bool) {
	from, errFrom := b.read(ask, e.From)
	to, errTo := b.read(ask, e.To)
	if cmp.Or(errFrom, errTo) != nil {
		return false
	}
	from.balance, to.balance = from.balance-e.Amount, to.balance+e.Amount
	e.Attempt, e.CAS = b.ids.Add(1), [2]uint64{from.cas, to.cas}
	message, _ := json.Marshal(e)
	body := fmt.Sprintf(`{"ops":[{"ack":{"topic":"%s-jobs","group":"tellers","receipt":%q}},%s,%s,`+
		`{"produce":{"topic":"%[1]s-ledger","value":%[5]s}}]}`,
		b.name, receipt, b.put(e.From, from), b.put(e.To, to), message)
	target, keyed := "/broker/atomic", e.Attempt%2 == 0
	if keyed {
		target = fmt.Sprint(target, "?idempotency_key=", b.name, ".", e.Attempt)
	}
	a := attempt{entry: e, call: b.now(), outcome: undone}
	code := b.send(ask, target, body, &a)
	for keyed && a.outcome == unknown && b.now()-a.call < repeatFor {
		time.Sleep(repeatPause)
		code = b.send(ask, target, body, &a)
	}
	a.ret = b.now()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.attempts = append(b.attempts, a)
	return a.outcome != done && code != "stale_receipt"
}

// send sets the outcome of a, and returns the error's code.
func (b *Bank) send(ask Ask, target, body string, a *attempt) (code string) {
	var answer struct {
		Batch     uint64 `json:"batch_id"`
		Duplicate bool
		Results   []place
	}
	r, err := ask("POST", target, body)
	switch code = r.ErrorCode(); {
	case err != nil, r.Status == 500, r.Status == 504, code == "leadership_lost":
		a.outcome = unknown
	case r.Status == 503, r.Status == 429, r.Status == 507: // which says nothing of an earlier try
	case code == "cas_mismatch", code == "stale_receipt": // an earlier try would have made this one a duplicate
		a.outcome = undone
	case r.Status != 200 || r.JSON(&answer) != nil || (answer.Duplicate && a.outcome != unknown) ||
		(!answer.Duplicate && len(answer.Results) != 4):
		b.faults.Addf("attempt %d: a wrong answer: %s", a.Attempt, &r)
		a.outcome = unknown
	default:
		a.outcome, a.batch = done, answer.Batch
		if !answer.Duplicate {
			a.place = &answer.Results[3]
		}
	}
	return code
}

// look reads the accounts one by one, and asks whether those versions hold together.
func (b *Bank) look(ask Ask) {
	var s snapshot
	var checks []string
	for n := range s.all {
		var err error
		if s.all[n], err = b.read(ask, n); err != nil {
			return
		}
		checks = append(checks,
			fmt.Sprintf(`{"check":{"namespace":%q,"key":"balance","cas":%d}}`, b.namespace(n), s.all[n].cas))
	}
	s.call = b.now()
	if testkit.Succeeded(ask("POST", "/broker/atomic", `{"ops":[`+strings.Join(checks, ",")+`]}`)) == nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.snapshots = append(b.snapshots, s)
	}
}
