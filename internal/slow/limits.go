package slow

import "time"

const (
	// AfterDefault is how long a request may take before it is slow.
	AfterDefault = 10 * time.Millisecond

	// entriesMax is how many entries the log keeps.
	entriesMax = 512
	// pendingMax is how many groups of requests may wait to be judged. Those beyond it count as Unknown.
	pendingMax = 2048
	// eventsMax is how many events the timeline keeps: the last seconds of a server that stalls without a pause.
	eventsMax = 2048
	// writesKept is how many of a cluster node's last writes are remembered, to find that of a slow request.
	writesKept = 32
	// periodsKept is how many periods of each kind of housekeeping are remembered. Those closer than periodGapNs
	// count as one, so they reach back further than judgeDelayNs.
	periodsKept = 16
	periodGapNs = int64(20 * time.Millisecond)

	// The shortest stall that is noted is a quarter of Options.After, within these bounds. Timers are not exact enough
	// for a shorter one.
	stallNsMin, stallNsMax = int64(2 * time.Millisecond), int64(25 * time.Millisecond)

	// quotaPeriodNsMax is the longest period that the kernel allows for a CPU quota.
	quotaPeriodNsMax = int64(time.Second)

	// judgeDelayNs is how long a request waits to be judged. A loop reports a stall only at the end of its turn, and
	// the collector tells of a collection only when that is over.
	judgeDelayNs = int64(100 * time.Millisecond)
	// judgeEvery is the pause between two rounds of judging.
	judgeEvery = 25 * time.Millisecond

	// A cause is logged once in logEveryNs, and besides for a request that is logWorseFactor times as slow as the last.
	logEveryNs     = int64(time.Minute)
	logWorseFactor = 4
)

// StallNs is the shortest stall that matters to a log of requests that take longer than after.
func StallNs(after time.Duration) int64 { return min(max(int64(after)/4, stallNsMin), stallNsMax) }
