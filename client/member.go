package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
)

// member is one loop of a [Consumer], with the states and events of docs/decisions/0042-one-member.md. It runs on the
// caller's goroutine. What its parts do in the background, they tell it through wake.
type member struct {
	Group
	yielding
	client     *Client
	wake       signal
	membership *membership
	feed       *feed
	progress   *progress
	committer  *committer
	resets     *resets
	ends       ends

	generation atomic.Uint64         // A poll with it hands over what it has revoked. The committer reads it too.
	failure    atomic.Pointer[error] // from Fail, or errStopped once the loop is over
	hasOffset  map[string]bool       // the topics, or the pattern, in which the group is known to have an offset
	lost       error                 // why it has to join again, if the caller's commit has shown that
	forgotten  bool                  // messages were yielded that the caller's next commit can no longer cover

	open     []Record // the batch that is filling
	dueAt    time.Time
	idleAt   time.Time // when an empty batch is due; the first wait for a page after each batch sets it
	hadBatch bool      // the caller has had one with messages
}

// yielding is how messages get to the caller: one by one, or in batches.
type yielding struct {
	yieldRecord func(Record) bool
	yieldBatch  func([]Record) bool
	size        int
	wait        time.Duration
}

// errStopped ends a loop whose body wants no more, or that has reached its ends.
var errStopped = errors.New("the loop has stopped")

func newMember(c *Client, g Group, y yielding) *member {
	m := &member{Group: g, yielding: y, client: c, wake: newSignal(), progress: newProgress(g.ManualDone)}
	m.MaxUnfinished = positiveOr(g.MaxUnfinished, unfinishedDefault)
	m.HandOver = positiveOr(g.HandOver, handOverDefault)
	m.membership = newMembership(c, &m.Group, m.wake)
	most := binaryPageMessages
	if g.CommitEachPage { // A page is what a crash can repeat.
		most = pageMessages
	}
	m.feed = newFeed(c, newPace(m.membership.session, y.size, most), m.wake)
	m.resets = newResets(c, func(r OffsetReset) {
		m.warn("%v", r)
		if g.OnReset != nil {
			g.OnReset(r)
		}
	})
	m.committer = newCommitter(m.progress, m.resets, m.wake)
	m.committer.send = m.sendCommit
	m.ends.membership = m.membership
	return m
}

func (m *member) warn(format string, args ...any) {
	m.client.warn("group %s: %w", m.Name, fmt.Errorf(format, args...))
}

// run is the whole membership, from the first join to the leave.
func (m *member) run(ctx context.Context) (err error) {
	if err := m.join(ctx); err != nil {
		return err
	}
	defer m.membership.leave(ctx)
	defer inBackground(context.WithoutCancel(ctx), m.membership.keepAlive)()
	defer func() { err = m.finish(ctx, err) }() // also if the body panics
	for err == nil {
		if err = m.step(ctx); lostPartitions(err) && m.failure.Load() == nil {
			err = m.rejoin(ctx, err)
		}
	}
	return err
}

// lostPartitions reports whether some have gone to another member, or with their topic or its history.
func lostPartitions(err error) bool {
	codes := []Code{ErrFenced, ErrDiverged, "unknown_member", "unknown_group", ErrUnknownTopic, "unknown_partition"}
	return err != nil && slices.ContainsFunc(codes, func(c Code) bool { return errors.Is(err, c) })
}

// Joining

func (m *member) join(ctx context.Context) error {
	generation, err := m.membership.join(ctx)
	if err != nil {
		return err
	}
	m.generation.Store(generation)
	m.hasOffset = map[string]bool{}
	m.resets.noteJoin()
	if !m.ManualCommit && (m.ManualDone || (m.yieldBatch == nil && !m.CommitEachPage)) {
		m.committer.start(ctx)
	}
	return nil
}

// rejoin drops all that the member holds, so that it reads from the group's offsets.
func (m *member) rejoin(ctx context.Context, cause error) error {
	m.feed.drop()
	m.committer.stop()
	m.resets.reportIn(cause, m.progress)
	m.warn("joining again, and what was not committed will be repeated: %w", cause)
	repeats := m.progress.forget(everyPartition)
	m.forgotten = m.forgotten || (len(repeats) > 0 && m.lost == nil)
	m.open, m.lost = nil, nil
	return m.join(ctx)
}

