package netpoll

import "time"

const (
	// ConnsMaxDefault is how many connections a server holds when Options does not say; further ones are accepted
	// and closed at once.
	ConnsMaxDefault = 16384
	// OutputMaxDefault is how many bytes of output may be queued on a connection before it stops being read.
	OutputMaxDefault = 1 << 20
	// InputMaxDefault is how many unconsumed bytes a connection may hold: a request of the largest size, 8 MiB, and
	// its head.
	InputMaxDefault = 8<<20 + 64<<10
	// LoopsMax is how many loops a server may have.
	LoopsMax = 64
	// LoopPostsMax is how many functions may wait in a loop's queue before TryPost refuses.
	LoopPostsMax = 16384
	// PausedInputBytes is how much a paused connection goes on gathering before its receiving is cancelled. Below
	// it a pause costs nothing, which is right for the usual pause of one commit.
	PausedInputBytes = 64 << 10
	// DrainMs and DrainBytes bound what is read and thrown away after CloseWhenSent has sent everything, so that a
	// peer which is still sending sees the answer and not a reset. DrainMs counts from the peer's last byte.
	DrainMs    = 2000
	DrainBytes = 16 << 20
	// drainTotalMs bounds that wait as a whole: enough for the largest default request at 0.6 Mbit/s.
	drainTotalMs = 120_000
	// DrainLastMs is DrainMs while the server is going.
	DrainLastMs = 1000
	// LastAcceptMs is how long the TLS listener goes on accepting what has connected when the server begins to drain,
	// and LastHandshakeMs how long what shakes hands then may go on.
	LastAcceptMs    = 10
	LastBacklogMs   = 1000 // the same for evio, which accepts one by one, between other things
	LastHandshakeMs = 1000
	// CloseFlushMs bounds how long CloseWhenSent waits for a peer that takes none of the output.
	CloseFlushMs = 30_000
	// SweepMs is the granularity of SetDeadline.
	SweepMs = 1000
	// AcceptPauseMs is how long accepting rests after it failed for want of descriptors or memory.
	AcceptPauseMs = 100
	// StopGraceMs is how long, after the context of Shutdown is done, a loop waits for Busy to become false.
	StopGraceMs = 10_000
	// HandshakeMs bounds a TLS handshake.
	HandshakeMs = 10_000
	// AbandonedMs is the stall after which a peer that has hung up is taken to have given up, see Conn.Abandoned.
	AbandonedMs = 2000
	// gapMsMin is how long a turn and its wait must last for the sockets to be asked for the age of their input.
	// That is two ticks of most kernels, below which the answer says little. Asking after 2.5 ms would take 6 % of the
	// CPU time with 400 busy connections.
	gapMsMin = 8
	// closeNotifyAgeMs is how long a peer's last TLS record must have lain unread to show such a stall.
	closeNotifyAgeMs = 100
	// StallNsDefault is the shortest time that counts as a Stall when Options does not say.
	StallNsDefault = 2_500_000
	// meterEveryNs is how long a loop may be active before it reads the kernel's accounts, and so the error in what
	// they say of a stall. A reading takes a few microseconds.
	meterEveryNs = 2_000_000
	// meterStalledNs is the length of a reading in which the thread has lost its core.
	meterStalledNs = 500_000
	// waitWorkNsMax is how much of a wait counts as activity, because the kernel also sends and submits in it.
	waitWorkNsMax = 100_000
	// longWorkFactor is how many times Options.StallNs a loop must work for its wait for a core to count as work.
	longWorkFactor = 16
	// crowdedNsMax is the time per receive or send up to which a long turn is due to their number.
	crowdedNsMax = 100_000

	// ReceiveBuffers of ReceiveBufferBytes each are shared by the connections of one io_uring loop. Both are what
	// was measured best with small requests; a flood that finds them all taken is continued in the next turn.
	ReceiveBuffers     = 1024
	ReceiveBufferBytes = 8192
	// keepAliveSeconds is the silence after which the kernel probes a peer, and the time between probes. Package net
	// does the same for the TLS listener.
	keepAliveSeconds = 15
	// sendBytesMax is how much one connection sends in a turn. A quick reader keeps the socket from filling, so one
	// send of a large answer would hold up the loop for milliseconds.
	sendBytesMax = 1 << 20
	// turnBytesMax is about how much all connections send in a turn, in sends of at least bulkBytesMin.
	turnBytesMax = 4 << 20
	bulkBytesMin = 16 << 10
	// sealBytesMin and sealBytesMax bound how much is encrypted for one send. Encrypting and sending a byte takes about
	// sealWeight times as long as sending it.
	sealBytesMin, sealBytesMax = 16 << 10, 256 << 10
	sealWeight                 = 3
	// A TLS record is a header that ends with the size of its body (RFC 5246, section 6.2.3).
	recordHeaderBytes, recordBodyMax = 5, 16<<10 + 2048
	// keyUpdateBytesMax bounds the answers to a peer's key updates that wait for a send: about 150 of them.
	keyUpdateBytesMax = 4 << 10
	// unsentBytes is how much may wait unsent in the socket of a connection with large output.
	unsentBytes = 256 << 10
	// largeInputBytes is the size above which input has a buffer that fits it, from a pool that all loops share.
	largeInputBytes = 128 << 10
	// PoolBytesDefault is how much free buffer memory a loop keeps for reuse.
	PoolBytesDefault = 32 << 20
	// writableMax is how many writable sockets one wait reports (evio only).
	writableMax = 128
	// descriptorsReserved stay free for files when ConnsMax is fitted to the process's limit.
	descriptorsReserved = 128
	// reserveDivisor limits Options.ConnsReserve to 1/n of the process's descriptors.
	reserveDivisor = 32
	// descriptorsPerLoop are set aside as well: a loop's ring, waker and meter, and the segments that a log keeps ready
	// for it.
	descriptorsPerLoop = 6
	// bindRetryMs is how long Listen waits for a port that the kernel is still taking from a killed server (uring).
	bindRetryMs = 500
	// drainTickMs is how often a loop takes a turn by itself after Shutdown, so that BeforeWait can close connections
	// that have become idle, and Busy is asked again.
	drainTickMs = 100
	// lastAcceptsMax bounds what is accepted in one go when the server begins to drain: a backlog as long as kernels
	// have.
	lastAcceptsMax = 4096
	// adoptionsMax is how many TLS connections evio takes over at a time. Each has two more descriptors meanwhile.
	adoptionsMax = 4
	// evioEndMs bounds the wait for evio's own end.
	evioEndMs = 2000
	// connSlotsMax is how many connections one loop can number, see slots.go.
	connSlotsMax = 1 << slotBits
)

// ms converts one of the limits above to nanoseconds.
func ms(n int64) int64 { return n * int64(time.Millisecond) }
