// Package linear is a load that records every request and response, and the proof that a cluster has behaved like a
// single log that loses nothing. The simulation and tools/histcheck bring the cluster and the faults.
//
// Clients append messages, with idempotency keys, with expected_offset (compare and set) and without, read the leader
// and the followers, and commit a group's offsets, through all nodes, following redirects by themselves. Two of three
// take their keys from a session, as the libraries do. Others put, compare and set, delete and read keys, or compete
// for a writer's position. Tellers move amounts between keys with atomic requests (package bank).
//
// The verdict is an error if porcupine finds a history not linearizable, and there is then a picture of it; if an
// acknowledged message is not on every node, at its offset, with its bytes; if one occurs twice; if a follower ever
// showed what is not in the log; or if an atomic request took effect in part, twice or out of order.
package linear

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/audit"
	"ayder/test/testkit/bank"
)

// Options say what a Load does. A kind of client of which there are none is left out.
type Options struct {
	Name  string   // begins the names of its topics and namespaces
	Addrs []string // of the nodes
	Seed  uint64

	Clients, KeyClients, Writers, Tellers int

	Pause  time.Duration // of each client between two operations, on average
	Length time.Duration // about how long Run will take

	Sleep func(time.Duration) // makes those pauses, if it is not nil

	Expiry   bool   // some keys expire, which needs clocks that are right
	OnAnswer func() // is told of each success, on the client's goroutine; it may be nil
}

// Load is for one run: Open, Run, and Judge when the faults are over.
type Load struct {
	Options
	world     *world
	keys      *kvWorld
	positions positions
	bank      *bank.Bank
	faults    *audit.Faults

	history history
	kvOps   []kvOp
}

// New returns a load that has made no request yet.
func New(o Options) *Load {
	l := &Load{Options: o, bank: bank.New(o.Name + "-bank"), faults: &audit.Faults{}}
	l.world = newWorld(o.Seed, o.Addrs, int64(o.Clients)*int64(o.Length/o.Pause)+1, o.Pause, l.faults)
	l.world.name, l.world.onAnswer = o.Name, o.OnAnswer
	if o.Sleep != nil {
		l.world.sleep = o.Sleep
	}
	l.keys = newKVWorld(l.world, o.Expiry)
	return l
}

// Open makes the topics, with as many tries as it takes for a leader to be there.
func (l *Load) Open() error {
	body := fmt.Sprintf(`{"name":%q,"partitions":%d}`, l.Name, partitionsAll)
	return l.persist(func(ask bank.Ask) error {
		if l.Tellers > 0 {
			if err := l.bank.Open(ask); err != nil {
				return err
			}
		}
		if l.Clients == 0 {
			return nil
		}
		return testkit.Succeeded(ask("POST", "/broker/topics", body))
	})
}

// Run returns when done is closed, and every client has finished its operation.
func (l *Load) Run(done <-chan struct{}) {
	var clients sync.WaitGroup
	lists, kvLists := make([][]op, l.Clients), make([][]kvOp, l.KeyClients)
	for i := range lists {
		clients.Go(func() { lists[i] = newClient(l.world, i).run(done) })
	}
	for i := range kvLists {
		clients.Go(func() { kvLists[i] = newKVClient(l.keys, i).run(done) })
	}
	for i := range l.Writers {
		clients.Go(func() { l.positions.work(l.world, i, done) })
	}
	for i := range l.Tellers {
		clients.Go(func() { l.transfer(i, done) })
	}
	clients.Wait()
	l.history, l.kvOps = join(lists), slices.Concat(kvLists...)
}

// Err returns the wrong answers so far. Judge includes them.
func (l *Load) Err() error { return l.faults.Err() }

// Judge writes once more, reads the leader and the nodes at addrs, and searches the histories. It prints what those
// were, and leaves pictures and the history of a failure in dir.
func (l *Load) Judge(addrs []string, out io.Writer, dir string) error {
	l.world.addresses = addrs
	fmt.Fprintf(out, "%-20s %9s %9s %9s %9s\n",
		"operations", outcomeNames[0], outcomeNames[1], outcomeNames[2], outcomeNames[3])
	var errs []error
	if l.Clients > 0 {
		errs = append(errs, l.judgeLog(out, dir))
	}
	if l.KeyClients > 0 {
		errs = append(errs, l.judgeKeys(out, dir))
	}
	if l.Writers > 0 {
		errs = append(errs, l.judgeWriters(out, dir))
	}
	if l.Tellers > 0 {
		errs = append(errs, l.auditBank(out))
	}
	if err := errors.Join(l.Err(), errors.Join(errs...)); err != nil {
		return errors.Join(err, l.writeHistory(dir))
	}
	return nil
}

func (l *Load) judgeLog(out io.Writer, dir string) error {
	if err := l.writeOnceMore(); err != nil {
		return err
	}
	leading, err := l.readLeader()
	if err != nil {
		return err
	}
	for _, address := range l.world.addresses {
		log, err := l.readNode(address, leading)
		if err != nil {
			return err
		}
		compare(l.faults, "the leader's answer", address, leading, log)
	}
	places := l.history.audit(l.faults, leading, l.Seed)
	l.history.followers(l.faults, leading.ids(l.Seed))

	printTally(out, l.history)
	gap, at := l.history.writeGap()
	fmt.Fprintf(out, "longest time without an acknowledged write: %v, from %.2f s on; %d partitions; %d messages\n",
		time.Duration(gap).Round(time.Millisecond), time.Duration(at).Seconds(), l.used(), len(places))
	bad, count, err := search(l.history.resolve(places), dir)
	fmt.Fprintf(out, "%d histories searched, %d not found linearizable\n", count, len(bad))
	for _, v := range bad {
		l.faults.Addf("%s", v)
	}
	return err
}

func (l *Load) judgeKeys(out io.Writer, dir string) error {
	if err := l.readKeys(); err != nil {
		return err
	}
	printKV(out, l.kvOps)
	bad, count := searchKV(openKV(l.kvOps), dir)
	fmt.Fprintf(out, "%d keys searched, %d not found linearizable\n", count, len(bad))
	for _, text := range bad {
		l.faults.Addf("%s", text)
	}
	return nil
}

func (l *Load) judgeWriters(out io.Writer, dir string) error {
	if err := l.positions.collect(l.world); err != nil {
		return err
	}
	l.positions.check(l.faults, dir)
	fmt.Fprintf(out, "%d operations on writers searched, with %d moves\n",
		len(l.positions.ops), len(l.positions.stored))
	return nil
}

func (l *Load) writeHistory(dir string) error {
	var text strings.Builder
	for i := range l.history {
		o := &l.history[i]
		fmt.Fprintf(&text, "%10.6f %10.6f %s: %s, %s\n",
			time.Duration(o.call).Seconds(), time.Duration(o.ret).Seconds(), o.where(), o.outcome, o.describe())
	}
	for _, o := range l.kvOps {
		fmt.Fprintf(&text, "%10.6f %10.6f key %d: %s\n",
			time.Duration(o.call).Seconds(), time.Duration(o.ret).Seconds(), o.key, o.describe())
	}
	return os.WriteFile(filepath.Join(dir, "history.txt"), []byte(text.String()), 0o644)
}