// Reading

// step handles the next page, or yields a batch when it is due.
func (m *member) step(ctx context.Context) error {
	if m.feed.idle() {
		if err := m.beginFeed(ctx); err != nil {
			return err
		}
	}
	if m.IdleTimeout > 0 && m.idleAt.IsZero() {
		m.idleAt = time.Now().Add(m.IdleTimeout)
	}
	dueAt := m.idleAt
	if len(m.open) > 0 {
		dueAt = m.dueAt
	}
	if _, err := m.await(ctx, dueAt, m.feed.ready); err != nil {
		return err
	}
	switch p, err := m.feed.take(); {
	case p != nil:
		return m.handlePage(ctx, p)
	case err != nil:
		return m.handleRefusal(err)
	case len(m.open) == 0 && m.IdleTimeout > 0 && !time.Now().Before(m.idleAt):
		m.idleAt = time.Time{}
		if !m.yieldBatch(nil) {
			return errStopped
		}
	}
	return m.yieldDueBatch(ctx)
}

// await is [signal.await], but gives way to whatever ends or interrupts the loop.
func (m *member) await(ctx context.Context, deadline time.Time, ready func() bool) (bool, error) {
	isReady := m.wake.await(ctx, deadline, func() bool { return m.failed() != nil || ready() })
	return isReady, cmp.Or(m.failed(), ctx.Err())
}

func (m *member) failed() error {
	if err := m.failure.Load(); err != nil {
		return *err
	}
	if m.lost != nil {
		return m.lost
	}
	return m.committer.failed()
}

// beginFeed reads on after all that the member has. The feed goes on by itself in a series, unless the next poll would
// hand partitions over.
func (m *member) beginFeed(ctx context.Context) error {
	wait, aheadWait := pollWait, pollWait // Without aheadWait, the feed goes on only behind a truncated page.
	if m.CommitEachPage {
		aheadWait = 0 // A stream would make a page, and so a commit, of each message.
	}
	if m.UntilEnd {
		if err := m.ends.find(ctx); err != nil {
			return err
		}
		wait, aheadWait = m.ends.wait(), 0
	}
	generation := m.generation.Load()
	first := m.poll(generation, m.feed.token, wait)
	if m.feed.token == "" {
		first.Query.Set("after", "start")
		if read := m.progress.beyondCommit(stageRead); len(read) > 0 {
			first.Method, first.ReadOnly = http.MethodPost, true
			first.Body, _ = json.Marshal(object{"offsets": read}) // These types cannot fail.
		}
	}
	m.membership.forgetChanges()
	m.feed.begin(ctx, first, func(p *page) (Request, bool) {
		inSeries := p.Token != "" && (p.Generation == generation || m.Pattern != "") && len(p.Revoked) == 0
		return m.poll(p.Generation, p.Token, aheadWait), inSeries && (p.Truncated || aheadWait > 0)
	})
	return nil
}

func (m *member) poll(generation uint64, after string, wait time.Duration) Request {
	q := m.membership.address(pageRequest(wait), "/poll")
	q.Header = maps.Clone(q.Header)
	q.Header.Set("Accept", acceptStored)
	q.Query.Set("member", m.membership.id)
	q.Query.Set("generation", strconv.FormatUint(generation, 10))
	if after != "" {
		q.Query.Set("after", after)
	}
	return q
}

// handleRefusal returns nil if the feed only has to begin again.
func (m *member) handleRefusal(refusal error) error {
	m.feed.drop()
	if errors.Is(refusal, Code("page_unknown")) {
		return nil
	}
	return explainOldServer(refusal, "method_not_allowed")
}

