package raftlog

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
)

// simDisk is a node's disk: it survives the node's lives. A write takes 0.1 to 0.5 ms and whatever a fault adds; a hung
// one takes until the disk recovers or the machine is gone. Only what the log's thread writes and the node's state take
// time: aof and raftlog may hold a mutex while they do other things to files, and a goroutine that waits for a mutex
// stops virtual time. So that the power can fail in the middle of those, too, a power failure may be set to come with
// the n-th operation from now, whatever that is.
type simDisk struct {
	fs *aoftest.MemFS

	mu     sync.Mutex
	change *sync.Cond
	rng    *rand.Rand
	slow   time.Duration // added to every write and sync
	hung   bool
	broken bool // a write fails
	full   bool
	stuck  bool // the log's writes hang, the state's do not
	held   bool // the machine is paused: its process waits for its writes
	fuse   int  // operations until blow is called; 0: never
	blow   func()
	ambush int // changes of names in InstallDir until spring is called; 0: never
	spring func()
}

func newSimDisk(seed uint64) *simDisk {
	d := &simDisk{fs: aoftest.NewMemFS(seed), rng: rand.New(rand.NewPCG(seed, 0x6469736b))}
	d.change = sync.NewCond(&d.mu)
	d.fs.Pace(d.pace)
	return d
}

// pace takes an operation's time.
func (d *simDisk) pace(int) {
	if blow := d.burn(); blow != nil {
		blow()
	}
	caller := calledBy(threadWrite, stateWrite)
	if caller == "" {
		return
	}
	d.mu.Lock()
	t := 100*time.Microsecond + time.Duration(d.rng.IntN(400))*time.Microsecond + d.slow
	d.mu.Unlock()
	time.Sleep(t)
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.hung || d.held || (d.stuck && caller == threadWrite) {
		d.change.Wait()
	}
}

// burn counts an operation, and returns what has to happen at it.
func (d *simDisk) burn() func() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fuse == 0 {
		return nil
	}
	d.fuse--
	if d.fuse > 0 {
		return nil
	}
	return d.blow
}

// Who may wait, see above, and who must not be told that a file is gone.
const (
	threadWrite  = "aof.(*Thread).write"
	stateWrite   = "raftlog.(*stateFile).write"
	applyEntries = "raft.(*Raft).processLogs"
)

// calledBy tells which of some functions the caller is in, "" for none.
func calledBy(functions ...string) string {
	var pcs [32]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(3, pcs[:])])
	for {
		f, more := frames.Next()
		for _, who := range functions {
			if strings.HasSuffix(f.Function, who) {
				return who
			}
		}
		if !more {
			return ""
		}
	}
}

// set changes the disk's condition.
func (d *simDisk) set(fn func(d *simDisk)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn(d)
	d.change.Broadcast()
}

func (d *simDisk) slowDown(by time.Duration) { d.set(func(d *simDisk) { d.slow = by }) }
func (d *simDisk) hang()                     { d.set(func(d *simDisk) { d.hung = true }) }
func (d *simDisk) stick()                    { d.set(func(d *simDisk) { d.stuck = true }) }
func (d *simDisk) hold(held bool)            { d.set(func(d *simDisk) { d.held = held }) }

// recover makes the disk well.
func (d *simDisk) recover() {
	d.fs.FailWrite(0)
	d.fs.SetSpace(-1)
	d.set(func(d *simDisk) {
		d.slow = 0
		d.hung = false
		d.stuck = false
		d.broken = false
		d.full = false
		d.fuse = 0
	})
}

// breakAt makes the n-th durable write from now fail. The process must end; its successor finds a good disk.
func (d *simDisk) breakAt(n int) {
	d.fs.FailWrite(n)
	d.set(func(d *simDisk) { d.broken = true })
}

// fill leaves space for a few bytes.
func (d *simDisk) fill(free int64) {
	d.fs.SetSpace(free)
	d.set(func(d *simDisk) { d.full = true })
}

// blowAt has blow called at the n-th operation from now, unless the machine is down before.
func (d *simDisk) blowAt(n int, blow func()) {
	d.set(func(d *simDisk) { d.fuse, d.blow = n, blow })
}

