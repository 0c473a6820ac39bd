package disk

import (
	"errors"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// trialName is a file that exists only while a direct write is tried.
const trialName = "direct.tmp"

// directWrites finds out which file systems take direct writes. Some accept O_DIRECT and refuse the write, and mergerfs
// even takes direct reads, so only a write can tell.
type directWrites struct {
	write func(f File, p []byte, off int64) (int, error) // a test's may refuse
	taken sync.Map                                       // by device: true if no trial was refused, and one has passed
	trial sync.Mutex                                     // held while a file has trialName
}

var direct = directWrites{write: File.WriteAt}

// openBlocks opens a file for whole-block writes. They are durable if dsync is set, and direct if the file system
// allows it.
//
// On Linux segments bypass the page cache (O_DIRECT) with the sync in the same call (O_DSYNC): one system call, or one
// io_uring entry, per commit. File systems that refuse O_DIRECT (tmpfs, some network and FUSE ones) get the same writes
// through the cache; O_DSYNC alone makes them durable. The open flag is used instead of pwritev2's RWF_DSYNC because
// every kernel supports it and it works with plain pwrite.
func openBlocks(path string, flags int, dsync bool) (File, error) {
	if dsync {
		flags |= unix.O_DSYNC
	}
	return direct.open(path, flags)
}

// open adds O_DIRECT to the flags if that works.
func (d *directWrites) open(path string, flags int) (File, error) {
	f, err := openFile(path, flags|unix.O_DIRECT)
	if refusesDirect(err) {
		return openFile(path, flags)
	}
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if err := unix.Fstat(Descriptor(f), &st); err != nil {
		return nil, errors.Join(&os.PathError{Op: "stat", Path: path, Err: err}, f.Close())
	}
	device, taken := uint64(st.Dev), false
	if flags&os.O_TRUNC != 0 {
		overwriteInPlace(f.(*osFile))
		taken = d.try(f, device) // each time, since a pool may put this file on another disk
	} else {
		taken = d.takenIn(filepath.Dir(path), device)
	}
	if taken {
		f.(*osFile).direct = true
		return f, nil
	}
	_ = f.Close() // nothing that counts was written
	return openFile(path, flags)
}

func refusesDirect(err error) bool {
	return errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP)
}

// try writes a block of zeros into an empty file, and keeps the answer. A failure for another reason, such as a full
// disk, gives no answer. While there is none, writes go through the cache, which works everywhere.
func (d *directWrites) try(empty File, device uint64) (taken bool) {
	block, free, err := AnonBlocks(1)
	if err == nil {
		defer free()
		_, err = d.write(empty, block, 0)
	}
	if err == nil {
		d.taken.LoadOrStore(device, true)
	} else if refusesDirect(err) {
		d.taken.Store(device, false)
	}
	answer, _ := d.taken.Load(device)
	return answer == true
}

// takenIn is for a file that has data. If there is no answer yet, it tries a new file beside that one.
func (d *directWrites) takenIn(dir string, device uint64) bool {
	if answer, known := d.taken.Load(device); known {
		return answer == true
	}
	d.trial.Lock()
	defer d.trial.Unlock()
	path := filepath.Join(dir, trialName)
	_ = os.Remove(path) // a crash may have left it; if it stays, the open fails
	f, err := openFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL|unix.O_DIRECT)
	defer os.Remove(path) // an open that refuses O_DIRECT has made the file too
	if err != nil {
		return false
	}
	defer f.Close()
	return d.try(f, device)
}
