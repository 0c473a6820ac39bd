package broker

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
)

const (
	// EpochIDBytes is the length of a log epoch's id. It is short because a writer's position has to hold several.
	EpochIDBytes = 5

	epochsMax   = 100           // that the log remembers
	epochsGiven = epochsMax / 2 // of those, that a new history may name

	epochNumbersFromMs = 1_767_225_600_000 // 2026, from which on numbers count seconds
	epochNumbersSkip   = 1000              // at a restore, for lost epochs whose numbers were ahead of the clock
)

// LogEpoch is the frames that one process has written in one term. It is like Kafka's leader epoch (KIP-101), but its
// id is random, because a restored log would repeat a counter. A restored or cloned log diverges from its original
// only where an epoch ends. So two logs that have the same epoch are the same up to where it ends in one of them.
type LogEpoch struct {
	ID      string `json:"id"`
	AfterMs uint64 `json:"after_ms"` // its frames are later than this, and those of earlier epochs are not

	// These are missing in the epochs of releases before 0.5.0.
	AfterIndex uint64 `json:"after_index,omitempty"` // of the last frame before it
	BeganMs    uint64 `json:"began_ms,omitempty"`    // in the log's time; orders it among the epochs of other logs
	Number     int32  `json:"number,omitempty"`      // that order in the 31 bits of Kafka's leader epoch
	Branch     string `json:"branch,omitempty"`      // the id of the first epoch since the last restore
	RestoredMs uint64 `json:"restored_ms,omitempty"` // when it began, if that was after a restore or a repair's cut

	StreamsFrom uint64 `json:"streams_from,omitempty"` // its first offset in engine.StreamLog; missing like those above

	ReusedFromMs uint64 `json:"reused_from_ms,omitempty"` // only in a list's first, if a restore was before that

	// Version is the cluster's. A leader of 0.8.0 drops it, which rightly means that release's.
	Version raftlog.Version `json:"version,omitempty"`
}

// Start is where the epoch before it has ended.
func (e *LogEpoch) Start() Fork { return Fork{Index: e.AfterIndex, TimeMs: e.AfterMs} }

// following returns e with its number and branch, as the successor of the epochs before.
//
// Two restores of one backup must get different numbers, and the second should be above all that followed the first.
// So a restore counts the seconds since the last epoch twice. If the log's time is ahead of the wall's, it goes on from
// the backup's end each time, and only the time of day tells the two apart.
func (e LogEpoch) following(before []LogEpoch, wallMs uint64) LogEpoch {
	const day = 24 * 60 * 60
	seconds := func(ms uint64) int64 { return int64(max(ms, epochNumbersFromMs)-epochNumbersFromMs) / 1000 }
	number, since := seconds(e.BeganMs), int64(0)
	e.Branch = e.ID
	if len(before) > 0 {
		last := before[len(before)-1]
		since = max(number-seconds(last.BeganMs), 1)
		number = int64(last.Number) + since
		if e.RestoredMs == 0 {
			e.Branch = last.Branch
		}
	}
	if e.RestoredMs != 0 {
		if e.BeganMs > wallMs+jumpMsMin {
			since = 2 * int64(wallMs/1000%day)
		}
		number += epochNumbersSkip + min(since, 2*day)
	}
	e.Number = int32(min(max(number, 1), math.MaxInt32))
	return e
}

// epochList is the definition that lists the epochs, decoded. It never changes.
type epochList struct {
	source   *engine.Definitions
	stored   *engine.Definition
	all      []LogEpoch // the oldest first
	numbered []LogEpoch // the latest of those, as far as they have numbers

	reusedFromMs uint64
}

// loggedEpochs returns the epochs that this node has applied.
func (b *Broker) loggedEpochs() *epochList {
	source, known := b.Engine().Definitions(), b.epochs.Load()
	if known != nil && known.source == source {
		return known
	}
	list := &epochList{source: source, stored: source.Find(SiteKind, engine.EpochsName)}
	switch {
	case known != nil && known.stored == list.stored:
		list.all = known.all
	case list.stored != nil && json.Unmarshal(list.stored.Body, &list.all) != nil:
		list.all = nil // Readers then start over, and links stop, where they would have needed the earlier ones.
	}
	first := len(list.all)
	for first > 0 && len(list.all[first-1].Branch) == EpochIDBytes {
		first--
	}
	list.all = slices.Clip(list.all)
	list.numbered = list.all[first:]
	list.reusedFromMs = reusedFromMs(list.all)
	b.epochs.Store(list)
	return list
}

// NumberedEpochs returns the logged epochs that have numbers, the oldest first. Any goroutine may ask, and
// none may change the list.
func (b *Broker) NumberedEpochs() []LogEpoch { return b.loggedEpochs().numbered }