// ambushAt has spring called before an install changes a name for the n-th time from now, in this life or a later one.
func (d *simDisk) ambushAt(n int, spring func()) {
	d.set(func(d *simDisk) { d.ambush, d.spring = n, spring })
}

// renaming counts a change of a name.
func (d *simDisk) renaming(path string) {
	var spring func()
	d.set(func(d *simDisk) {
		if d.ambush > 0 && strings.Contains(path, InstallDir) {
			d.ambush--
			if d.ambush == 0 {
				spring = d.spring
			}
		}
	})
	if spring != nil {
		spring()
	}
}

// ailing reports whether a fault is on.
func (d *simDisk) ailing() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.broken || d.hung || d.stuck || d.held || d.slow > 0
}

// powerOff loses what is not durable, in the way MemFS does. Writes that wait fail; the next life's disk is well.
func (d *simDisk) powerOff() {
	d.fs.FailWrite(0)
	d.fs.SetSpace(-1)
	d.fs.Crash()
	d.set(func(d *simDisk) {
		d.slow = 0
		d.hung = false
		d.stuck = false
		d.held = false
		d.broken = false
		d.full = false
		d.fuse = 0
	})
}

// kill ends the process: what it wrote stays, what it was writing lands.
func (d *simDisk) kill() {
	d.fs.FailWrite(0)
	d.fs.Kill()
	d.set(func(d *simDisk) {
		d.held = false
		d.broken = false
		d.fuse = 0
	})
}

// mount is the disk as one process has it. When the process is dead its state file takes everything without an error:
// raft panics when it cannot save its term, and nobody hears of it any more.
func (d *simDisk) mount() aof.FS { return simMount{d.fs.Mount(), d} }

type simMount struct {
	aof.FS
	disk *simDisk
}

func (o simMount) Rename(from, to string) error {
	o.disk.renaming(from)
	return o.FS.Rename(from, to)
}

func (o simMount) Remove(path string) error {
	o.disk.renaming(path)
	return o.FS.Remove(path)
}

func (o simMount) Open(path string, mode aof.Mode) (aof.File, error) {
	f, err := o.FS.Open(path, mode)
	endApplying(err)
	if !isState(path) || mode == aof.ReadOnly {
		return simFile{f}, err
	}
	if errors.Is(err, aoftest.ErrCrashed) {
		return blackHole{}, nil
	}
	return simStateFile{f}, err
}

func (o simMount) SyncDir(dir string) error {
	if err := o.FS.SyncDir(dir); !errors.Is(err, aoftest.ErrCrashed) {
		return err
	}
	return nil
}

func isState(path string) bool {
	return filepath.Base(path) == stateName || filepath.Base(path) == reserveName
}

// simFile is a file of the log.
type simFile struct{ aof.File }

func (f simFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	endApplying(err)
	return n, err
}

func (f simFile) Size() (int64, error) {
	n, err := f.File.Size()
	endApplying(err)
	return n, err
}

// endApplying ends the goroutine if it is raft's and reads a committed entry on a machine that is gone: there it would
// panic.
func endApplying(err error) {
	if errors.Is(err, aoftest.ErrCrashed) && calledBy(applyEntries) != "" {
		runtime.Goexit()
	}
}

// simStateFile is a state file whose writes do not fail for want of a machine.
type simStateFile struct{ aof.File }

func (f simStateFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	if errors.Is(err, aoftest.ErrCrashed) {
		return len(p), nil
	}
	return n, err
}

func (f simStateFile) Size() (int64, error) {
	if n, err := f.File.Size(); !errors.Is(err, aoftest.ErrCrashed) {
		return n, err
	}
	return 0, nil
}

func (f simStateFile) Sync() error {
	if err := f.File.Sync(); !errors.Is(err, aoftest.ErrCrashed) {
		return err
	}
	return nil
}

// blackHole is a file of a machine that is gone.
type blackHole struct{ aof.File }

func (blackHole) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }
func (blackHole) Sync() error                            { return nil }
func (blackHole) Close() error                           { return nil }
func (blackHole) Size() (int64, error)                   { return 0, nil }
