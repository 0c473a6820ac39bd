//go:build linux

// Command slowdisk shows a directory through FUSE with syncs that take a set time, as on an SD card or a network
// volume:
//
//	slowdisk -sync 30ms DIR MOUNTPOINT
//
// It runs until it is unmounted. Syncs only wait: nothing is durable. It is a module of its own to keep FUSE out of the
// server's.
package main

import (
	"context"
	"flag"
	"log"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

var syncTime = flag.Duration("sync", 30*time.Millisecond, "how long one sync takes")

func main() {
	flag.Parse()
	if flag.NArg() != 2 {
		log.Fatal("usage: slowdisk [-sync TIME] DIR MOUNTPOINT")
	}
	root, err := fs.NewLoopbackRoot(flag.Arg(0))
	if err != nil {
		log.Fatal(err)
	}
	options := &fs.Options{
		MountOptions: fuse.MountOptions{DirectMount: true, DisabledCapabilities: fuse.CAP_PASSTHROUGH},
	}
	server, err := fs.Mount(flag.Arg(1), &node{root.(*fs.LoopbackNode)}, options)
	if err != nil {
		log.Fatal(err)
	}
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