// epochsWithOwn is the numbered epochs, and the present one even if it is not logged yet.
func (b *Broker) epochsWithOwn() []LogEpoch {
	epochs := b.NumberedEpochs()
	if own := b.epoch.Load(); own != nil && !endsWith(epochs, own) {
		return append(epochs, own.LogEpoch)
	}
	return epochs
}

// RestoreWithin returns the epoch that began with the last restore, or nil if there was none in so long.
func (b *Broker) RestoreWithin(d time.Duration) *LogEpoch {
	epochs := b.epochsWithOwn()
	for i := range slices.Backward(epochs) {
		if e := &epochs[i]; e.RestoredMs != 0 && b.clock.now() < e.RestoredMs+uint64(d.Milliseconds()) {
			return e
		}
	}
	return nil
}

// FollowsRestore reports whether the frame of that time was written after a restore, so that other messages may have
// had its offsets. Any goroutine may ask.
func (b *Broker) FollowsRestore(frameMs uint64) bool {
	from := b.loggedEpochs().reusedFromMs
	return from != 0 && frameMs >= from
}

// reusedFromMs is the earliest time of a frame after the first restore, or 0 if there was none.
func reusedFromMs(epochs []LogEpoch) uint64 {
	for i := range epochs {
		switch e := &epochs[i]; {
		case e.ReusedFromMs != 0:
			return e.ReusedFromMs
		case e.RestoredMs != 0:
			return e.AfterMs + 1
		}
	}
	return 0
}

// withEpoch returns a new list that ends with e, and lacks the oldest epochs if there are too many.
func withEpoch(before []LogEpoch, e LogEpoch) []LogEpoch {
	dropped := max(len(before)+1-epochsMax, 0)
	kept := append(slices.Clone(before[dropped:]), e)
	if dropped > 0 {
		kept[0].ReusedFromMs = reusedFromMs(before[:dropped])
	}
	return kept
}

// Upgrade is the last frame that an earlier release has written. It is zero if the log has always had histories, or
// no longer knows.
func (b *Broker) Upgrade() Fork {
	if list := b.loggedEpochs(); len(list.numbered) > 0 && len(list.numbered) < epochsMax {
		return list.numbered[0].Start()
	}
	return Fork{}
}

// endsWith reports whether e is the last of the epochs.
func endsWith(epochs []LogEpoch, e *ownEpoch) bool {
	return len(epochs) > 0 && epochs[len(epochs)-1].ID == e.ID
}

// ownEpoch is the epoch of this node's present term.
type ownEpoch struct {
	LogEpoch
	wanted   atomic.Bool   // somebody waits for the catalogue's loop to log it
	raisedTo atomic.Uint32 // see RaiseVersion
}

// beginEpoch is called before a term's first write, with the time of the last frame.
//
// A single node logs the epoch with that write, so a start without writes leaves the log as it was. Followers and
// Kafka's clients know only of logged epochs, and must hear at once of a new leader or a restore.
func (b *Broker) beginEpoch(afterMs uint64) {
	e := &ownEpoch{LogEpoch: b.nextEpoch(afterMs, b.clock.now(), b.clock.wall())}
	e.wanted.Store(b.options.Cluster != nil || e.RestoredMs != 0)
	b.epoch.Store(e)
	b.wakeOwners()
}

func (b *Broker) nextEpoch(afterMs, nowMs, wallMs uint64) LogEpoch {
	var random [EpochIDBytes]byte
	rand.Read(random[:])
	epoch := LogEpoch{
		ID: base64.RawURLEncoding.EncodeToString(random[:])[:EpochIDBytes], AfterMs: afterMs, AfterIndex: b.Applied(),
		BeganMs: max(nowMs, afterMs+1),
	}
	epoch.StreamsFrom = b.Engine().StreamsEnd()
	if end := b.options.RestoredTo; end != nil && (afterMs <= end.TimeMs || b.noEpochFollows(end)) {
		epoch.AfterIndex, epoch.AfterMs = end.Index, min(afterMs, end.TimeMs)
		epoch.RestoredMs = epoch.BeganMs
	}
	return epoch.following(b.NumberedEpochs(), wallMs)
}

// FoundingBatch returns the epoch that begins a branch, if a cluster is about to be founded on a restored log with
// tiered files, or else nil. Only the founder knows of the restore. If it left the epoch to its first term, another
// node could lead before that is logged, and would change the files of the original. The loops must not run yet.
func (b *Broker) FoundingBatch() *record.Batch {
	tiered := false
	for range b.Engine().Manifests() {
		tiered = true
	}
	wallMs := uint64(max(b.options.Clock.Now().UnixMilli(), 1)) // b.clock would ask the cluster
	lastMs := b.Engine().Shard(0).TimeMs()
	e := b.nextEpoch(lastMs, wallMs, wallMs)
	if !tiered || e.RestoredMs == 0 {
		return nil
	}
	e.Version = b.ClusterVersion()
	batch := record.NewBatch()
	// Not the wall's time: no other node has checked this clock yet, and the log's time would never come back.
	batch.TimeMs = max(lastMs, b.options.RestoredTo.TimeMs) + 1
	b.defineEpochs(batch, withEpoch(b.loggedEpochs().all, e))
	return batch
}

