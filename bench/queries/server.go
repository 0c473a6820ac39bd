package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const (
	topicBytes = 200e6
	batchBytes = 256 << 10
	partitions = 4
	timeoutMs  = 60_000
)

const otherBuild = "other build"

// server is a build of ayder that is running.
type server struct {
	*proc.Server
	variant
	client *testkit.Client
}

// build is a program, and how it is to have the messages.
type build struct {
	variant
	bin string
}

// withServers runs a measurement on a fresh server, which comes first, and on one of the other build if there is one.
func (c *config) withServers(measure func([]*server) error) error {
	builds := []build{{variant{name: "Ayder"}, c.ayder}}
	if c.old != "" {
		builds = append(builds, build{variant{name: otherBuild}, c.old})
	}
	return c.withBuilds(builds, measure)
}

// withBuilds runs a measurement on a fresh server of each.
func (c *config) withBuilds(builds []build, measure func([]*server) error) (err error) {
	var servers []*server
	for _, b := range builds {
		s := &server{variant: b.variant}
		o := proc.Options{Bin: b.bin, Args: c.flags, Env: b.env}
		if b.flags != nil {
			var dir string
			if dir, err = os.MkdirTemp(c.dir, "store"); err != nil {
				return err
			}
			o.Args = slices.Concat(c.flags, b.flags(dir))
		}
		if o.Dir, err = os.MkdirTemp(c.dir, "data"); err != nil {
			return err
		}
		if s.Server, err = proc.Start(o); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.Kill(), os.RemoveAll(o.Dir)) }()
		if s.client, err = testkit.Dial(s.Addr); err != nil {
			return err
		}
		defer s.client.Close()
		servers = append(servers, s)
	}
	return measure(servers)
}

// fill gives all servers the same messages of a shape, and returns them as lines.
func (c *config) fill(servers []*server, sh shape) (lines []byte, err error) {
	for _, s := range servers {
		err = errors.Join(err, s.client.CreateTopic(sh.name, partitions))
	}
	r, size := rand.New(rand.NewPCG(1, 2)), topicBytes/c.shrink
	lines = make([]byte, 0, size+2*batchBytes)
	for i, batch := 0, 0; len(lines) < size && err == nil; batch++ {
		from := len(lines)
		for ; len(lines)-from < batchBytes; i++ {
			lines = append(sh.appendLine(lines, i, r), '\n')
		}
		for _, s := range servers {
			_, failed := s.client.ProduceLines(sh.name, batch%partitions, lines[from:])
			err = errors.Join(err, failed)
		}
	}
	return lines, err
}

// request is a query as the server takes it.
type request struct{ target, body string }

func (q question) asSQL(topic string) request {
	return request{fmt.Sprint("/broker/sql?timeout_ms=", timeoutMs), fmt.Sprintf(q.sql, `"`+topic+`"`)}
}

func (q question) asJSON(topic string) request {
	target := fmt.Sprint("/broker/query?timeout_ms=", timeoutMs)
	return request{target, fmt.Sprintf(`{"source":{"topic":%q},%s}`, topic, q.json)}
}

// response is that to a query of either form.
type response struct {
	Rows, Aggregates []row
	Truncated        bool
}

// ask returns the rows of a query, and the CPU time that the server has taken meanwhile.
func (s *server) ask(q request) ([]row, time.Duration, error) {
	var r response
	before, errBefore := procfs.RunTime(s.Pid())
	err := s.client.Call("POST", q.target, []byte(q.body), &r)
	after, errAfter := procfs.RunTime(s.Pid())
	if r.Truncated {
		err = errors.New("the result is truncated")
	}
	return append(r.Rows, r.Aggregates...), after - before, errors.Join(err, errBefore, errAfter)
}
