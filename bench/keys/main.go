// Command keys measures the key-value store beside Redis with appendfsync always. It needs Linux.
//
//	go run ./bench/keys [flags] [-- flags of ayder]
//
// Install Redis with "apt-get install redis-server", or with "micromamba install -c conda-forge redis-server".
//
// It loads the keys, and then runs these cases. Any wrong response ends it.
//
//	overwrite    pipelined puts to half of the keys
//	get          after a restart: single gets, each key once in pipelines, single gets again, and pipelined ones
//	compressed   the same, once all values are in compressed segments
//	increment    100 connections increment one key, without and with sessions
//
// The servers take turns. Figures are for one request, and are medians of the turns. The mean is there because a median
// hides rare work, such as a checkpoint. Ratios are to the last server, and memory is resident memory. Redis does not
// rewrite its file here, so it has no child processes, while Ayder pays for its checkpoints and rewrites.
//
// Read the profiles of a row together: go tool pprof DIRECTORY/get-warm.ayder.*
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"ayder/bench/peers"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

var cases = []string{"overwrite", "get", "compressed", "increment"}

// bench does nothing after an error, and err says why.
type bench struct {
	keys, hot, requests, turns, memoryMiB int
	dir, profiles                         string
	out                                   io.Writer

	servers     []*server
	overwritten int // the keys below it have their second value
	err         error
}

func main() {
	runtime.GOMAXPROCS(max(1, runtime.NumCPU()/2)) // The other cores are the server's.
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "keys:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) (err error) {
	b := &bench{out: out}
	f := flag.NewFlagSet("keys", flag.ContinueOnError)
	ayder := f.String("ayder", "", "the server, or several with commas between them; built from this tree if not given")
	redis := f.String("redis", "redis-server", "that program; left out if empty")
	list := f.String("cases", strings.Join(cases, ","), "what follows the load")
	f.IntVar(&b.keys, "keys", 2_000_000, "with values of 100 bytes")
	f.IntVar(&b.hot, "hot", 0, "how many of the keys are read; all if not given")
	f.IntVar(&b.requests, "requests", 200_000, "of a row of single gets or increments")
	f.IntVar(&b.turns, "turns", 10, "of each server in a row")
	f.IntVar(&b.memoryMiB, "memory", 1024, "`MiB` for Ayder's --memory-limit and Redis's maxmemory")
	f.StringVar(&b.dir, "dir", "", "where the data goes; the temporary directory if not given")
	f.StringVar(&b.profiles, "profiles", "", "an existing `directory` for Ayder's CPU profiles, which cost it time")
	if err := f.Parse(args); err != nil {
		return err
	}
	b.hot = min(cmp.Or(b.hot, b.keys), b.keys)
	if b.turns < 1 || min(b.keys/2, b.hot, b.requests) < b.turns {
		return errors.New("there must be a turn, and keys and requests for each")
	}
	chosen := strings.FieldsFunc(*list, func(r rune) bool { return r == ',' })
	if slices.ContainsFunc(chosen, func(name string) bool { return !slices.Contains(cases, name) }) {
		return fmt.Errorf("the cases are %s", strings.Join(cases, ", "))
	}
	if b.dir, err = os.MkdirTemp(b.dir, "keys"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	if *ayder == "" {
		if *ayder, err = proc.Build(b.dir); err != nil {
			return err
		}
	}
	if err := b.startAll(strings.Split(*ayder, ","), *redis, f.Args()); err != nil {
		return err
	}
	b.runCases(chosen)
	return b.err
}

func (b *bench) runCases(chosen []string) {
	fmt.Fprint(b.out, heading)
	b.put("load", b.keys)
	if slices.Contains(chosen, "overwrite") {
		b.overwrite()
	}
	if slices.Contains(chosen, "get") {
		b.gets("")
	}
	if slices.Contains(chosen, "compressed") {
		b.each((*server).compress)
		b.gets("compressed-")
	}
	if slices.Contains(chosen, "increment") {
		b.increments("increment", false)
		b.increments("increment-session", true)
	}
}

func (b *bench) each(do func(*server) error) {
	for _, s := range b.servers {
		if b.err != nil {
			return
		}
		if err := do(s); err != nil {
			b.err = fmt.Errorf("%s: %w\n%s", s.Name, err, testkit.Excerpt(s.Log()))
		}
	}
}

func (b *bench) startAll(builds []string, redis string, flags []string) error {
	flags = append([]string{fmt.Sprintf("--memory-limit=%dMiB", b.memoryMiB)}, flags...)
	for i, binary := range builds {
		name := "ayder"
		if len(builds) > 1 {
			name = fmt.Sprint(name, i+1)
		}
		err := b.start(name, ayderHTTP{}, func(addr, data string) (peers.Spec, error) {
			return peers.Ayder(name, binary, addr, data, flags...), nil
		})
		if err != nil {
			return err
		}
	}
	if redis == "" {
		return nil
	}
	return b.start("redis", redisRESP{}, func(addr, data string) (peers.Spec, error) {
		spec, err := peers.Redis(redis, addr, data)
		spec.Argv = append(spec.Argv, "--maxmemory", fmt.Sprint(b.memoryMiB<<20))
		return spec, err
	})
}

func (b *bench) start(name string, p protocol, spec func(addr, data string) (peers.Spec, error)) error {
	s := &server{protocol: p, dir: filepath.Join(b.dir, name+"-files")}
	data := filepath.Join(s.dir, "data")
	addr, err := testkit.FreeAddr()
	if err = errors.Join(err, os.MkdirAll(data, 0o700)); err != nil {
		return err
	}
	if s.spec, err = spec(addr, data); err != nil {
		return err
	}
	err = s.restart()
	if s.Process != nil {
		b.servers = append(b.servers, s)
	}
	return err
}

func (b *bench) close() (err error) {
	for _, s := range b.servers {
		err = errors.Join(err, s.Kill())
	}
	return errors.Join(err, os.RemoveAll(b.dir))
}
