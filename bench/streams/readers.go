package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const readersPerStream = 10

// follow has readers wait for server-sent events, and appends to one stream after the other.
func (s *settings) follow() error {
	if _, err := proc.RaiseFiles(uint64(s.readers) + 1000); err != nil {
		return err
	}
	type figures struct{ before, after, p50, p99 []float64 }
	all := map[string]*figures{"ayder": {}, "reference": {}}
	for range s.rounds {
		for _, name := range s.servers() {
			f := all[name]
			err := s.with(name, func(server *proc.Server) error {
				if err := writeAll(server.Addr, "PUT", s.readers/readersPerStream, 1, nil); err != nil {
					return err
				}
				f.before = append(f.before, mib(server))
				times, memory, err := s.deliver(server)
				if err == nil {
					f.after = append(f.after, memory)
					f.p50, f.p99 = append(f.p50, quantile(times, 0.5)), append(f.p99, quantile(times, 0.99))
				}
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	s.facts.Add("readers", float64(s.readers))
	fmt.Fprintf(s.out, "| %d readers of %d streams | MiB without them | with them | append to last reader, p50 "+
		"| p99 |\n| --- | ---: | ---: | ---: | ---: |\n", s.readers, s.readers/readersPerStream)
	for _, name := range s.servers() {
		f := all[name]
		s.facts.Add(name+" MiB", f.after...)
		s.facts.Add(name+" p50", f.p50...)
		s.facts.Add(name+" p99", f.p99...)
		fmt.Fprintf(s.out, "| %s | %.0f | %.0f | %.2f ms | %.2f ms |\n",
			name, quantile(f.before, 0.5), quantile(f.after, 0.5), quantile(f.p50, 0.5), quantile(f.p99, 0.5))
	}
	return nil
}

// deliver returns how many milliseconds each append took to its last reader, and the server's memory after all.
func (s *settings) deliver(server *proc.Server) (times []float64, memory float64, err error) {
	streams := s.readers / readersPerStream
	readers := make([]*bufio.Reader, streams*readersPerStream)
	for i := range readers {
		c, err := net.Dial("tcp", server.Addr)
		if err != nil {
			return nil, 0, err
		}
		defer c.Close()
		readers[i] = bufio.NewReaderSize(c, 1024)
		_, err = fmt.Fprintf(c, "GET %s?offset=now&live=sse HTTP/1.1\r\nHost: h\r\n\r\n", pathOf(i/readersPerStream))
		err = errors.Join(err, c.SetDeadline(time.Now().Add(testkit.HangGuard)),
			awaitLine(readers[i], []byte("upToDate")))
		if err != nil {
			return nil, 0, err
		}
	}
	writer, err := dial(server.Addr)
	if err != nil {
		return nil, 0, err
	}
	defer writer.Close()
	for i := range streams {
		began := time.Now()
		err := writer.Send(writer.AppendRequest(nil, "POST", pathOf(i), message))
		for _, r := range readers[i*readersPerStream:][:readersPerStream] {
			err = errors.Join(err, awaitLine(r, message))
		}
		times = append(times, ms(time.Since(began)))
		if err = errors.Join(err, testkit.Succeeded(writer.Receive("POST"))); err != nil {
			return nil, 0, err
		}
	}
	return times, mib(server), nil
}

func awaitLine(r *bufio.Reader, text []byte) error {
	for {
		if line, err := r.ReadSlice('\n'); err != nil || bytes.Contains(line, text) {
			return err
		}
	}
}
