package main

import (
	"path/filepath"

	"ayder/test/testkit/proc"
)

// A crash ends a server in the middle of its work. When trigger returns, the server's process is gone
// and its data directory can be used by the next one.
type crash interface {
	name() string
	dataDir() string
	trigger(s *proc.Server, round int) error
	close() error // frees what is not in the working directory
}

func newCrash(o *options, work string) (crash, error) {
	if o.mode == modeFS {
		return newPowerLoss(o, work)
	}
	return killing{dir: filepath.Join(work, "data")}, nil
}

// killing is kill -9. The kernel keeps what was written, synced or not: this tests the order of operations, not the
// disk.
type killing struct{ dir string }

func (killing) name() string                            { return "killed" }
func (k killing) dataDir() string                       { return k.dir }
func (killing) trigger(s *proc.Server, round int) error { return s.Kill() }
func (killing) close() error                            { return nil }
