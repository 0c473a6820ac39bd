package tier

import (
	"cmp"
	"math"
	"slices"
	"time"

	"ayder/engine"
	"ayder/internal/clock"
)

const (
	// batchFiles times a file's size is a backlog that need not wait. Most messages compress by more than that.
	batchFiles = 4

	// plainFiles times a file's size is the most that goes into one, however well it compresses. It bounds a turn.
	plainFiles = 16

	// lateGrace is by how much a message must have missed its time for its topic to be late.
	lateGrace = time.Minute

	// retentionNear is the share of a limit of retention from which an upload goes first. It is due at a half.
	retentionNear = 0.75

	never = time.Duration(math.MaxInt64 / 2)
)

// plan decides when a topic is uploaded and evicted, and what goes first.
type plan struct {
	backlog   backlog
	uploadMs  uint64
	fileBytes uint64
	local     engine.TierSettings
	diskFull  bool // and the topic has a local limit, so it makes room without waiting for its times
	diskLow   bool // only eviction does not wait, because early uploads would be tiny for as long as that lasts
	retention func(partition int) engine.Policy
	ages      clock.Ages
}

func (s *Service) plan(e *engine.Engine, ages clock.Ages, t *engine.Topic, rule engine.TierRule, b backlog) plan {
	return plan{
		backlog: b, uploadMs: uploadMs(rule), fileBytes: uint64(s.options.FileBytes), ages: ages,
		local: rule.TierSettings, diskFull: hasLocalLimit(rule) && s.options.DiskFull != nil && s.options.DiskFull(),
		retention: func(partition int) engine.Policy { return e.Retention(t, uint32(partition)) },
	}
}

func uploadMs(rule engine.TierRule) uint64 {
	return cmp.Or(rule.UploadMs, uint64(UploadDefault.Milliseconds()))
}

// dueIn is the time until the next upload, unless more is written.
func (p plan) dueIn() time.Duration {
	bytes := p.backlog.bytes()
	if bytes >= batchFiles*p.fileBytes || (p.local.LocalBytes > 0 && bytes > p.local.LocalBytes/2) {
		return 0
	}
	left := never
	for i := range p.backlog {
		left = min(left, p.partitionDueIn(i))
	}
	return left
}

// partitionDueIn leaves half of what retention and local_ms allow for the upload itself, and for an outage.
func (p plan) partitionDueIn(i int) time.Duration {
	w := p.backlog[i]
	switch {
	case w.empty():
		return never
	case w.storedMs == 0, p.diskFull: // without a time, trying shows what is wrong
		return 0
	}
	policy, limitMs := p.retention(i), p.uploadMs
	if policy.MaxBytes > 0 && w.bytes() >= policy.MaxBytes/2 {
		return 0
	}
	if policy.TTLMs > 0 {
		limitMs = min(limitMs, policy.TTLMs/2)
	}
	if p.local.LocalMs > 0 {
		limitMs = min(limitMs, p.local.LocalMs/2)
	}
	return p.untilAge(w.storedMs, limitMs)
}

// evictionDueIn is the time until a manifest's next file is evicted, unless more is written.
func (p plan) evictionDueIn(m *engine.Manifest, storedMs uint64) time.Duration {
	switch {
	case p.diskFull, p.diskLow, p.exceedsLocalBytes(m):
		return 0
	case p.local.LocalMs > 0:
		return p.untilAge(storedMs, p.local.LocalMs)
	}
	return never
}

func (p plan) exceedsLocalBytes(m *engine.Manifest) bool {
	return p.local.LocalBytes > 0 && p.backlog.localBytes(m) > p.local.LocalBytes
}

func (p plan) untilAge(storedMs, ageMs uint64) time.Duration {
	return milliseconds(ageMs - min(p.ages.AgeMs(storedMs), ageMs))
}

func milliseconds(ms uint64) time.Duration {
	return time.Duration(min(ms, uint64(never.Milliseconds()))) * time.Millisecond
}

// order lists the partitions for the next file. Those that are due come first, the oldest leading, so that none
// starves. The fullest follow, because long runs of one partition make few row groups.
func (p plan) order() []int {
	var due, others []int
	for i, w := range p.backlog {
		switch {
		case w.empty() || w.storedMs == 0:
		case p.partitionDueIn(i) == 0:
			due = append(due, i)
		default:
			others = append(others, i)
		}
	}
	slices.SortStableFunc(due, func(a, b int) int { return cmp.Compare(p.backlog[a].storedMs, p.backlog[b].storedMs) })
	slices.SortStableFunc(others, func(a, b int) int { return cmp.Compare(p.backlog[b].bytes(), p.backlog[a].bytes()) })
	return append(due, others...)
}

// urgency is 0 unless an upload is due, or a local limit is exceeded. It is above 1 if retention is near, because that
// loses messages. Otherwise it rises with the share of retention, of the local limit, or of a few files that is taken.
func (p plan) urgency(m *engine.Manifest) float64 {
	if p.dueIn() > 0 && !p.exceedsLocalBytes(m) {
		return 0
	}
	used := p.retentionUsed()
	if used >= retentionNear {
		return 1 + used
	}
	share := max(used, float64(p.backlog.bytes())/float64(batchFiles*p.fileBytes))
	if p.local.LocalBytes > 0 {
		share = max(share, float64(p.backlog.localBytes(m))/float64(p.local.LocalBytes))
	}
	return share / (1 + share)
}

// lagMs is the age of the oldest message that waits.
func (p plan) lagMs() uint64 {
	if ms := p.backlog.oldestMs(); ms != 0 {
		return p.ages.AgeMs(ms)
	}
	return 0
}

// late also goes by the local limits, because the disk may be full long before upload_ms is over.
func (p plan) late() bool {
	limitMs := min(p.uploadMs, cmp.Or(p.local.LocalMs, p.uploadMs))
	if p.local.LocalBytes > 0 && p.backlog.bytes() > p.local.LocalBytes {
		limitMs = 0
	}
	return milliseconds(p.lagMs()) > milliseconds(limitMs)+lateGrace
}

// retentionUsed is the highest share of a limit of retention that the waiting messages of a partition have reached.
func (p plan) retentionUsed() (share float64) {
	for i, w := range p.backlog {
		if w.empty() {
			continue
		}
		policy := p.retention(i)
		if policy.MaxBytes > 0 {
			share = max(share, float64(w.bytes())/float64(policy.MaxBytes))
		}
		if policy.TTLMs > 0 && w.storedMs != 0 {
			share = max(share, float64(p.ages.AgeMs(w.storedMs))/float64(policy.TTLMs))
		}
	}
	return share
}
