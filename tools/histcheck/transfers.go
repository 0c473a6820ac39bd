package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/bank"
)

const (
	tellers      = 3
	tellerStream = 6000

	bankName      = "bank"
	keyedTransfer = "/broker/atomic?idempotency_key="
)

var errNoAnswer = errors.New("no answer")

// teller returns a client of the bank that asks any node, and what closes it.
func (r *trial) teller(number int) (ask bank.Ask, random *rand.Rand, end func()) {
	c := newClient(r.world, tellerStream+number, r.network.dial)
	send := func(method, target string, body []byte) (testkit.Response, outcome) {
		if attempt, keyed := strings.CutPrefix(target, keyedTransfer+bankName); keyed { // Its numbers rise.
			return c.askKeyed(c.pickNode(), keyedTransfer+c.sessionName()+attempt, body)
		}
		return c.caller.ask(c.addresses[c.pickNode()], method, target, body)
	}
	return func(method, target, body string) (testkit.Response, error) {
		answer, out := send(method, target, []byte(body))
		if out == outcomeRefused {
			time.Sleep(pauseRefused)
		}
		if answer.Status == 0 || answer.Status == 307 || answer.ErrorCode() == codeUncertain {
			return answer, errNoAnswer
		}
		return answer, nil
	}, c.random, c.caller.close
}

// transfer works in the bank until done.
func (r *trial) transfer(number int, done <-chan struct{}) {
	ask, random, end := r.teller(number)
	defer end()
	for {
		select {
		case <-done:
			return
		case <-time.After(time.Duration(random.Int64N(4*int64(r.world.pause) + 1))):
			r.bank.Step(ask, random)
		}
	}
}

// inBank repeats something until it succeeds.
func (r *trial) inBank(do func(bank.Ask) error) (err error) {
	ask, _, end := r.teller(tellers)
	defer end()
	testkit.Within(recoveryWait, func() bool { err = do(ask); return err == nil })
	return err
}

// auditBank has the last jobs done, and judges the atomic requests.
func (r *trial) auditBank() error {
	var books *bank.Books
	err := r.inBank(func(ask bank.Ask) (err error) {
		if !r.bank.Finish(ask) {
			return errors.New("the bank's jobs are not all acknowledged")
		}
		books, err = r.bank.Read(ask)
		return err
	})
	fmt.Fprintln(r.out, r.bank)
	if err == nil {
		if err := r.bank.Audit(books); err != nil {
			r.faults.Addf("%v", err)
		}
	}
	return err
}
