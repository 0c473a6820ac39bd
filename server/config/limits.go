package config

import (
	"sort"
	"time"

	"ayder/aof"
	"ayder/api"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/netpoll"
)

const (
	kib = 1 << 10
	mib = 1 << 20
	gib = 1 << 30

	// portDefault is where plain HTTP is served.
	portDefault = 1109

	// tlsPortDefault is where TLS is served when only a certificate is configured.
	tlsPortDefault = 1443

	// loopsMax is how many loops a server can have: each may have a writer of the log and a shard.
	loopsMax = min(netpoll.LoopsMax, aof.WritersMaxLimit, engine.ShardsMax)

	// loopsPerShard is how many loops one owner keeps up with (docs/decisions/0023-fewer-shards-than-loops.md).
	loopsPerShard = 8

	// headBytesMin is the lowest limit for a request's head.
	headBytesMin = kib

	// bodiesPerSegmentMin relates two limits: a segment must hold a batch made of the longest body,
	// whose records take more bytes than their text, and should hold several.
	bodiesPerSegmentMin = 4

	// segmentBytesMin holds a body of 1 MiB, and with it the largest value of a key.
	segmentBytesMin = 4 * mib

	// segmentsPerVolumeMin keeps spares and the reserve to about a third of a small volume.
	segmentsPerVolumeMin = 12

	// memoryMin is the least budget that is meant to work, and heapBytesMin the least limit of the heap.
	memoryMin    = 64 * mib
	heapBytesMin = 24 * mib

	// outputBytesFloor is as far as the budget reduces a connection's output.
	outputBytesFloor = 256 * kib

	// smallLoopsMax, of which a small budget has its share, bounds the loops: each has buffers of its own.
	smallLoopsMax = 32

	// haNodesMax bounds the nodes of a cluster. Every node has a vote, so more than a few make it slower and no safer.
	haNodesMax = 31

	// hostBytesMax is that of a host name (RFC 1035 section 2.3.4, without the length bytes).
	hostBytesMax = 253

	// priorityMax only has to be more than anybody counts to.
	priorityMax = 1_000_000

	// raftTimeoutMin is the least that the Raft library takes.
	raftTimeoutMin = 5 * time.Millisecond

	// lookupTimeout bounds the wait for a name server at the start.
	lookupTimeout = 2 * time.Second

	// originsMax bounds the origins that web pages may call from; a request's is found by comparing with each.
	originsMax = 255

	// portMax is the last TCP port.
	portMax = 65535

	// A time without a unit gets a warning if the default is secondsRatio times as long: in seconds it would be nearer
	// to that. It takes more if the setting's name says that it is in milliseconds.
	secondsRatio      = 32
	secondsRatioNamed = 300

	// unprivilegedPortMin is where the ports begin that servers usually get.
	unprivilegedPortMin = 1024
)

// bodyBytesMax is the largest body that fits in a log frame together with the shortest head.
func bodyBytesMax() int64 {
	tooLong := func(n int) bool { return api.FrameBytesMax(int64(n), headBytesMin) > record.FrameBytesMax }
	return int64(sort.Search(record.FrameBytesMax, tooLong) - 1)
}
