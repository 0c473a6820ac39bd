package main

import (
	"cmp"
	"fmt"

	"ayder/test/testkit"
	"ayder/test/testkit/bank"
)

// atomicClient has a bank of its own, whose requests share their rounds with those of the others.
type atomicClient struct {
	*client
	bank   *bank.Bank
	opened bool
	failed error // the bank would put up with it
}

func newAtomicClient(c *client) workload { return &atomicClient{client: c, bank: bank.New(c.name)} }

func (a *atomicClient) ask(method, target, body string) (testkit.Response, error) {
	r, err := a.do(request{method: method, target: target, body: []byte(body)}, 200, 201, 409)
	a.failed = cmp.Or(a.failed, err)
	return r, err
}

func (a *atomicClient) step() error {
	if !a.opened {
		a.opened = true
		return a.bank.Open(a.ask)
	}
	a.bank.Step(a.ask, a.random)
	if a.oneIn(50) {
		return a.audit()
	}
	return a.failed
}

func (a *atomicClient) audit() error {
	if !a.opened {
		return nil
	}
	if !a.bank.Finish(a.ask) {
		return cmp.Or(a.failed, fmt.Errorf("%s has jobs left", a.name))
	}
	books, err := a.bank.Read(a.ask)
	if err != nil {
		return err
	}
	return cmp.Or(a.failed, a.bank.Audit(books))
}
