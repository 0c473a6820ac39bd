package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"ayder/bench/peers"
	"ayder/bench/procfs"
	"ayder/test/testkit"
)

const (
	// A server rests when it takes less than restCPU in restSpan.
	restSpan = 50 * time.Millisecond
	restCPU  = 2 * time.Millisecond

	fillerBytes     = 512 << 10
	compressWaitMax = 5 * time.Minute
)

type server struct {
	*peers.Process
	protocol protocol
	spec     peers.Spec
	dir      string // has the log, and the directory data
}

func (s *server) isAyder() bool { return s.protocol == ayderHTTP{} }

func (s *server) rest() error { return procfs.AwaitRest(s.Pid(), restCPU, restSpan) }

// restart starts the server, with further flags for this once.
func (s *server) restart(flags ...string) error {
	if s.Process != nil {
		if err := s.Stop(); err != nil {
			return err
		}
	}
	spec := s.spec
	spec.Argv = slices.Concat(spec.Argv, flags)
	p, err := peers.Start(context.Background(), spec, s.dir)
	if err != nil {
		return err
	}
	s.Process = p
	return s.rest()
}

func (s *server) ask(method, target string, body []byte) ([]byte, error) {
	r, err := testkit.Ask(s.Addr, method, target, body)
	return r.Body, testkit.Succeeded(r, err)
}

// compress returns when every value is in a compressed segment. For that the newest must be filled up, and two
// checkpoints must follow it. Each stop makes one, if something has been written.
func (s *server) compress() (err error) {
	if !s.isAyder() {
		return nil
	}
	segment, _ := s.segmentBytes()
	for _, left := range []int64{segment, 0} {
		for ; left >= 0 && err == nil; left -= fillerBytes {
			_, err = s.ask("POST", "/broker/topics/filler/produce?partition=0", make([]byte, fillerBytes))
		}
		err = errors.Join(err, s.restart("--compress-after=1s"))
	}
	for began := time.Now(); err == nil; time.Sleep(time.Second / 4) {
		var plain int64
		if plain, err = s.plainBytes(); plain <= segment+segment/100 { // A tiny segment stays as it is.
			break
		}
		if time.Since(began) > compressWaitMax {
			return fmt.Errorf("%d bytes of segments stay uncompressed", plain)
		}
	}
	return err
}

func (s *server) segmentBytes() (largest, total int64) {
	names, _ := filepath.Glob(filepath.Join(s.dir, "data", "*.aof")) // The pattern is valid.
	for _, name := range names {
		if info, err := os.Stat(name); err == nil { // or it has been replaced since
			largest, total = max(largest, info.Size()), total+info.Size()
		}
	}
	return largest, total
}

var compressedBytes = regexp.MustCompile(`\nayder_log_compressed_bytes (\S+)`)

func (s *server) plainBytes() (int64, error) {
	_, total := s.segmentBytes()
	metrics, err := s.ask("GET", "/metrics", nil)
	found := compressedBytes.FindSubmatch(metrics)
	if found == nil {
		return 0, errors.Join(err, errors.New("the metrics lack the size of the compressed segments"))
	}
	compressed, err := strconv.ParseFloat(string(found[1]), 64)
	return total - int64(compressed), err
}

// profile saves CPU profiles until ctx ends. Each has one second, since the server must be told the length ahead.
func (s *server) profile(ctx context.Context, prefix string) error {
	for n := 0; ctx.Err() == nil; n++ {
		body, err := s.ask("GET", "/debug/pprof/profile?seconds=1", nil)
		if err != nil {
			return err
		}
		if err := os.WriteFile(fmt.Sprintf("%s.%s.%d.pprof", prefix, s.Name, n), body, 0o644); err != nil {
			return err
		}
	}
	return nil
}