// noEpochFollows reports that the last logged epoch began before a restore. There may be frames since then, because a
// full disk takes deletions without their epoch.
func (b *Broker) noEpochFollows(restoredTo *Fork) bool {
	epochs := b.NumberedEpochs()
	if len(epochs) == 0 {
		return false
	}
	last := &epochs[len(epochs)-1]
	return last.AfterMs < restoredTo.TimeMs && (last.RestoredMs == 0 || last.AfterIndex != restoredTo.Index)
}

// wakeOwners has the loops try the writes again that have stalled for an epoch.
func (b *Broker) wakeOwners() { postAll(b.owners, func(*Loop) {}) }

// isDue reports whether the log lacks e, or has it with a lower version.
func (b *Broker) isDue(e *ownEpoch) bool {
	return !endsWith(b.NumberedEpochs(), e) || uint32(b.ClusterVersion()) < e.raisedTo.Load()
}

// EpochIsDue reports that this node leads in an epoch which it has yet to log.
func (b *Broker) EpochIsDue() bool {
	e := b.epoch.Load()
	return e != nil && !endsWith(b.NumberedEpochs(), e)
}

// mustAwaitEpoch reports that l must not open a batch until the epoch is logged. A frame before that entry would
// pass for one of the epoch before. A loop that owns all shards need not wait, since the entry opens its next batch.
func (l *Loop) mustAwaitEpoch() bool {
	b := l.broker
	e := b.epoch.Load()
	if e == nil {
		return true // The term is about to begin, or to end.
	}
	if len(b.owners) == 1 || endsWith(b.NumberedEpochs(), e) {
		return false
	}
	if !e.wanted.Swap(true) {
		b.wakeOwners()
	}
	return true
}

// logWantedEpoch gives the epoch's entry a batch of its own. It is called at the end of each turn.
func (l *Loop) logWantedEpoch() {
	e, bs := l.broker.epoch.Load(), &l.batches
	if l.index != engine.CatalogueShard || e == nil || !e.wanted.Load() {
		return
	}
	if !l.broker.isDue(e) {
		e.wanted.Store(false)
		l.broker.wakeOwners()
		return
	}
	if bs.held || bs.failed != nil || l.shard.Catalogue().Defining() != nil {
		return
	}
	bs.submitNow()
	if shortage, err := bs.admit(); err == nil && shortage == aof.NoShortage && bs.reserveLogSpace(0) {
		l.addEpoch(bs.openAdmitted(shortage).batch)
		bs.submitNow()
	}
}

// addEpoch begins an empty batch of the catalogue's loop with the epoch's entry, if that is due.
func (l *Loop) addEpoch(to *record.Batch) {
	b, e := l.broker, l.broker.epoch.Load()
	if e == nil || l.shard.Catalogue().Defining() != nil || !b.isDue(e) {
		return
	}
	entry := e.LogEpoch
	entry.Version = b.versionToLog(e)
	before := b.loggedEpochs().all
	if endsWith(before, e) { // only its version rises
		before = before[:len(before)-1]
	}
	b.clock.passBeyond(e.AfterMs)
	b.clock.advance(to)
	b.defineEpochs(to, withEpoch(before, entry))
}

func (b *Broker) defineEpochs(to *record.Batch, all []LogEpoch) {
	body, _ := json.Marshal(all) // It has only texts and numbers.
	open := func(int) (*record.Batch, error) { return to, nil }
	catalogue := b.Engine().Shard(engine.CatalogueShard).Catalogue()
	_, _ = catalogue.Define(open, &engine.Definition{Kind: SiteKind, Name: engine.EpochsName, Body: body})
}

// LogEpochs returns the latest epochs, with the present one last. It returns none on a follower, or while that cannot
// be logged, as on a full disk. The list must not be changed.
func (c *Call) LogEpochs() []LogEpoch {
	b, e := c.broker, c.broker.epoch.Load()
	if e == nil {
		return nil
	}
	if b.EpochIsDue() {
		own, cancel := b.OwnCall() // the caller may be a reader
		defer cancel()
		_ = own.write(Catalogue, func(l *Loop) (command, error) { // The list shows whether it has worked.
			_, err := l.batches.batchFor(aof.NoData, 0)
			return command{batch: l.shard.Catalogue().Defining(), shared: true}, err
		})
	}
	if all := b.loggedEpochs().all; endsWith(all, e) {
		return all
	}
	return nil
}
