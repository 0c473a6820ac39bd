package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/pipetest"
	"ayder/test/testkit/proc"
)

// partLimit ends a measurement that hangs.
const partLimit = 10 * time.Minute

// servers is a single server or a cluster. After the first error its methods do nothing.
type servers struct {
	*cluster.Cluster
	client *cluster.Client
	ctx    context.Context
	err    error
}

// withServers runs a measurement on fresh servers.
func (c *config) withServers(nodes int, measure func(*servers)) error {
	dir, err := os.MkdirTemp(c.dir, "data")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	o := proc.Options{Bin: c.ayder, Dir: dir, Args: append([]string{cluster.IgnorePriorities}, c.flags...)}
	g, err := cluster.New(nodes, o)
	if err != nil {
		return err
	}
	if nodes == 1 {
		g.Nodes[0].Members = nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), partLimit)
	defer cancel()
	s := &servers{Cluster: g, client: g.NewClient(0), ctx: ctx}
	s.client.KeepAlive = true
	defer s.client.Close()
	if s.ok(g.Boot(ctx, g.Nodes...)) {
		measure(s)
	}
	return errors.Join(s.err, g.Kill())
}

// ok keeps the first error, and reports whether there has been none.
func (s *servers) ok(err error) bool {
	if s.err == nil {
		s.err = err
	}
	return s.err == nil
}

// call sends a request until it has a response, and decodes that into v unless it is nil.
func (s *servers) call(method, target, body string, v any) {
	if s.err != nil {
		return
	}
	r, err := s.client.Do(s.ctx, method, target, []byte(body))
	if err := testkit.Succeeded(r, err); err != nil {
		s.ok(fmt.Errorf("%s %s: %w", method, target, err))
	} else if v != nil {
		s.ok(r.JSON(v))
	}
}

func (s *servers) post(requests ...pipetest.Request) {
	for _, q := range requests {
		s.call("POST", q.Target, q.Body, nil)
	}
}

// postMany pipelines requests to a single server.
func (s *servers) postMany(conn *testkit.Client, from, to int, request func(i int) (target, body string)) {
	const atOnce = 200
	for ; from < to && s.err == nil; from += atOnce {
		var raw []byte
		n := min(atOnce, to-from)
		for i := range n {
			target, body := request(from + i)
			raw = conn.AppendRequest(raw, "POST", target, []byte(body))
		}
		s.ok(conn.Send(raw))
		for ; n > 0 && s.err == nil; n-- {
			s.ok(testkit.Succeeded(conn.Receive("POST")))
		}
	}
}

// await polls the pipeline "p" until done.
func (s *servers) await(done func(pipetest.Description) bool) pipetest.Description {
	return s.awaitNamed("p", done)
}

func (s *servers) awaitNamed(name string, done func(pipetest.Description) bool) (d pipetest.Description) {
	s.ok(testkit.Poll(s.ctx, func() bool {
		s.call("GET", "/broker/pipelines/"+name+"?consistency=leader", "", &d)
		if d.State == "failed" || d.Late+d.Lost > 0 {
			s.ok(fmt.Errorf("the pipeline has failed, or missed messages: %+v", d))
		}
		return s.err != nil || done(d)
	}))
	return d
}

// cpuDuring returns the processor time that the first server takes during work.
func (s *servers) cpuDuring(work func()) time.Duration {
	pid := s.Nodes[0].Process().Pid()
	before, errBefore := procfs.RunTime(pid)
	work()
	after, errAfter := procfs.RunTime(pid)
	s.ok(errors.Join(errBefore, errAfter))
	return after - before
}
