// Command pages measures what a message for one user costs the server while many users have a page open:
//
//	go run ./bench/pages BINARY
//
// Each user has an event stream of a topic with eight partitions, filtered by the user's key and by a key for all. Two
// servers take turns, one with few streams and one with many. A round produces messages for one user after another,
// and waits until each has arrived. The processor time of a round includes the heartbeats that fall into it. What those
// cost by themselves is measured at the end, while nothing is produced. It needs Linux.
//
// With -read pattern, the streams name the topic by a pattern. With -read watch, each user watches a prefix of one
// namespace of keys, and a message is a put.
package main

import (
	"bufio"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit/proc"
)

type options struct {
	few, many, rounds, messages int
	idle                        time.Duration
	read                        string
}

// way has the paths that follow a user's messages and that write one, with a verb for the user's number.
type way struct {
	follow, write string
	encode        func([]byte) string // a value, as its event has it
}

const produce = "/broker/topics/events/produce?key=user-%d"

func asText(value []byte) string { return string(value) }

var ways = map[string]way{
	"topic":   {"/broker/consume/events/page?offset=latest&any_key=all&any_key=user-%d", produce, asText},
	"pattern": {"/broker/consume?pattern=event*&offset=latest&any_key=all&any_key=user-%d", produce, asText},
	"watch":   {"/kv/users?watch=1&prefix=user-%d/", "/kv/users/user-%d/state", base64.StdEncoding.EncodeToString},
}

func main() {
	var o options
	flag.IntVar(&o.few, "few", 50, "streams of the first server")
	flag.IntVar(&o.many, "many", 10_000, "streams of the second")
	flag.IntVar(&o.rounds, "rounds", 7, "of each server")
	flag.IntVar(&o.messages, "messages", 1000, "in a round")
	flag.DurationVar(&o.idle, "idle", 15*time.Second, "how long the heartbeats are measured")
	flag.StringVar(&o.read, "read", "topic", "what a page follows: topic, pattern or watch")
	flag.Parse()
	_, known := ways[o.read]
	if flag.NArg() != 1 || min(o.few, o.many, o.rounds, o.messages) < 1 || o.idle <= 0 || !known {
		fmt.Fprintln(os.Stderr,
			"usage: pages [-read WHAT] [-few N] [-many N] [-rounds N] [-messages N] [-idle TIME] BINARY")
		os.Exit(2)
	}
	if err := run(os.Stdout, flag.Arg(0), o); err != nil {
		fmt.Fprintln(os.Stderr, "pages:", err)
		os.Exit(1)
	}
}

func run(out io.Writer, bin string, o options) (err error) {
	var sites []*site
	for _, users := range []int{o.few, o.many} {
		s := &site{way: ways[o.read]}
		defer func() { err = errors.Join(err, s.close()) }()
		if err := s.open(bin, users); err != nil {
			return err
		}
		sites = append(sites, s)
	}
	for range o.rounds {
		for _, s := range sites {
			if err := s.round(o.messages); err != nil {
				return err
			}
		}
	}
	fmt.Fprintln(out, "streams   CPU µs for a message: median   least    most   idle CPU ms/s")
	for _, s := range sites {
		idle, err := s.cpuOf(func() error {
			time.Sleep(o.idle)
			return nil
		})
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%7d %30.1f %7.1f %7.1f %15.2f\n", len(s.streams),
			s.median(), slices.Min(s.costs), slices.Max(s.costs), 1000*idle.Seconds()/o.idle.Seconds())
	}
	fmt.Fprintf(out, "many ÷ few: %.2f\n", sites[1].median()/sites[0].median())
	return nil
}

// site is a server with the streams of its users.
type site struct {
	way     way
	dir     string
	server  *proc.Server
	conns   []net.Conn
	streams []*bufio.Reader
	sent    int
	costs   []float64 // of a message in each round, in microseconds
}

func (s *site) open(bin string, users int) (err error) {
	if s.dir, err = os.MkdirTemp("", "ayder-pages"); err != nil {
		return err
	}
	s.server, err = proc.Start(proc.Options{Bin: bin, Dir: s.dir, Env: []string{"AYDER_MEMORY_LIMIT=1GiB"}})
	if err != nil {
		return err
	}
	err = s.post("/broker/topics", `{"name":"events","partitions":8}`)
	for user := 0; user < users && err == nil; user++ {
		err = s.follow(user)
	}
	return err
}

func (s *site) follow(user int) error {
	c, err := net.Dial("tcp", s.server.Addr)
	if err != nil {
		return err
	}
	s.conns = append(s.conns, c)
	fmt.Fprintf(c, "GET "+s.way.follow+" HTTP/1.1\r\n"+
		"Host: ayder\r\nAuthorization: Bearer dev\r\nAccept: text/event-stream\r\n\r\n", user)
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the stream of user %d: %s", user, response.Status)
	}
	s.streams = append(s.streams, bufio.NewReader(response.Body))
	return nil
}

func (s *site) post(path, body string) error {
	response, err := http.Post("http://:dev@"+s.server.Addr+path, "text/plain", strings.NewReader(body))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s: %s", path, text)
	}
	return err
}

func (s *site) round(messages int) error {
	cpu, err := s.cpuOf(func() (err error) {
		for i := 0; i < messages && err == nil; i++ {
			err = s.deliver()
		}
		return err
	})
	s.costs = append(s.costs, 1e6*cpu.Seconds()/float64(messages))
	return err
}

// deliver produces a message for the next user, and checks that it is the next in that user's stream.
func (s *site) deliver() error {
	s.sent++
	user, value := s.sent%len(s.streams), fmt.Sprint("message ", s.sent)
	if err := s.post(fmt.Sprintf(s.way.write, user), value); err != nil {
		return err
	}
	if err := s.conns[user].SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		return err
	}
	for {
		switch line, err := s.streams[user].ReadString('\n'); {
		case err != nil:
			return fmt.Errorf("user %d waits for %s: %w", user, value, err)
		case strings.Contains(line, `"`+s.way.encode([]byte(value))+`"`):
			return nil
		case strings.HasPrefix(line, "data:"):
			return fmt.Errorf("user %d has got %q instead of %s", user, line, value)
		}
	}
}

func (s *site) cpuOf(work func() error) (time.Duration, error) {
	before, errBefore := procfs.RunTime(s.server.Pid())
	err := work()
	after, errAfter := procfs.RunTime(s.server.Pid())
	return after - before, errors.Join(errBefore, err, errAfter)
}

func (s *site) median() float64 { return slices.Sorted(slices.Values(s.costs))[len(s.costs)/2] }

func (s *site) close() (err error) {
	if s.server != nil {
		err = s.server.Kill()
	}
	for _, c := range s.conns {
		err = errors.Join(err, c.Close())
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}
