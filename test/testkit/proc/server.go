package proc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"ayder/test/testkit"
)

// Options say how to start a server.
type Options struct {
	Bin     string   // the program; see Binary and Build
	Dir     string   // its data directory
	Host    string   // where it listens; empty: 127.0.0.1
	Port    int      // 0: a free one
	Backend string   // "uring", "evio" or empty for the program's own choice
	Args    []string // further flags
	Env     []string // further variables, NAME=value
	Wrap    []string // a command that starts the program: its words are put before the program's

	// DefaultSizes keeps testkit.SmallLog from a test's server. It is for tests of the default sizes, and for those
	// that set sizes by variables, which flags would override.
	DefaultSizes bool

	forTest bool
}

// Server is one process of ayder.
type Server struct {
	*Process
	Options
	Addr string // host:port of HTTP
}

// Start starts a server and waits until it is ready.
func Start(o Options) (*Server, error) {
	s, err := Launch(o)
	if err != nil {
		return nil, err
	}
	if err := s.WaitReady(testkit.HangGuard); err != nil {
		return nil, errors.Join(err, s.Kill())
	}
	return s, nil
}

// Launch starts a server and does not wait.
func Launch(o Options) (*Server, error) {
	if o.Port == 0 {
		port, err := testkit.FreePort()
		if err != nil {
			return nil, err
		}
		o.Port = port
	}
	addr := net.JoinHostPort(cmp.Or(o.Host, testkit.Loopback), strconv.Itoa(o.Port))
	env := Environment()
	if testkit.LoopsFlag() != nil {
		env = append(env, "AYDER_SHARDS="+testkit.Shards()) // older releases would refuse a flag
	}
	p, err := Spawn(Command{Argv: slices.Concat(o.Wrap, o.command(addr)), Env: append(env, o.Env...)})
	if err != nil {
		return nil, fmt.Errorf("start a server: %w", err)
	}
	return &Server{Process: p, Options: o, Addr: addr}, nil
}

func (o *Options) command(addr string) []string {
	words := []string{o.Bin, "serve", "--data-dir", o.Dir, "--listen", addr}
	if o.Backend != "" {
		words = append(words, "--backend", o.Backend)
	}
	if o.forTest && !o.DefaultSizes {
		words = append(words, testkit.SmallLog...)
	}
	return slices.Concat(words, testkit.LoopsFlag(), o.Args) // the last of a flag's values counts: a test's own
}

// Environment is this process's, without the product's variables, so that a developer's settings do not leak in.
func Environment() []string {
	var env []string
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "AYDER_") && !strings.HasPrefix(v, "RF_") && !strings.HasPrefix(v, "AWS_") {
			env = append(env, v)
		}
	}
	return env
}

// WaitReady waits until /ready answers 200, or says that all the server lacks is disk space.
func (s *Server) WaitReady(timeout time.Duration) error {
	return s.poll(timeout, "is not ready", func() bool { return testkit.Ready(s.Addr) })
}

// Ready asks /ready over a connection of its own and returns the status.
func (s *Server) Ready() (int, error) {
	r, err := testkit.Ask(s.Addr, "GET", "/ready", nil)
	return r.Status, err
}

func (s *Server) poll(timeout time.Duration, what string, ok func() bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := s.Await(ctx, ok); err != nil {
		return fmt.Errorf("the server %s (limit %v): %w\n%s", what, timeout, err, testkit.Excerpt(s.Log()))
	}
	return nil
}

// Stop asks the server to stop, which it must do with exit status 0.
func (s *Server) Stop() error {
	code, err := s.Terminate(testkit.HangGuard)
	if err == nil && code != 0 {
		err = fmt.Errorf("SIGTERM: exit status %d\n%s", code, testkit.Excerpt(s.Log()))
	}
	return err
}

// CheckData runs "ayder check" on the data directory of a server that has ended.
func (o *Options) CheckData() error {
	if out, err := exec.Command(o.Bin, "check", o.Dir).CombinedOutput(); err != nil {
		return fmt.Errorf("ayder check %s: %w\n%s", o.Dir, err, out)
	}
	return nil
}

// WaitLog waits until the server has said text.
func (s *Server) WaitLog(text string, timeout time.Duration) error {
	return s.poll(timeout, "has not said "+strconv.Quote(text), func() bool { return strings.Contains(s.Log(), text) })
}

// ForTest fills in the program and a temporary data directory, where they are missing, and has the flags of
// testkit.SmallLog come before the test's own.
func (o Options) ForTest(tb testing.TB) Options {
	tb.Helper()
	o.forTest = true
	if o.Bin == "" {
		o.Bin = Binary(tb)
	}
	if o.Dir == "" {
		o.Dir = tb.TempDir()
	}
	return o
}

// Begin starts a server with o.ForTest, does not wait, and kills it when the test ends.
func Begin(tb testing.TB, o Options) *Server {
	tb.Helper()
	s, err := Launch(o.ForTest(tb))
	testkit.Must(tb, err)
	tb.Cleanup(func() { end(tb, s) })
	return s
}

// Run is Begin, and waits until the server is ready.
func Run(tb testing.TB, o Options) *Server {
	tb.Helper()
	s := Begin(tb, o)
	testkit.Must(tb, s.WaitReady(testkit.HangGuard))
	return s
}

// Again starts a server that has ended once more, with the same options and port.
func (s *Server) Again(tb testing.TB) *Server {
	tb.Helper()
	return Run(tb, s.Options)
}

// Connect opens a connection to the server that is closed when the test ends.
func (s *Server) Connect(tb testing.TB) *testkit.Client {
	tb.Helper()
	return testkit.Connect(tb, s.Addr)
}

func end(tb testing.TB, s *Server) {
	if err := s.End(tb); err != nil {
		tb.Error(err)
	}
	if tb.Failed() {
		testkit.ShowLog(tb, "the server on "+s.Addr, s.Log())
	}
}

// End kills the server at the end of a test. In one that has failed it is asked first, by SIGQUIT, what its goroutines
// are at: what hung once on a busy machine may not do so again.
func (s *Server) End(tb testing.TB) error {
	if tb.Failed() && s.Alive() && s.Signal(syscall.SIGQUIT) == nil {
		_, _ = s.Exit(dumpWait)
	}
	return s.Kill()
}
