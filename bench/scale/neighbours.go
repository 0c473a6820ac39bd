package main

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// neighbourhood measures what other clients cost a producer. Each load gets a new server.
type neighbourhood struct {
	clients int           // that follow or read at once
	jobs    int           // that are purged; ten times as many are delayed
	slowFor time.Duration // how long clients read slowly
	memory  string        // the server's budget
	only    string        // a part of the names of the loads to run
	facts   result.Facts
}

// scene is one load on one server.
type scene struct {
	*neighbourhood
	*trial
	admin *testkit.Client
	kafka string // the address

	waits       []time.Duration
	done, asked int // clients or jobs
	received    int // bytes, by the crowd
}

// load is what the other clients do. It prepares the server, calls scene.measure, and notes how much was done.
type load struct {
	name string
	run  func(*scene) error
}

func (n *neighbourhood) compare(out io.Writer, binaries, args []string) error {
	t := &trial{table: &table{cells: map[string]string{}}, topics: 2 * n.clients}
	for _, bin := range binaries {
		t.add(fmt.Sprintf("beside a producer, in %s; ms", n.memory), filepath.Base(bin))
		for _, l := range loads(n.only) {
			port, err := testkit.FreePort()
			if err != nil {
				return err
			}
			s := &scene{neighbourhood: n, trial: t, kafka: "127.0.0.1:" + strconv.Itoa(port)}
			o := proc.Options{
				Bin: bin, Args: slices.Concat(args, []string{"--body-bytes=8MiB", "--kafka-listen", s.kafka}),
				Env: []string{"AYDER_MEMORY_LIMIT=" + n.memory}, // a flag would stop a version that lacks it
			}
			if err := runTrial(o, t, func(*trial) error { return s.play(l) }); err != nil {
				return fmt.Errorf("%s: %s: %w", bin, l.name, err)
			}
		}
	}
	return t.print(out)
}

func (s *scene) play(l load) (err error) {
	if s.admin, err = testkit.Dial(s.server.Addr); err != nil {
		return err
	}
	defer s.admin.Close()
	s.admin.Header += "Content-Type: text/plain\r\n" // for streams
	if err := s.post(createTopic(0)); err != nil {
		return err
	}
	if err := l.run(s); err != nil {
		return err
	}
	usage, err := proc.UsageOf(s.server.Pid())
	slices.Sort(s.waits)
	p99, longest := s.waits[len(s.waits)*99/100], s.waits[len(s.waits)-1]
	s.add(l.name, fmt.Sprintf("p99 %-6s longest %-7s %4d MiB  %4d MB read  %d of %d",
		ms(p99), ms(longest), usage.RSSPeak>>20, s.received/1e6, s.done, s.asked))
	s.keepWorst(l.name, "p99", p99.Seconds()*1000)
	s.keepWorst(l.name, "longest", longest.Seconds()*1000)
	s.keepWorst(l.name, "MiB", float64(usage.RSSPeak>>20))
	return err
}

// keepWorst notes the highest figure of all loads whose names begin with the same word.
func (s *scene) keepWorst(load, figure string, value float64) {
	var kind string
	_, _ = fmt.Sscan(load, &kind)
	name, facts := kind+" "+figure, s.neighbourhood.facts
	facts[name] = []float64{slices.Max(append(facts[name], value))}
}

// measure records the producer's waits during work.
func (s *scene) measure(work func() error) error {
	c, err := testkit.Dial(s.server.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	s.waits, err = waitsDuring(c, work)
	return err
}

func (s *scene) post(target, body string) error { return s.do("POST", target, body) }

func (s *scene) do(method, target, body string) error {
	r, err := s.admin.Do(method, target, []byte(body))
	if err == nil && r.Status/100 != 2 {
		err = fmt.Errorf("%s %s: %s", method, target, &r)
	}
	return err
}

// withCrowd runs work with a crowd that is connected to addr. A client counts as served with least bytes.
func (s *scene) withCrowd(addr string, least int, work func(*crowd) error) error {
	c := &crowd{kafka: addr == s.kafka, buf: make([]byte, 256<<10)}
	defer c.close()
	if err := c.connectClients(addr, s.clients); err != nil {
		return err
	}
	err := work(c)
	s.asked = s.clients
	s.done, s.received = c.served(least)
	return err
}
