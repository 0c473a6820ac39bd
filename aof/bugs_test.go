package aof_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ayder/aof"
	"ayder/aof/aoftest"
)

// Deliberate bugs, which prove that the crash tests would notice them. Each takes away one of the log's precautions,
// between the log and its file system.

// buggyFS passes the files that are opened through wrap.
type buggyFS struct {
	aof.FS
	wrap func(f aof.File, path string, mode aof.Mode) aof.File
}

func (b buggyFS) Open(path string, mode aof.Mode) (aof.File, error) {
	f, err := b.FS.Open(path, mode)
	if err != nil || b.wrap == nil {
		return f, err
	}
	return b.wrap(f, path, mode), nil
}

func (b buggyFS) AwaitWrites(path string) error {
	return b.FS.(interface{ AwaitWrites(string) error }).AwaitWrites(path)
}

// ackEarly completes commits before they are written.
func ackEarly(o *aof.Options) {
	o.FS = buggyFS{o.FS, func(f aof.File, _ string, mode aof.Mode) aof.File {
		if mode == aof.WriteThrough {
			return &lateFile{File: f}
		}
		return f
	}}
}

// lateFile makes each write only when the next one comes, or when it is closed.
type lateFile struct {
	aof.File
	p   []byte
	off int64
}

func (f *lateFile) WriteAt(p []byte, off int64) (int, error) {
	err := f.flush()
	f.p, f.off = slices.Clone(p), off
	return len(p), err
}

func (f *lateFile) Close() error { return errors.Join(f.flush(), f.File.Close()) }

func (f *lateFile) flush() error {
	for len(f.p) > 0 {
		n, err := f.File.WriteAt(f.p, f.off)
		if err != nil {
			return err
		}
		f.p, f.off = f.p[n:], f.off+int64(n)
	}
	return nil
}

// keepStale leaves the bytes after the end of the log as they are, in recovery and in Truncate.
func keepStale(o *aof.Options) {
	o.FS = buggyFS{o.FS, func(f aof.File, _ string, mode aof.Mode) aof.File {
		if mode == aof.WriteThrough {
			return commitsOnly{f.(asyncFile)}
		}
		return f
	}}
}

// asyncFile is a file of a MemFS. The tests make commits with Begin; the log zeroes with WriteAt.
type asyncFile interface {
	aof.File
	Begin(p []byte, off int64) (*aoftest.Pending, error)
}

type commitsOnly struct{ asyncFile }

func (commitsOnly) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }

const rewriteSuffix = ".aof.tmp"

// skipRewriteSync gives a rewritten segment its name before it is durable.
func skipRewriteSync(o *aof.Options) {
	o.FS = buggyFS{o.FS, func(f aof.File, path string, _ aof.Mode) aof.File {
		if strings.HasSuffix(path, rewriteSuffix) {
			return unsynced{f}
		}
		return f
	}}
}

type unsynced struct{ aof.File }

func (unsynced) Sync() error { return nil }

// removeFirst removes the segments that a rewritten one replaces before that one has its name.
func removeFirst(o *aof.Options) { o.FS = earlyRemover{buggyFS{FS: o.FS}} }

type earlyRemover struct{ buggyFS }

func (e earlyRemover) Rename(from, to string) error {
	if b, ok := e.FS.(*stepFS).Get(from); ok && strings.HasSuffix(from, rewriteSuffix) {
		first, last := binary.LittleEndian.Uint64(b[64:]), binary.LittleEndian.Uint64(b[72:])
		for index := first + 1; index <= last; index++ {
			if err := e.Remove(fmt.Sprintf("%s/%020d.aof", crashDir, index)); err != nil {
				return err
			}
		}
	}
	return e.FS.Rename(from, to)
}

// Remove does not mind that the file is gone already.
func (e earlyRemover) Remove(path string) error {
	if _, ok := e.FS.(*stepFS).Get(path); !ok {
		return nil
	}
	return e.FS.Remove(path)
}
