package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit"
)

type bench struct {
	*config
	server *server
	flink  *flink // nil: Ayder alone
}

// contestant is a way to run a query.
type contestant struct {
	name  string
	costs *[]cost
	rows  *expected // in the topic of the query's name; nil: none
	run   func(*testkit.Client) (cost, error)
}

func (b *bench) measureAll(out io.Writer) error {
	if err := b.server.with(b.server.load); err != nil {
		return err
	}
	var all []*outcome
	for _, q := range b.queries {
		o, err := b.measure(q)
		if err != nil {
			return fmt.Errorf("%s: %w", q.name, err)
		}
		fmt.Fprintln(out, b.progress(o))
		all = append(all, o)
	}
	if b.flink == nil {
		return nil
	}
	fmt.Fprint(out, "\n", b.table(all))
	if b.page == "" {
		return nil
	}
	return os.WriteFile(b.page, []byte(b.pageOf(all)), 0o644)
}

// measure has the systems take turns. Their first round warms them up, and has every row checked.
func (b *bench) measure(q query) (*outcome, error) {
	ours := b.server.expected(q)
	o := &outcome{query: q, rows: ours.count}
	all := []contestant{
		{"Ayder", &o.ayder, &ours, func(c *testkit.Client) (cost, error) { return b.server.run(c, q, ours) }},
	}
	if b.flink != nil {
		theirs := expect(q, b.server.events, math.MaxInt64) // the end of the input closes its windows
		all = append(all,
			contestant{"Flink", &o.flink, &theirs, func(*testkit.Client) (cost, error) {
				return b.flink.run(q, q.name)
			}},
			contestant{"Flink without a sink", &o.blackhole, nil, func(*testkit.Client) (cost, error) {
				return b.flink.run(q, blackhole)
			}})
	}
	for round := range 1 + b.rounds {
		for _, c := range all {
			if round == 0 && c.rows == nil {
				continue // the run with a sink has warmed up the same code
			}
			spent, err := b.turn(c, q, round == 0)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", c.name, err)
			}
			if round > 0 {
				*c.costs = append(*c.costs, spent)
			}
		}
	}
	return o, nil
}

// turn runs a query into a new topic, and checks all its rows or only their number.
func (b *bench) turn(c contestant, q query, everyRow bool) (spent cost, _ error) {
	if c.rows == nil {
		return c.run(nil)
	}
	err := b.server.with(func(conn *testkit.Client) (err error) {
		if err := errors.Join(createTopic(conn, q.name, q.key != ""), b.settle()); err != nil {
			return err
		}
		spent, err = c.run(conn)
		return err
	})
	if err != nil {
		return spent, err
	}
	return spent, b.server.with(func(conn *testkit.Client) error {
		check := c.rows.checkCount
		if everyRow {
			check = c.rows.check
		}
		return errors.Join(check(conn, q.name), conn.Call("DELETE", "/broker/topics/"+q.name, nil, nil))
	})
}

// settle waits up to a few seconds for the server to finish what earlier runs have left it to do.
func (b *bench) settle() error {
	const pause = 100 * time.Millisecond
	before := time.Duration(-pause)
	for range 50 {
		now, err := procfs.RunTime(b.server.Pid())
		if err != nil || now-before < pause/20 {
			return err
		}
		before = now
		time.Sleep(pause)
	}
	return nil
}
