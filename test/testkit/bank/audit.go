package bank

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"ayder/test/testkit"
	"ayder/test/testkit/audit"
)

// Books are what a server at rest holds of a bank.
type Books struct {
	accounts [accounts]account
	ledger   map[place]entry
	acked    uint64
}

// Transfers is how many the ledger has.
func (k *Books) Transfers() int { return len(k.ledger) }

func (b *Bank) jobs(ask Ask) (ordered, acked uint64, err error) {
	var topic struct {
		Partitions []struct {
			Next uint64 `json:"next_offset"`
		} `json:"partition_list"`
	}
	var queue struct{ Totals struct{ Acked uint64 } }
	err = cmp.Or(get(ask, "/broker/topics/"+b.name+"-jobs?consistency=leader", &topic),
		get(ask, b.queue()+"?consistency=leader", &queue))
	for _, p := range topic.Partitions {
		ordered += p.Next
	}
	return ordered, queue.Totals.Acked, err
}

// Read reads the books, while no teller works.
func (b *Bank) Read(ask Ask) (k *Books, err error) {
	k = &Books{ledger: map[place]entry{}}
	for n := range k.accounts {
		if k.accounts[n], err = b.read(ask, n); err != nil {
			return nil, err
		}
	}
	for p := range uint64(partitions) {
		for page := (testkit.Page{Truncated: true}); page.Truncated; {
			target := fmt.Sprintf("/broker/consume/%s-ledger/audit/%d?consistency=leader&encoding=b64&offset=%d",
				b.name, p, page.Next)
			page = testkit.Page{}
			if err := get(ask, target, &page); err != nil {
				return nil, err
			}
			for _, m := range page.Messages {
				var e entry
				if err := json.Unmarshal(m.ValueB64, &e); err != nil {
					return nil, err
				}
				k.ledger[place{p, m.Offset}] = e
			}
		}
	}
	_, k.acked, err = b.jobs(ask)
	return k, err
}

// version names a state of an account.
type version struct {
	account int
	cas     uint64
}

// Check fails if the books show a request in part, or a job that took effect twice.
func (k *Books) Check() error {
	var f audit.Faults
	jobs, replaced := map[uint64]bool{}, map[version]bool{}
	var want [accounts]account
	for n := range want {
		want[n] = account{k.accounts[n].cas, opening}
	}
	for _, e := range k.ledger { // A new key begins above the versions of deleted ones, so not always at 1.
		want[e.From].cas, want[e.To].cas = min(want[e.From].cas, e.CAS[0]), min(want[e.To].cas, e.CAS[1])
	}
	for _, e := range k.ledger {
		if jobs[e.Job] {
			f.Addf("job %d took effect twice", e.Job)
		}
		jobs[e.Job] = true
		for i, n := range [2]int{e.From, e.To} {
			if v := (version{n, e.CAS[i]}); replaced[v] || v.cas >= k.accounts[n].cas {
				f.Addf("attempt %d replaces cas %d of account %d, as another does or nothing has", e.Attempt, v.cas, n)
			} else {
				replaced[v] = true
			}
			want[n] = account{want[n].cas + 1, want[n].balance + (2*i-1)*e.Amount}
		}
	}
	if want != k.accounts { // what the ledger explains has a constant sum
		f.Addf("the ledger explains %v, but the accounts are %v", want, k.accounts)
	}
	if k.acked != uint64(len(k.ledger)) {
		f.Addf("%d jobs are acknowledged, and the ledger has %d", k.acked, len(k.ledger))
	}
	return f.Err()
}

// Audit is Check, and holds the books against all that the tellers were told. The order of the frames must be that of
// each account's versions and of real time, so the requests are strictly serializable.
func (b *Bank) Audit(k *Books) error {
	var f audit.Faults
	stored := map[uint64]place{}
	for at, e := range k.ledger {
		stored[e.Attempt] = at
	}
	var acked []attempt
	for _, a := range b.attempts {
		switch at, is := stored[a.Attempt]; {
		case a.outcome == undone && is:
			f.Addf("attempt %d was refused, and is at %v", a.Attempt, at)
		case a.outcome != done:
		case !is || (a.place != nil && *a.place != at):
			f.Addf("attempt %d was acknowledged at %v, and is not there", a.Attempt, a.place)
		default:
			acked = append(acked, a)
		}
	}
	checkOrder(&f, acked)
	for _, s := range b.snapshots {
		s.check(&f, acked)
	}
	return errors.Join(b.faults.Err(), k.Check(), f.Err())
}

// checkOrder goes through the frames. Requests may share one.
func checkOrder(f *audit.Faults, acked []attempt) {
	slices.SortFunc(acked, func(a, b attempt) int { return cmp.Compare(a.batch, b.batch) })
	var latest, latestBefore attempt // to be sent, of all so far and of those in earlier frames
	var highest, highestBefore [accounts]uint64
	for i, a := range acked {
		if i > 0 && a.batch != acked[i-1].batch {
			latestBefore, highestBefore = latest, highest
		}
		if a.ret < latestBefore.call {
			f.Addf("attempt %d was sent after %d was answered, and is in an earlier frame",
				latestBefore.Attempt, a.Attempt)
		}
		if a.call > latest.call {
			latest = a
		}
		for j, n := range [2]int{a.From, a.To} {
			highest[n] = max(highest[n], a.CAS[j])
			if a.CAS[j] <= highestBefore[n] {
				f.Addf("attempt %d replaces cas %d of account %d after a later one", a.Attempt, a.CAS[j], n)
			}
		}
	}
}

func (s *snapshot) check(f *audit.Faults, acked []attempt) {
	sum := 0
	for _, a := range s.all {
		sum += a.balance
	}
	if sum != accounts*opening {
		f.Addf("the accounts %v held together, with a sum of %d", s.all, sum)
	}
	for _, a := range acked {
		if a.ret < s.call && (s.all[a.From].cas <= a.CAS[0] || s.all[a.To].cas <= a.CAS[1]) {
			f.Addf("the accounts %v held together after attempt %d had replaced one", s.all, a.Attempt)
		}
	}
}

// String counts what has happened.
func (b *Bank) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var n [unknown + 1]int
	duplicates := 0
	for _, a := range b.attempts {
		n[a.outcome]++
		if a.outcome == done && a.place == nil {
			duplicates++
		}
	}
	return fmt.Sprintf("atomic transfers: %d done (%d as duplicates), %d refused, %d unknown; %d snapshots",
		n[done], duplicates, n[undone], n[unknown], len(b.snapshots))
}
