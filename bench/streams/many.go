package main

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const (
	appendsPerStream = 10
	singleCalls      = 100
)

// many fills streams in ten rounds, so that the appends of each lie far apart in the log.
func (s *settings) many() error {
	fmt.Fprint(s.out, "| streams of ten appends | MiB when filled | start after kill -9 | after a stop | MiB then "+
		"| one create | one append | one read |\n| ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: |\n")
	for _, streams := range []int{s.streams / 10, s.streams} {
		if err := s.with("ayder", func(server *proc.Server) error { return s.fill(server, streams) }); err != nil {
			return err
		}
	}
	return nil
}

func (s *settings) fill(server *proc.Server, streams int) error {
	err := writeAll(server.Addr, "PUT", streams, 1, nil)
	for i := 0; i < appendsPerStream && err == nil; i++ {
		err = writeAll(server.Addr, "POST", streams, 16, message)
	}
	if err != nil {
		return err
	}
	s.show(streams, "streams", "%.0f", float64(streams))
	s.show(streams, "MiB when filled", "%.0f", mib(server))
	for i, end := range []func(*proc.Server) error{(*proc.Server).Kill, (*proc.Server).Stop} {
		if err := end(server); err != nil {
			return err
		}
		began := time.Now()
		again, err := proc.Start(server.Options)
		if err != nil {
			return err
		}
		*server = *again
		s.show(streams, []string{"start after a crash", "start after a stop"}[i], "%.2f s", time.Since(began).Seconds())
	}
	s.show(streams, "MiB after a start", "%.0f", mib(server))
	return s.singles(server, streams)
}

// show prints the next cell of a row, and keeps its figure.
func (s *settings) show(streams int, name, format string, value float64) {
	size := "tenth "
	if streams == s.streams {
		size = "full "
	}
	s.facts.Add(size+name, value)
	fmt.Fprintf(s.out, "| "+format+" ", value)
}

// singles prints the median times of single calls. Each read is the first of its stream since the start.
func (s *settings) singles(server *proc.Server, streams int) error {
	c, err := dial(server.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	for _, call := range []struct {
		method string
		first  int
		body   []byte
	}{{"PUT", streams, nil}, {"POST", 0, message}, {"GET", streams / 2, nil}} {
		var times []float64
		for i := range min(singleCalls, streams/2) {
			began := time.Now()
			r, err := c.Do(call.method, pathOf(call.first+i*(streams/2/singleCalls+1)%(streams/2)), call.body)
			times = append(times, ms(time.Since(began)))
			if testkit.Succeeded(r, err) != nil {
				return testkit.Succeeded(r, err)
			}
			if call.method == "GET" && !bytes.Equal(r.Body, bytes.Repeat(message, appendsPerStream)) {
				return errors.New("a stream does not have its appends")
			}
		}
		s.show(streams, call.method, "%.2f ms", quantile(times, 0.5))
	}
	fmt.Fprintln(s.out, "|")
	return nil
}
