package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"ayder/bench/peers"
	"ayder/bench/procfs"
	"ayder/test/testkit"
)

const batchLines, batchWriters = 100, 16

type ayder struct{ edge, centre *peers.Process }

func (s *sites) startServer(name string, flags ...string) (*peers.Process, error) {
	addr, err := testkit.FreeAddr()
	if err != nil {
		return nil, err
	}
	return s.start(peers.Ayder(name, s.ayder, addr, filepath.Join(s.data, name), flags...))
}

// newAyder gives the edge the centre under many names, since each remote has connections of its own.
func newAyder(s *sites) (a ayder, err error) {
	if a.centre, err = s.startServer("centre"); err != nil {
		return a, err
	}
	addr, err := s.line.open(a.centre.Addr)
	file, token := filepath.Join(s.data, "remotes"), filepath.Join(s.data, "token")
	var remotes []byte
	for i := range max(s.edges, 1) {
		remotes = fmt.Appendf(remotes, "centre-%d http://%s token-file=%s\n", i, addr, token)
	}
	if err = cmp.Or(err, os.WriteFile(file, remotes, 0o600), os.WriteFile(token, []byte("dev"), 0o600)); err != nil {
		return a, err
	}
	if a.edge, err = s.startServer("edge", "--remotes-file", file); err != nil {
		return a, err
	}
	s.target = []string{"-addr", a.edge.Addr}
	return a, createTopic(a.edge, "readings")
}

func startAyder(s *sites, backlog int) (copier, error) {
	a, err := newAyder(s)
	if err != nil {
		return nil, err
	}
	var bodies [][]byte
	for lines := range slices.Chunk(readings, batchLines) {
		bodies = append(bodies, []byte(strings.Join(lines, "\n")))
	}
	var writers sync.WaitGroup
	errs, start := make([]error, batchWriters), time.Now()
	for w := range batchWriters {
		c, err := testkit.Dial(a.edge.Addr)
		if err != nil {
			return nil, err
		}
		writers.Go(func() {
			defer c.Close()
			for i := w; i*batchLines < backlog && errs[w] == nil; i += batchWriters {
				_, errs[w] = c.ProduceLines("readings", 0, bodies[i%len(bodies)])
			}
		})
	}
	writers.Wait()
	s.facts.Add(written, float64(backlog)/time.Since(start).Seconds()/1000)
	return a, errors.Join(errs...)
}

func call(p *peers.Process, method, target, body string) error {
	return testkit.Succeeded(testkit.Ask(p.Addr, method, target, []byte(body)))
}

func createTopic(p *peers.Process, name string) error {
	return call(p, "POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":1}`, name))
}

func (a ayder) link(name string, remote int, into string) error {
	return call(a.edge, "PUT", "/broker/links/"+name,
		fmt.Sprintf(`{"remote":"centre-%d","push":"readings","into":%q}`, remote, into))
}

func (a ayder) begin(name string) error {
	return cmp.Or(createTopic(a.centre, name), a.link(name, 0, name))
}

func (a ayder) end(name string) error { return call(a.edge, "DELETE", "/broker/links/"+name, "") }

func (a ayder) arrived(name string) (int, error) {
	var topic struct {
		List [1]struct{ Messages int } `json:"partition_list"`
	}
	r, err := testkit.Ask(a.centre.Addr, "GET", "/broker/topics/"+name, nil)
	err = cmp.Or(testkit.Succeeded(r, err), r.JSON(&topic))
	return topic.List[0].Messages, err
}

// idleEdges has one process stand for all edges, with a link for each.
func idleEdges(s *sites) error {
	a, err := newAyder(s)
	if err != nil {
		return err
	}
	err = cmp.Or(createTopic(a.centre, "all"), call(a.edge, "POST", "/broker/topics/readings/produce", readings[0]))
	for i := 0; i < s.edges && err == nil; i++ {
		err = a.link(fmt.Sprint("edge-", i), i, "all")
	}
	if err != nil {
		return err
	}
	if n, err := (trial{copier: a}).await("all", s.edges, patience); n != s.edges {
		return cmp.Or(err, fmt.Errorf("%d readings have arrived from %d edges", n, s.edges))
	}
	before, err := procfs.RunTime(a.centre.Pid())
	time.Sleep(s.idle)
	after, late := procfs.RunTime(a.centre.Pid())
	s.facts.Add(idleCost, 100*(after-before).Seconds()/s.idle.Seconds())
	return cmp.Or(err, late)
}
