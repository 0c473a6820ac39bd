package proc

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"ayder/test/testkit"
)

// Disk is a file system private to the test, mounted from a file on a loop device.
//
// Its owner can take it away from a running server with FS_IOC_SHUTDOWN (through xfs_io, which works on ext4 too): from
// that moment on every write and sync fails with EIO, and what was not written yet is lost, as when a machine loses
// power. Unmounting and mounting replays the journal.
//
// It cannot simulate a device that lies about its cache: the loop device's file is in this machine's page cache and
// survives. The in-memory file system covers that case.
type Disk struct {
	Mount string // where it is mounted
	image string // the file; empty for one in memory

	writeThrough bool // see SetWriteThrough
	needsFsck    bool // after a power cut
}

// NewMemoryDisk mounts a file system of the given size that lives in memory (tmpfs) below dir. It
// needs root.
func NewMemoryDisk(dir string, bytes int64) (*Disk, error) {
	d := &Disk{Mount: filepath.Join(dir, "mount")}
	if err := os.Mkdir(d.Mount, 0o755); err != nil {
		return nil, err
	}
	return d, command("mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%d", bytes), "ayder-test", d.Mount)
}

// NewDisk makes a file of the given size in dir, with an ext4 on it, and mounts it. It needs root;
// see DiskTools.
func NewDisk(dir string, bytes int64) (*Disk, error) {
	return newDisk(dir, bytes, "mkfs.ext4", "-q", "-F")
}

// NewJournalledDisk is NewDisk with a journal, whatever this machine's defaults are.
func NewJournalledDisk(dir string, bytes int64) (*Disk, error) {
	return newDisk(dir, bytes, "mkfs.ext4", "-q", "-F", "-O", "has_journal,extent")
}

// NewUnjournalledDisk is NewDisk without a journal. Each inode has a block of its own, so that the sync of one file
// does not make up for a missing sync of another.
func NewUnjournalledDisk(dir string, bytes int64) (*Disk, error) {
	d, err := newDisk(dir, bytes, "mkfs.ext4", "-q", "-F", "-O", "^has_journal,extent",
		"-b", "4096", "-I", "4096", "-N", "4096", "-E", "lazy_itable_init=0")
	if d != nil {
		d.needsFsck = true
	}
	return d, err
}

// NewXFSDisk is NewDisk with an XFS, which needs at least 300 MiB.
func NewXFSDisk(dir string, bytes int64) (*Disk, error) {
	return newDisk(dir, bytes, "mkfs.xfs", "-q", "-f")
}

// NewBtrfsDisk is NewDisk with a btrfs that has about so many bytes for data.
func NewBtrfsDisk(dir string, bytes int64) (*Disk, error) {
	const metadataBytes = 80 << 20
	return newDisk(dir, bytes+metadataBytes, "mkfs.btrfs", "-q", "-f")
}

func newDisk(dir string, bytes int64, mkfs ...string) (*Disk, error) {
	d := &Disk{Mount: filepath.Join(dir, "mount"), image: filepath.Join(dir, "disk.img")}
	if err := os.Mkdir(d.Mount, 0o755); err != nil {
		return nil, err
	}
	f, err := os.Create(d.image)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(f.Truncate(bytes), f.Close()); err != nil {
		return nil, err
	}
	if err := command(append(mkfs, d.image)...); err != nil {
		return nil, err
	}
	return d, d.mount()
}

// DiskTools tells why disks cannot be made here, nil if they can.
func DiskTools(tools ...string) error {
	if os.Geteuid() != 0 {
		return errors.New("mounting needs root")
	}
	for _, t := range append([]string{"mkfs.ext4", "mount", "umount"}, tools...) {
		if _, err := exec.LookPath(t); err != nil {
			return err
		}
	}
	return nil
}

func (d *Disk) mount() error {
	if err := command("mount", "-o", "loop", d.image, d.Mount); err != nil || !d.writeThrough {
		return err
	}
	return d.setCache("write through")
}

// SetWriteThrough has the device say that it has no volatile cache, as many cloud disks do. Linux then skips the sync
// of some direct writes, as it does on a disk with FUA.
func (d *Disk) SetWriteThrough() error {
	if err := d.setCache("write through"); err != nil {
		return err
	}
	d.writeThrough = true
	return nil
}

func (d *Disk) setCache(mode string) error {
	device, err := exec.Command("findmnt", "-no", "SOURCE", d.Mount).Output()
	if err != nil {
		return fmt.Errorf("find the device of %s: %w", d.Mount, err)
	}
	path := filepath.Join("/sys/block", filepath.Base(strings.TrimSpace(string(device))), "queue/write_cache")
	return os.WriteFile(path, []byte(mode), 0)
}

// Shutdown stops the file system under whatever uses it. With flushLog the journal is written out
// first (FSOP_GOING_FLAGS_LOGFLUSH), else it is cut off as it stands (FSOP_GOING_FLAGS_NOLOGFLUSH).
func (d *Disk) Shutdown(flushLog bool) error {
	how := "shutdown"
	if flushLog {
		how = "shutdown -f"
	}
	return command("xfs_io", "-x", "-c", how, d.Mount)
}

// Unmount detaches the disk. A process that was killed may hold files for a moment longer: io_uring
// ends in the background.
func (d *Disk) Unmount() (err error) {
	var restoring error
	if d.writeThrough { // the setting would stay with the loop device
		restoring = d.setCache("write back")
	}
	testkit.Within(umountWait, func() bool { err = command("umount", d.Mount); return err == nil })
	return errors.Join(restoring, err)
}

// Remount detaches the disk and attaches it again, as a machine that comes back would.
func (d *Disk) Remount() error {
	if err := d.Unmount(); err != nil {
		return err
	}
	return d.mount()
}

// PowerCycle is Remount for a disk that was shut down, with only what had reached the device by then. Unmounting would
// add the metadata that ext4 still has in memory.
func (d *Disk) PowerCycle() error {
	cut := d.image + ".cut"
	if err := errors.Join(command("cp", "--sparse=always", d.image, cut), d.Unmount()); err != nil {
		return err
	}
	if err := os.Rename(cut, d.image); err != nil {
		return err
	}
	if d.needsFsck {
		const corrected = 1
		fsck := exec.Command("e2fsck", "-fy", d.image)
		if out, err := fsck.CombinedOutput(); err != nil && fsck.ProcessState.ExitCode() != corrected {
			return fmt.Errorf("e2fsck: %w: %s", err, out)
		}
	}
	return d.mount()
}

// Remove unmounts the disk and deletes its file.
func (d *Disk) Remove() error {
	err := d.Unmount()
	if d.image != "" {
		err = errors.Join(err, os.Remove(d.image))
	}
	return err
}
