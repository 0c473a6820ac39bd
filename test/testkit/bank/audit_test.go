package bank

import (
	"strings"
	"testing"
)

// twoTransfers is a sound history: 5 from account 0 to 1, and then 7 from 1 to 2.
func twoTransfers() (*Bank, *Books) {
	first, second := entry{order{0, 1, 5}, 1, 0, [2]uint64{1, 1}}, entry{order{1, 2, 7}, 2, 1, [2]uint64{2, 1}}
	k := &Books{ledger: map[place]entry{{0, 0}: first, {1, 0}: second}, acked: 2}
	k.accounts = [accounts]account{{2, 995}, {3, 998}, {2, 1007}, {1, 1000}, {1, 1000}, {1, 1000}}
	b := New("b")
	b.attempts = []attempt{{first, done, 1, 2, 10, &place{0, 0}}, {second, done, 3, 4, 11, nil}}
	b.snapshots = []snapshot{{5, k.accounts}}
	return b, k
}

func TestAuditFindsEachFault(t *testing.T) {
	if b, k := twoTransfers(); b.Audit(k) != nil {
		t.Fatal(b.Audit(k))
	}
	change := func(k *Books, f func(*entry)) {
		e := k.ledger[place{1, 0}]
		f(&e)
		k.ledger[place{1, 0}] = e
	}
	for want, spoil := range map[string]func(*Bank, *Books){
		"the ledger explains":   func(_ *Bank, k *Books) { k.accounts[2] = account{1, 1000} },
		"jobs are acknowledged": func(_ *Bank, k *Books) { k.acked-- },
		"took effect twice":     func(_ *Bank, k *Books) { change(k, func(e *entry) { e.Job = 0 }) },
		"as another does":       func(_ *Bank, k *Books) { change(k, func(e *entry) { e.CAS[0] = 1 }) },
		"is not there":          func(_ *Bank, k *Books) { delete(k.ledger, place{1, 0}) },
		"was refused":           func(b *Bank, _ *Books) { b.attempts[1].outcome = undone },
		"in an earlier frame":   func(b *Bank, _ *Books) { b.attempts[0].call, b.attempts[0].ret = 5, 6 },
		"after a later one":     func(b *Bank, _ *Books) { b.attempts[0].batch = 12 },
		"with a sum of":         func(b *Bank, _ *Books) { b.snapshots[0].all[0].balance++ },
		"had replaced one":      func(b *Bank, _ *Books) { b.snapshots[0].all[2].cas = 1 },
	} {
		b, k := twoTransfers()
		spoil(b, k)
		if err := b.Audit(k); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}
