package main

import (
	"golang.org/x/sys/unix"

	"ayder/aof"
)

// shortage is what this node refuses for lack of space.
func (st *store) shortage() aof.Shortage {
	if st.cluster != nil {
		return st.cluster.Shortage()
	}
	return st.log.Shortage()
}

// diskSpace returns the bytes available to an unprivileged user on dir's file system, and its total size, or zeros if
// unknown.
func diskSpace(dir string) (free, size uint64) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0
	}
	block := uint64(st.Bsize)
	return uint64(st.Bavail) * block, uint64(st.Blocks) * block
}
