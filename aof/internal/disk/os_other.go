//go:build unix && !linux

package disk

import "golang.org/x/sys/unix"

// countUnit is the size of the blocks that statfs counts. The best size of a transfer has a field of its own here.
func countUnit(st *unix.Statfs_t) uint64 { return uint64(st.Bsize) }

// openBlocks opens a file for whole-block writes, which are durable if dsync is set.
//
// Outside Linux a durable write is a write followed by a sync (on Darwin os.File.Sync is F_FULLFSYNC, which reaches the
// disk).
func openBlocks(path string, flags int, dsync bool) (File, error) {
	f, err := openFile(path, flags)
	if err != nil {
		return nil, err
	}
	f.(*osFile).syncEach = dsync
	return f, nil
}

// UseHugePages does nothing outside Linux.
func UseHugePages([]byte) {}

// Prefault does nothing here.
func Prefault([]byte) {}

// FreePages leaves them to the unmapping.
func FreePages([]byte) {}
