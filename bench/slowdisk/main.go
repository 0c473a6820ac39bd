//go:build linux

// Command slowdisk shows a directory through FUSE with syncs that take a set time and writes of a limited
// bandwidth, as on an SD card or a network volume:
//
//	slowdisk -sync 30ms -write-mb 10 DIR MOUNTPOINT
//
// It runs until it is unmounted, which SIGTERM does too. Syncs only wait: nothing is durable. It is a module of its own
// to keep FUSE out of the server's.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

var (
	syncTime = flag.Duration("sync", 30*time.Millisecond, "how long one sync takes")
	writeMB  = flag.Uint("write-mb", 0, "MB a second that all writes together may take; 0: no limit")
)

// burst is how much idle time the disk makes up for. Without it, every sleep that ends late would cost bandwidth.
const burst = 10 * time.Millisecond

// busy is when the disk will have done the writes that it has been given.
var busy struct {
	sync.Mutex
	until time.Time
}

// reserve queues a write and returns when it is done.
func reserve(bytes int) time.Time {
	busy.Lock()
	defer busy.Unlock()
	if earliest := time.Now().Add(-burst); busy.until.Before(earliest) {
		busy.until = earliest
	}
	busy.until = busy.until.Add(time.Duration(bytes) * time.Microsecond / time.Duration(*writeMB))
	return busy.until
}

func main() {
	flag.Parse()
	if flag.NArg() != 2 {
		log.Fatal("usage: slowdisk [-sync TIME] [-write-mb N] DIR MOUNTPOINT")
	}
	root, err := fs.NewLoopbackRoot(flag.Arg(0))
	if err != nil {
		log.Fatal(err)
	}
	options := &fs.Options{
		MountOptions: fuse.MountOptions{DirectMount: true, DisabledCapabilities: fuse.CAP_PASSTHROUGH},
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	server, err := fs.Mount(flag.Arg(1), &node{root.(*fs.LoopbackNode)}, options)
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		<-stop
		for server.Unmount() != nil { // io_uring holds the files of a killed process a little longer
			time.Sleep(100 * time.Millisecond)
		}
	}()
	server.Wait()
}

// node is a file or a directory.
type node struct{ *fs.LoopbackNode }

// WrapChild makes everything below slow, too.
func (n *node) WrapChild(_ context.Context, child fs.InodeEmbedder) fs.InodeEmbedder {
	return &node{child.(*fs.LoopbackNode)}
}

// Open refuses direct access: the kernel asks for a sync after each O_DSYNC write only if that goes through its cache.
func (n *node) Open(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	if flags&syscall.O_DIRECT != 0 {
		return nil, 0, syscall.EINVAL
	}
	return n.LoopbackNode.Open(ctx, flags&^syscall.O_SYNC)
}

// Write waits for its share of the bandwidth.
func (n *node) Write(ctx context.Context, f fs.FileHandle, data []byte, offset int64) (uint32, syscall.Errno) {
	if *writeMB > 0 {
		time.Sleep(time.Until(reserve(len(data))))
	}
	return f.(fs.FileWriter).Write(ctx, data, offset)
}

// Fsync serves files and directories.
func (n *node) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	time.Sleep(*syncTime)
	return 0
}

// OpendirHandle lists a directory by a handle that leaves syncs to the node.
func (n *node) OpendirHandle(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	f, fuseFlags, errno := n.LoopbackNode.OpendirHandle(ctx, flags)
	if errno != 0 {
		return nil, 0, errno
	}
	return struct {
		fs.FileReaddirenter
		fs.FileReleasedirer
	}{f.(fs.FileReaddirenter), f.(fs.FileReleasedirer)}, fuseFlags, 0
}
