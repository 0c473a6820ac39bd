package uring

import (
	"math/bits"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// memlockDivisor divides RLIMIT_MEMLOCK. A process takes one part, and leaves the rest to the user's other servers.
	memlockDivisor = 4
	// fairEntriesMin is how small a ring becomes for the sake of others.
	fairEntriesMin = 256
	// entryBytes is what one entry costs: itself, its index and its completions.
	entryBytes = uint64(unsafe.Sizeof(SQE{}) + 4 + CQEntriesPerEntry*unsafe.Sizeof(CQE{}))
)

// FairEntries returns the ring size at which the given number of rings fit in this process's share of locked memory.
//
// Some kernels (6.18 is one) count rings against RLIMIT_MEMLOCK, summed over all processes of a user. The usual 8 MiB
// hold 14 rings of the default size. A smaller ring loses nothing: a full queue is submitted, and the kernel keeps
// completions that overflow.
func FairEntries(rings int) uint32 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit) != nil {
		return entriesDefault
	}
	fit := limit.Cur / memlockDivisor / uint64(rings) / entryBytes
	if fit >= entriesDefault || mayLockAnything() {
		return entriesDefault
	}
	return 1 << (bits.Len64(max(fit, fairEntriesMin)) - 1) // the kernel would round up
}

// mayLockAnything reports CAP_IPC_LOCK, which lifts the limit.
func mayLockAnything() bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[0].Effective&(1<<unix.CAP_IPC_LOCK) != 0
}
