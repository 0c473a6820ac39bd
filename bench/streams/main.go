// Command streams measures durable streams: appends beside produce, the way from an append to its last reader, and a
// million small streams.
//
//	tools/streams/install.sh --include=dev
//	go run ./bench/streams -reference tools/streams/reference.mjs bin/ayder
//
// It prints Markdown tables. The part appends needs wrk.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

type settings struct {
	ayder, reference string
	rounds           int
	duration         time.Duration
	readers, streams int
	out              io.Writer
	facts            result.Facts
}

func main() {
	s := settings{out: os.Stdout, facts: result.Facts{}}
	parts := flag.String("parts", "appends readers many", "what to measure")
	flag.StringVar(&s.reference, "reference", "", "script that starts the protocol's reference server; empty: none")
	flag.IntVar(&s.rounds, "rounds", 5, "in which the servers take turns")
	flag.DurationVar(&s.duration, "d", 2*time.Second, "of one measurement")
	flag.IntVar(&s.readers, "readers", 10_000, "ten for each stream")
	flag.IntVar(&s.streams, "streams", 1_000_000, "of the part many, which measures a tenth of them too")
	file := flag.String("json", "", "`file` for the figures")
	flag.Parse()
	s.ayder = flag.Arg(0)
	if flag.NArg() != 1 || s.rounds < 1 || s.readers < 10 || s.streams < 100 {
		flag.Usage()
		os.Exit(2)
	}
	if err := errors.Join(s.run(strings.Fields(*parts)), s.facts.Save(*file)); err != nil {
		fmt.Fprintln(os.Stderr, "streams:", err)
		os.Exit(1)
	}
}

func (s *settings) run(parts []string) error {
	for _, name := range parts {
		part := map[string]func() error{"appends": s.appends, "readers": s.follow, "many": s.many}[name]
		if part == nil {
			return fmt.Errorf("unknown part %q", name)
		}
		if err := part(); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		fmt.Fprintln(s.out)
	}
	return nil
}

func (s *settings) servers() []string {
	if s.reference == "" {
		return []string{"ayder"}
	}
	return []string{"ayder", "reference"}
}

// with runs f on a new server of that name.
func (s *settings) with(name string, f func(*proc.Server) error) error {
	dir, err := os.MkdirTemp("", "ayder-streams")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var server *proc.Server
	if name == "ayder" {
		server, err = proc.Start(proc.Options{Bin: s.ayder, Dir: dir})
	} else {
		server, err = s.startReference(dir)
	}
	if err != nil {
		return err
	}
	return errors.Join(f(server), server.Kill())
}

func (s *settings) startReference(dir string) (*proc.Server, error) {
	port, err := testkit.FreePort()
	if err != nil {
		return nil, err
	}
	p, err := proc.Spawn(proc.Command{Argv: []string{"node", s.reference, strconv.Itoa(port), dir}, Env: os.Environ()})
	if err != nil {
		return nil, err
	}
	server := &proc.Server{Process: p, Addr: testkit.Loopback + ":" + strconv.Itoa(port)}
	err = p.Await(context.Background(), func() bool {
		c, err := testkit.Dial(server.Addr)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, p.Log())
	}
	return server, nil
}

var message = []byte(strings.Repeat("x", 64))

func pathOf(stream int) string { return fmt.Sprintf("/v1/stream/chat/%08x", uint32(stream)*2654435761) }

func dial(addr string) (*testkit.Client, error) {
	c, err := testkit.Dial(addr)
	if err == nil {
		c.Header += "Content-Type: text/plain\r\n"
	}
	return c, err
}

// writeAll sends one request to each of so many streams, over 64 connections and depth requests deep.
func writeAll(addr, method string, streams, depth int, body []byte) error {
	const conns = 64
	errs := make([]error, conns)
	var all sync.WaitGroup
	for n := range conns {
		all.Go(func() {
			c, err := dial(addr)
			errs[n] = err
			if err != nil {
				return
			}
			defer c.Close()
			for next := n; next < streams && errs[n] == nil; {
				var requests []byte
				sent := 0
				for ; sent < depth && next < streams; sent, next = sent+1, next+conns {
					requests = c.AppendRequest(requests, method, pathOf(next), body)
				}
				for errs[n] = c.Send(requests); sent > 0 && errs[n] == nil; sent-- {
					errs[n] = testkit.Succeeded(c.Receive(method))
				}
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// quantile sorts values.
func quantile(values []float64, q float64) float64 {
	slices.Sort(values)
	return values[int(q*float64(len(values)-1)+0.5)]
}

func mib(server *proc.Server) float64 {
	u, _ := proc.UsageOf(server.Pid()) // 0 where the system does not tell
	return float64(u.RSS) / (1 << 20)
}

func ms(d time.Duration) float64 { return d.Seconds() * 1000 }
