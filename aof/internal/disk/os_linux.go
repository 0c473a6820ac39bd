package disk

import (
	"cmp"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// countUnit is the size of the blocks that statfs counts. Bsize is only the best size of a transfer, which on virtiofs
// is 256 times as much.
func countUnit(st *unix.Statfs_t) uint64 { return uint64(cmp.Or(st.Frsize, st.Bsize)) }

// noCOWFlag is FS_NOCOW_FL of linux/fs.h.
const noCOWFlag = 0x00800000

// overwriteInPlace turns copy-on-write off for an empty file, as chattr +C does: otherwise btrfs needs new space for
// each commit into a segment, and a full disk fails the write. Other file systems refuse or ignore the flag.
func overwriteInPlace(f *osFile) {
	fd := int(f.Fd())
	if flags, err := unix.IoctlGetUint32(fd, unix.FS_IOC_GETFLAGS); err == nil {
		_ = unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, int(flags|noCOWFlag))
	}
}

// DropCache implements cacheDropper, for the pages that are clean.
func (f *osFile) DropCache(before int64) {
	_ = unix.Fadvise(int(f.Fd()), 0, before, unix.FADV_DONTNEED)
}

// SetReadAhead implements aheadReader.
func (f *osFile) SetReadAhead(on bool) {
	advice := unix.FADV_RANDOM
	if on {
		advice = unix.FADV_NORMAL
	}
	_ = unix.Fadvise(int(f.Fd()), 0, 0, advice)
}

// WriteBack implements backWriter. File systems that lack the call leave everything to Sync.
func (f *osFile) WriteBack() error {
	err := unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	if err == nil || errors.Is(err, errors.ErrUnsupported) || err == unix.EINVAL || err == unix.EPERM {
		return nil
	}
	return &os.PathError{Op: "write back", Path: f.Name(), Err: err}
}

// Hold implements Holder. It does not follow a link, because the file at the other end stays.
func (osFS) Hold(path string) (Held, error) {
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	return &osFile{File: f}, nil
}

var (
	errLinked  = errors.New("the file has another name")
	errOverlay = errors.New("a lease on an overlay shows no mappings, which are of the file below")
)

// Alone implements Held. The kernel grants a write lease only to a file's sole user, which also shows a copy that
// another program is making.
func (f *osFile) Alone() (bool, error) {
	if !f.nameless() {
		return false, errLinked
	}
	var st unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &st) == nil && st.Type == unix.OVERLAYFS_SUPER_MAGIC {
		return false, errOverlay
	}
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
	if err == unix.EAGAIN {
		return false, nil
	}
	if err == nil {
		_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	}
	return err == nil, err
}

// ReadCached implements cachedReader. Newer kernels begin to read what is missing.
func (f *osFile) ReadCached(p []byte, off int64) (cached, known bool) {
	n, err := unix.Preadv2(int(f.Fd()), [][]byte{p}, off, unix.RWF_NOWAIT)
	return err == nil && n == len(p), err == nil || err == unix.EAGAIN
}

// Prefetch implements Prefetcher. The advice begins the read, and a transfer that copies nothing waits for it.
func (osFS) Prefetch(path string, from, to int64) {
	f, err := os.Open(path)
	if err != nil {
		return
	}
	defer f.Close()
	if from%HugePageBytes == 0 && to-from == HugePageBytes && prefetchHugePage(int(f.Fd()), from) == nil {
		return
	}
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return
	}
	defer null.Close()
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM)
	_ = unix.Fadvise(int(f.Fd()), from, to-from, unix.FADV_WILLNEED)
	_, _ = unix.Sendfile(int(null.Fd()), int(f.Fd()), &from, int(to-from))
}

// prefetchHugePage has the cache take a part as one page, where the kernel and the file system can do that. Advice
// alone fills it in small pages, which cost twice as much to fill and to read. Nothing touches the mapping, so an
// unreadable sector is an error and no signal.
func prefetchHugePage(fd int, from int64) error {
	m, err := unix.Mmap(fd, from, HugePageBytes, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	defer unix.Munmap(m)
	err = cmp.Or(unix.Madvise(m, unix.MADV_RANDOM), unix.Madvise(m, unix.MADV_HUGEPAGE))
	if err == nil {
		err = unix.Madvise(m[:1], unix.MADV_POPULATE_READ)
	}
	if err != nil {
		return err
	}
	// If that has read only a small page, the rest must not follow page by page.
	_ = unix.Fadvise(fd, from, HugePageBytes, unix.FADV_WILLNEED)
	return unix.Madvise(m, unix.MADV_POPULATE_READ)
}

// AwaitWrites waits for direct writes to the file that are in flight, whoever began them: fallocate(2) does so before
// it looks at the range, on ext4 and XFS alike, and there is nothing for it to do where every block exists. File
// systems without fallocate have no asynchronous direct writes either.
func (osFS) AwaitWrites(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil || st.Size() == 0 {
		return err
	}
	if err = allocate(f, 0, st.Size()); NoSpace(err) {
		return nil // the waiting is done
	}
	return err
}

// Reserve allocates the file's blocks. File systems that cannot allocate ahead do it while writing.
func (f *osFile) Reserve(off, size int64) error { return allocate(f.File, off, size) }

// Unwritten implements holeFinder. Blocks that are merely allocated count as a hole, unless they are in the cache.
func (f *osFile) Unwritten(from int64) int64 {
	at, _ := f.Seek(from, unix.SEEK_HOLE)
	return at
}

func allocate(f *os.File, off, size int64) error {
	err := unix.Fallocate(int(f.Fd()), 0, off, size)
	for err == unix.EINTR { // on tmpfs, older kernels give up at any signal, such as that of a CPU profile
		err = unix.Fallocate(int(f.Fd()), 0, off, size)
	}
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		return nil
	}
	return err
}

// UseHugePages asks for them in memory that Anon gave. The kernel may have none.
func UseHugePages(b []byte) { _ = unix.Madvise(b, unix.MADV_HUGEPAGE) }

// Prefault gives memory its pages, and leaves what it holds as it is. Kernels before 5.14 cannot.
func Prefault(b []byte) { _ = unix.Madvise(b, unix.MADV_POPULATE_WRITE) }

// FreePages takes the pages from memory that Anon gave.
func FreePages(b []byte) { _ = unix.Madvise(b, unix.MADV_DONTNEED) }