func (m *member) handlePage(ctx context.Context, p *page) error {
	if err := p.findRuns(); err != nil {
		return fmt.Errorf("decode a page of group %s: %w", m.Name, err)
	}
	m.forgetRecreated(ctx, p)
	if err := m.resets.reportPage(ctx, p, m.progress); err != nil {
		return err
	}
	if err := m.enterGeneration(ctx, p); err != nil {
		return err
	}
	if len(p.Revoked) > 0 { // The next poll has these messages too, and the new owner need not wait for them.
		return m.handOver(ctx, p.Revoked)
	}
	atEnd := m.UntilEnd && m.ends.reached(p)
	if err := m.commitFirstOffsets(ctx, p); err != nil {
		return err
	}
	count := p.left()
	if err := m.yieldPage(ctx, p); err != nil {
		return err
	}
	m.feed.handled(count - p.left())
	if p.left() == 0 {
		m.notePageEnds(p)
		if atEnd {
			return m.stopWithOthers(ctx)
		}
	}
	if err := m.yieldDueBatch(ctx); err != nil {
		return err
	}
	if m.CommitEachPage || !m.committer.runs() {
		return m.flush(ctx)
	}
	return nil
}

// forgetRecreated drops the progress in deleted topics whose names p adds again, and gives up a commit that may have
// some of it.
func (m *member) forgetRecreated(ctx context.Context, p *page) {
	var again map[topicPartition]bool
	for _, end := range p.Partitions {
		if end.Added && m.resets.knows(end.topicPartition) {
			if again == nil {
				again = map[topicPartition]bool{}
			}
			again[end.topicPartition] = true
		}
	}
	if again != nil {
		m.progress.forget(func(at *partitionProgress) bool { return again[at.topicPartition] })
		_ = m.committer.commit(ctx, nil) // Without offsets it neither waits nor fails.
	}
}

// enterGeneration forgets the partitions that are all committed, because each may now be another of the same name.
// Within a series, topics have only come or gone, and that needs no commit.
func (m *member) enterGeneration(ctx context.Context, p *page) error {
	if p.Generation == m.generation.Load() {
		return nil
	}
	if !p.continues {
		if err := m.flush(ctx); err != nil {
			return err
		}
		clear(m.hasOffset)
	}
	m.generation.Store(p.Generation)
	m.progress.forget(func(at *partitionProgress) bool {
		holds := at.read.offset > at.committed
		name := cmp.Or(m.Pattern, at.Topic)
		m.hasOffset[name] = m.hasOffset[name] || holds // commitFirstOffsets would commit what it holds.
		return !holds
	})
	return nil
}

// commitFirstOffsets commits the offset of the first message of each topic. In one that has appeared since the join,
// the group has no offset, so if the caller failed at that message, the Start of its next run would skip it.
func (m *member) commitFirstOffsets(ctx context.Context, p *page) error {
	for _, run := range p.runs {
		if name := cmp.Or(m.Pattern, run.Topic); m.Start != (Start{}) && !m.hasOffset[name] {
			first := []partitionOffset{{run.Topic, run.Partition, run.first, run.history}}
			if err := m.committer.commit(ctx, first); err != nil {
				return err
			}
			m.hasOffset[name] = true
		}
	}
	return nil
}

// yieldPage yields the messages of p, or moves them into batches. It drops the rest if the group has changed or p is
// stale, because another member or another partition may be waiting.
func (m *member) yieldPage(ctx context.Context, p *page) error {
	for _, run := range p.runs {
		at := m.progress.in(run.topicPartition)
		r := Record{Topic: run.Topic, Position: Position{Partition: run.Partition}, History: run.history}
		for range run.count {
			if m.ManualDone && len(m.open) == 0 {
				if err := m.awaitRoom(ctx); err != nil || m.groupChanged() {
					m.feed.drop()
					return err
				}
			}
			if err := p.take(&r); err != nil {
				return err
			}
			m.progress.read(at, r.Offset, r.History)
			if m.yieldBatch != nil && !m.fillBatch(&r, p.left()) {
				continue
			}
			if err := m.yield(ctx, &r); err != nil || m.groupChanged() || m.feed.stale(p) {
				m.feed.drop()
				return err
			}
		}
	}
	return nil
}

func (m *member) groupChanged() bool { return m.membership.changedSince(m.generation.Load()) }

// awaitRoom waits until another record or batch may be unfinished, or the group has changed.
func (m *member) awaitRoom(ctx context.Context) error {
	ready := func() bool { return m.progress.hasRoom(m.size, m.MaxUnfinished) || m.groupChanged() }
	for !ready() {
		if isReady, err := m.await(ctx, time.Now().Add(warnEvery), ready); isReady || err != nil {
			return err
		}
		m.warn("the loop waits, because MaxUnfinished records follow one that has had neither Done nor Fail")
	}
	return nil
}

