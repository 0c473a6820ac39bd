package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// powerLoss shuts the file system down under the server. The process is still there and must behave: writes are refused
// with storage_failed permanently, /ready says so, messages in memory can still be read. Then it is killed, or stopped
// with SIGTERM in every other round, and the disk is mounted again.
type powerLoss struct {
	disk  *proc.Disk
	exits bool // instead, as a cluster's node does
}

func newPowerLoss(o *options, work string) (crash, error) {
	newDisk, tool := proc.NewJournalledDisk, "mkfs.ext4"
	switch o.fs {
	case fsUnjournalled:
		newDisk, tool = proc.NewUnjournalledDisk, "e2fsck"
	case fsXFS:
		newDisk, tool = proc.NewXFSDisk, "mkfs.xfs"
	}
	if err := proc.DiskTools("xfs_io", "findmnt", tool); err != nil {
		return nil, fmt.Errorf("mode fs is not possible here: %w", err)
	}
	dir, err := os.MkdirTemp(work, "disk-")
	if err != nil {
		return nil, err
	}
	d, err := newDisk(dir, diskBytes)
	if err == nil && o.writeThrough {
		if err := d.SetWriteThrough(); err != nil {
			return nil, errors.Join(err, d.Unmount())
		}
	}
	return powerLoss{d, o.raft}, err
}

func (powerLoss) name() string      { return "file system shut down" }
func (p powerLoss) dataDir() string { return filepath.Join(p.disk.Mount, "data") }
func (p powerLoss) close() error    { return p.disk.Unmount() }

// trigger flushes the journal in every third round before it stops the file system.
func (p powerLoss) trigger(s *proc.Server, round int) error {
	err := p.disk.Shutdown(round%3 == 2)
	if err == nil && !p.exits {
		err = refusesWrites(s)
	}
	if round%2 == 1 && !p.exits {
		if _, termErr := s.Terminate(testkit.HangGuard); termErr != nil {
			err = errors.Join(err, termErr)
		}
	}
	return errors.Join(err, s.Kill(), p.disk.PowerCycle())
}

// refusesWrites checks what a server without a disk answers.
func refusesWrites(s *proc.Server) error {
	c, err := testkit.Dial(s.Addr)
	if err != nil {
		return fmt.Errorf("after the shutdown: %w", err)
	}
	defer c.Close()
	for began := time.Now(); ; {
		r, err := c.Post("/broker/topics/probe/produce?partition=0", []byte("x"))
		if err != nil {
			return fmt.Errorf("produce after the shutdown: %w", err)
		}
		if r.Status == 500 && r.ErrorCode() == "storage_failed" {
			break
		}
		if r.Status == 200 || time.Since(began) > testkit.HangGuard {
			return fmt.Errorf("produce after the shutdown of the file system: %s", r.String())
		}
	}
	return unready(c)
}

// unready checks that /ready says no and that reading goes on.
func unready(c *testkit.Client) error {
	r, err := c.Get("/ready")
	if err != nil {
		return err
	}
	if r.Status != 503 {
		return fmt.Errorf("/ready after the shutdown: %s", r.String())
	}
	r, err = c.Get("/broker/consume/" + topic + "/" + group + "/0?offset=latest")
	if err != nil {
		return err
	}
	if r.Status != 200 {
		return fmt.Errorf("consume after the shutdown: %s", r.String())
	}
	return nil
}
