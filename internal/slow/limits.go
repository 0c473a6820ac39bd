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
	writesKept = 128
	// periodsKept is how many periods of each kind of housekeeping are remembered. Those closer than periodGapNs
	// count as one, so they reach back further than judgeDelayNs.
	periodsKept = 16
	periodGapNs = int64(20 * time.Millisecond)

	// fillBytesMin is the size from which on a batch is large, and largeCommitsKept how many of those are remembered.
	// After a slow request, even the quick ones are noted for fillsAfterSlowNs.
	fillBytesMin     = 64 << 10
	largeCommitsKept = 512
	fillsAfterSlowNs = int64(time.Second)

	// slowAcksKept is how many of the followers' slow acks are remembered, and followersKept of how many the last one.
	slowAcksKept  = 64
	followersKept = 16
	// silenceNsMin is how long a write must have waited for a follower's silence to be the reason.
	silenceNsMin = int64(100 * time.Millisecond)

	// handOverNs is how long a loop takes to begin what a request waits for, and resumeNsMax how long it may take to
	// finish that after a stall: a write and a round trip.
	handOverNs  = int64(2 * time.Millisecond)
	resumeNsMax = int64(25 * time.Millisecond)
	// resumesMax is how often a loop may have to run for that. Each time, a busy machine can hold it up anew.
	resumesMax = 3
	// quotaDelayNsMax is what a CPU quota adds to one wait for something else: two periods of the usual length.
	quotaDelayNsMax = int64(200 * time.Millisecond)

	// sendNsPerByte is how long sending may take besides Options.After. It is 10 MB a second, so that the pages of a
	// sound consumer do not fill the log.
	sendNsPerByte = 100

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

	// HistoryLength is how far back the history goes, and SinceDefault how far a reader looks who does not say.
	HistoryLength = 24 * time.Hour
	SinceDefault  = time.Hour

	stepNs         = int64(5 * time.Second)
	minuteNs       = int64(time.Minute)
	stepsPerMinute = minuteNs / stepNs
	// Both have room for the one that is under way.
	stepsKept   = 2*stepsPerMinute + 1
	minutesKept = int64(HistoryLength/time.Minute) + 1
	// worstKept is how many requests of each cause the history keeps whole.
	worstKept = 16
	// usagePartNs is how much of an idle time gets its usage under one lock.
	usagePartNs = 20 * minuteNs

	// ProblemAfterDefault is ten times what a write takes on an SD card, and more than a round trip around the world.
	ProblemAfterDefault = 500 * time.Millisecond
	// Slowness needs slowStepsMin slow steps, and slowPerQuickStep of them for each quick one.
	slowStepsMin     = 3
	slowPerQuickStep = 3
	// seriesGapNs is the longest pause within one Series.
	seriesGapNs = 3 * stepNs
)

// StallNs is the shortest stall that matters to a log of requests that take longer than after.
func StallNs(after time.Duration) int64 { return min(max(int64(after)/4, stallNsMin), stallNsMax) }