// fillBatch reports whether r has filled the open batch. The page has so many more messages.
func (m *member) fillBatch(r *Record, more int) (full bool) {
	if len(m.open) == 0 {
		m.dueAt = time.Now().Add(m.wait)
	}
	if len(m.open) == cap(m.open) {
		m.open = slices.Grow(m.open, min(m.size-len(m.open), 1+more))
	}
	m.open = append(m.open, *r)
	return len(m.open) == m.size
}

// yieldDueBatch first lets the pages in that have arrived, or a stream would make a batch of each message.
func (m *member) yieldDueBatch(ctx context.Context) error {
	if len(m.open) == 0 || time.Now().Before(m.dueAt) || m.feed.waiting() > 0 {
		return nil
	}
	return m.yieldOpenBatch(ctx)
}

func (m *member) yieldOpenBatch(ctx context.Context) error {
	if len(m.open) == 0 {
		return nil
	}
	return m.yield(ctx, nil)
}

// yield gives the loop's body r, or the open batch. Only a body that asks for more has accepted that.
func (m *member) yield(ctx context.Context, r *Record) error {
	if err := m.failed(); err != nil {
		return err
	}
	if err := m.membership.confirm(ctx); err != nil {
		return err
	}
	m.progress.yield()
	var more bool
	if m.yieldBatch != nil {
		batch := m.open
		m.open = nil // The caller may keep the batch.
		m.idleAt, m.hadBatch = time.Time{}, true
		more = m.yieldBatch(batch)
	} else {
		more = m.yieldRecord(*r)
	}
	if !more {
		return errStopped
	}
	if err := m.failure.Load(); err != nil {
		return *err
	}
	m.progress.accept()
	m.committer.soon()
	if (m.yieldBatch != nil && !m.ManualDone) || m.committer.failedInOutage() {
		return m.flush(ctx)
	}
	return m.lost
}

// notePageEnds counts deleted messages after the last one of a page as read, or the group would seem to lag for ever.
func (m *member) notePageEnds(p *page) {
	for _, end := range p.Partitions {
		at := m.progress.in(end.topicPartition)
		m.progress.noteCommit(end.topicPartition, end.Committed)
		if !m.ManualCommit && end.Next != at.read.offset {
			m.progress.skip(at, historyOffset{end.Next, end.History})
			m.committer.soon()
		}
	}
}

// Handing over

// handOver finishes with the partitions that the next poll gives up.
func (m *member) handOver(ctx context.Context, revoked []topicPartition) error {
	m.feed.drop()
	if err := m.settle(ctx, revoked); err != nil {
		return err
	}
	isRevoked := map[topicPartition]bool{}
	for _, p := range revoked {
		isRevoked[p] = true
	}
	repeats := m.progress.forget(func(at *partitionProgress) bool { return isRevoked[at.topicPartition] })
	if len(repeats) > 0 { // The program may have used CommitOp, which a series shows only with the next message.
		partitions, _ := m.membership.describe(ctx) // If this fails, those messages count as not committed.
		for _, p := range partitions {
			if p.committed() >= repeats[p.topicPartition] {
				delete(repeats, p.topicPartition)
			}
		}
	}
	if len(repeats) > 0 {
		m.forgotten = true
		m.warn("partitions go to another member, which will repeat what was not committed")
	}
	return nil
}

// settle yields the open batch, waits for the records of some partitions, and commits.
func (m *member) settle(ctx context.Context, partitions []topicPartition) error {
	if err := m.yieldOpenBatch(ctx); err != nil {
		return err
	}
	if err := m.awaitRecords(ctx, partitions); err != nil {
		return err
	}
	return m.flush(ctx)
}

// awaitRecords waits until the records of some partitions are done, or the hand-over's time is over.
func (m *member) awaitRecords(ctx context.Context, partitions []topicPartition) error {
	done, err := m.await(ctx, time.Now().Add(m.HandOver), func() bool {
		partitions = m.progress.skipFinished(partitions)
		return len(partitions) == 0
	})
	if !done && err == nil {
		m.warn("a record of %s/%d is not done after %v, so it and those after it may be repeated",
			partitions[0].Topic, partitions[0].Partition, m.HandOver)
		m.progress.abandon(partitions)
	}
	return err
}

