package main

import (
	"golang.org/x/sys/unix"

	"ayder/aof"
	"ayder/api"
)

const shortBatchBytes = aof.ShortBatchBytes

// shortages are the log's levels in the terms of the HTTP face.
var shortages = [...]api.Shortage{
	aof.NoShortage: api.NoShortage, aof.NoData: api.NoData, aof.NoCommits: api.NoCommits, aof.NoKeyDeletes: api.NoKeyDeletes, aof.NoRoom: api.NoRoom,
}

// shortage is what this node refuses for lack of space.
func (st *store) shortage() api.Shortage {
	if st.cluster != nil {
		return shortages[st.cluster.node.Shortage()]
	}
	return shortages[st.log.Shortage()]
}

// diskSpace is what the file system of dir has left for a program without privileges, and its size, in bytes; zeros if it does not say.
func diskSpace(dir string) (free, size uint64) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0
	}
	block := uint64(st.Bsize)
	return uint64(st.Bavail) * block, uint64(st.Blocks) * block
}
