package linear

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/bank"
)

const (
	tellerStream  = 6000
	keyedTransfer = "/broker/atomic?idempotency_key="
)

var errNoAnswer = errors.New("no answer")

// teller returns a client of the bank that asks any node, and what closes it.
func (l *Load) teller(number int) (ask bank.Ask, random *rand.Rand, end func()) {
	c := newClient(l.world, tellerStream+number)
	send := func(method, target string, body []byte) (testkit.Response, outcome) {
		if attempt, keyed := strings.CutPrefix(target, keyedTransfer+l.Name+"-bank"); keyed {
			// Its numbers rise.
			return c.askKeyed(c.pickNode(), keyedTransfer+c.sessionName()+attempt, body)
		}
		return c.caller.ask(c.addresses[c.pickNode()], method, target, body)
	}
	return func(method, target, body string) (testkit.Response, error) {
		answer, out := send(method, target, []byte(body))
		c.report(out)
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
func (l *Load) transfer(number int, done <-chan struct{}) {
	ask, random, end := l.teller(number)
	defer end()
	for l.world.rest(done, random, 0, 4*l.world.pause) {
		l.bank.Step(ask, random)
	}
}

// persist repeats something until it succeeds.
func (l *Load) persist(do func(bank.Ask) error) (err error) {
	ask, _, end := l.teller(l.Tellers)
	defer end()
	testkit.Within(recoveryWait, func() bool { err = do(ask); return err == nil })
	return err
}

// auditBank has the last jobs done, and judges the atomic requests.
func (l *Load) auditBank(out io.Writer) error {
	var books *bank.Books
	err := l.persist(func(ask bank.Ask) (err error) {
		if !l.bank.Finish(ask) {
			return errors.New("the bank's jobs are not all acknowledged")
		}
		books, err = l.bank.Read(ask)
		return err
	})
	fmt.Fprintln(out, l.bank)
	if err == nil {
		if err := l.bank.Audit(books); err != nil {
			l.faults.Addf("%v", err)
		}
	}
	return err
}