// Leaving

// stopWithOthers is for a member at its own ends. It stops once the partitions of the others are at theirs too. One
// that has yet to commit does not wait for that, or two might wait for ever.
func (m *member) stopWithOthers(ctx context.Context) error {
	if err := m.settle(ctx, m.progress.held()); err != nil {
		return err
	}
	if len(m.progress.beyondCommit(stageYielded)) > 0 {
		return errStopped
	}
	gaps, err := m.ends.checkOthers(ctx)
	if err != nil || !m.ends.othersLeft {
		return cmp.Or(err, errStopped)
	}
	return m.committer.commit(ctx, gaps)
}

// finish commits what is done when the loop ends with err, and returns the loop's last error.
func (m *member) finish(ctx context.Context, err error) error {
	m.feed.drop()
	_ = m.awaitRecords(context.WithoutCancel(ctx), m.progress.held()) // Its errors are looked at below.
	cancelled := err != nil && errors.Is(err, ctx.Err())
	if cancelled && errors.Is(err, context.DeadlineExceeded) && len(m.open) > 0 && !m.hadBatch {
		m.warn("the context's deadline came before the first batch was due; to wait with a timeout, use IdleTimeout")
	}
	if err == errStopped {
		err = nil
	} else if err != nil && !cancelled { // The time for retries may be used up, so the commit gets what a stop would.
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		cancel()
	}
	var lastCommit error
	if failed := m.committer.failed(); failed == nil || !errors.Is(err, failed) {
		lastCommit = m.flush(ctx)
	}
	m.committer.stop()
	m.resets.reportIn(err, m.progress)
	m.resets.reportIn(lastCommit, m.progress)
	if cancelled && lastCommit != nil && !lostPartitions(lastCommit) {
		err = lastCommit
	} else if lastCommit != nil && lastCommit != m.lost {
		m.warn("the last commit has failed, so messages may be repeated: %w", lastCommit)
	}
	if failure := m.failure.Swap(&errStopped); failure != nil && !errors.Is(err, *failure) {
		m.fail(*failure)
	}
	return err
}

// What the program asks for

// fail is for any goroutine. A loop has only one error, so a further one is a warning.
func (m *member) fail(err error) {
	if !m.failure.CompareAndSwap(nil, &err) {
		m.warn("a record has failed, and will be repeated: %w", err)
	}
	m.wake.send()
}

// markDone is for any goroutine.
func (m *member) markDone(records []Record) {
	for i := range records {
		m.progress.markDone(&records[i])
	}
	m.committer.soon()
	m.wake.send()
}

func (m *member) commitForProgram(ctx context.Context) error {
	err, upTo := m.lost, stageYielded
	if m.ManualDone {
		upTo = stageDone
	}
	if err == nil {
		err = m.committer.commit(ctx, m.progress.beyondCommit(upTo))
	}
	switch {
	case lostPartitions(err):
		m.committer.stop()
		m.resets.reportIn(err, m.progress)
		m.lost, m.forgotten = err, false
		if !errors.Is(err, ErrFenced) {
			return fmt.Errorf("%w: %w", ErrFenced, err)
		}
	case err == nil && m.forgotten && m.ManualCommit:
		m.forgotten = false
		return fmt.Errorf("%w: some messages were not committed before their partitions moved", ErrFenced)
	}
	return err
}

// flush is the automatic commit that the loop waits for.
func (m *member) flush(ctx context.Context) error {
	if m.ManualCommit || m.lost != nil {
		return m.lost
	}
	return m.committer.flush(ctx)
}

func (m *member) sendCommit(ctx context.Context, q Request, offsets []partitionOffset) error {
	body := object{"offsets": offsets}
	if m.membership.joined { // After the loop only histories are checked. No commit moves back another's.
		body["member"], body["generation"] = m.membership.id, m.generation.Load()
	}
	return m.client.post(ctx, m.membership.address(q, "/commit"), body, nil)
}
