package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ayder/internal/binarypage"
)

const outageWarnAfter = 5 * time.Second // longer than a failover

// window keeps a producer's batches in order (docs/decisions/0043). It asks [pipelining] when the next may leave.
//
// The oldest batch is sent like any call, with retries. Each later one names the one before it and gets one attempt. If
// that fails it waits for another, so only the oldest is ever given up, and batches end in their order.
type window struct {
	client  *Client
	ctx     context.Context // the producer's
	topic   string
	options ProducerOptions // with the defaults filled in

	mu        sync.Mutex    // for all below, and for the batches
	changed   chan struct{} // closed and replaced at each change that somebody may wait for
	batches   []*batch      // that have not ended, oldest first
	failed    []*batch      // that have ended and were not given to OnFailure yet, oldest first
	reporting bool          // a goroutine gives them to OnFailure
	accepted  uint64        // messages
	stored    uint64        // messages, before the first that has failed or not ended
	uncertain bool          // a message that has failed may be stored
	confirmed bool          // the server has made a batch durable
	underWay  int           // batches
	stopCause error         // once it is set, no batch leaves

	size   batchSize
	policy pipelining
	turn   *time.Timer // ends the delay that the policy has asked for
	stall  *time.Timer // runs while batches are under way

	aloneUntil  time.Time  // before which no batch names another, because the server has refused that
	lastSession keySession // of the batch that has ended last, which the oldest may have named
	lastBytes   int        // of the batch that has left last
	lastCount   int        // its messages

	outage    outage
	refusedAt time.Time // passed from one oldest batch to the next, or each would wait for the retry time again
	warnedAt  time.Time
}

// outage is the failed attempts of the oldest batch. It is zero while there are none.
type outage struct {
	err             error // of the last
	firstAt, lastAt time.Time
}

// add reports whether there was room for m. Failed batches take room until they are reported, but OnFailure must not
// wait for itself.
func (w *window) add(ctx context.Context, m *Message, o *Submission) bool {
	fits := len(w.batches) > 0 && w.batches[len(w.batches)-1].addWithin(m, w.size.bytes)
	if !fits {
		if w.full(w.batches, w.failed) && (!w.isHandler(ctx) || w.full(w.batches, nil)) {
			return false
		}
		if n := len(w.batches); n > 0 && w.batches[n-1].state == batchWaiting {
			w.batches[n-1].binary.Bytes() // This frees the separate buffer of its rows, for as long as it has to wait.
		}
		b := &batch{first: w.accepted}
		// An eighth more than the last, whose rows can make it nearly twice BatchBytes.
		b.binary = binarypage.NewBatch(w.lastCount*9/8, min(w.lastBytes/2, w.size.bytes)*9/4)
		b.add(m)
		w.batches = append(w.batches, b)
		w.sendAllowed()
	}
	if o != nil {
		b := w.batches[len(w.batches)-1]
		o.number, b.outcomes = w.accepted, append(b.outcomes, o)
	}
	w.accepted++
	return true
}

// full reports whether no batch may be added to these. One may always fill while another is under way.
func (w *window) full(batches, failed []*batch) bool {
	size := 0
	for _, b := range slices.Concat(batches, failed) {
		size += b.lineBytes
	}
	return len(batches)+len(failed) > 1 && size/w.options.InFlight >= w.options.BatchBytes
}

// advance does all that the last event allows.
func (w *window) advance() {
	for len(w.batches) > 0 {
		if b := w.batches[0]; b.state == batchStored {
			w.policy.stored(time.Since(b.leftAt))
			if w.stored == b.first {
				w.stored += uint64(b.count)
			}
			w.end(b)
		} else if w.underWay == 0 && (b.state == batchFailed || w.stopCause != nil) {
			w.resolve(b)
		} else {
			break
		}
	}
	w.sendAllowed()
	w.notify()
}

// sendAllowed lets the waiting batches leave that may.
func (w *window) sendAllowed() {
	if w.turn != nil {
		w.turn.Stop()
	}
	var before *batch
	for i, b := range w.batches[:min(w.policy.limit, len(w.batches))] {
		if w.stopCause != nil || (before != nil && (before.session.key == "" || time.Now().Before(w.aloneUntil))) {
			return
		}
		if b.state == batchWaiting {
			if mayFill := before != nil && !b.sealed && i == len(w.batches)-1; mayFill && w.holdsBack(i) {
				return
			}
			w.send(b, before)
		}
		before = b
	}
}

// holdsBack reports whether the batch at this index, which is not full, should go on filling.
func (w *window) holdsBack(i int) bool {
	bytesBefore := w.batches[i-1].lineBytes
	delay := w.policy.delay(time.Now(), i, w.batches[0].leftAt, bytesBefore)
	if delay > 0 && delay != untilResponse {
		w.turn = time.AfterFunc(delay, func() { w.locked(w.sendAllowed) })
	}
	mayAsk := w.confirmed && !w.policy.endsBurst(bytesBefore) // It would wait for the answer.
	return delay > 0 || w.client.savesRequests(w.topic, mayAsk)
}

// watchForStall restarts the wait for the next response.
func (w *window) watchForStall() {
	if w.stall != nil {
		w.stall.Stop()
	}
	if w.underWay > 0 {
		w.stall = time.AfterFunc(w.policy.stallAfter(), func() { w.locked(w.stalled) })
	}
}

// stalled frees the connections and the bandwidth of the later batches, which the oldest may be waiting for.
func (w *window) stalled() {
	if w.underWay > 0 { // The last may have returned while this waited for the lock.
		w.callBackAfter(w.batches[0])
	}
}

// send puts b under way. before is the batch that it must name, or nil if it is the oldest.
func (w *window) send(b, before *batch) {
	after := ""
	if before != nil {
		after = before.session.key
	}
	if _, rocket := w.client.rockets.Load(w.topic); b.session.key == "" && (!rocket || before != nil) {
		b.session = w.client.sessions.pop().next()
	}
	ctx, cancel := context.WithCancel(w.ctx)
	b.state, b.callBack = batchUnderWay, cancel
	w.underWay++
	b.leftAt = time.Now()
	w.policy.sent(b.leftAt)
	if before == nil {
		w.watchForStall()
	}
	go func() {
		defer cancel()
		var q *Request
		w.locked(func() { q = w.request(b, after) }) // Only here, so that a burst of messages stays together.
		began := time.Now()
		a, err := w.store(ctx, q)
		w.locked(func() {
			w.underWay--
			b.ack, b.uncertainAt = a, q.uncertainAt
			w.returned(b, q, time.Since(began), ctx.Err() != nil, err)
			w.watchForStall()
			w.advance()
		})
	}()
}

// returned notes how the attempts of a batch have ended.
func (w *window) returned(b *batch, q *Request, took time.Duration, calledBack bool, err error) {
	b.state, err = batchWaiting, explainOldServer(err)
	w.size.adjust(w.options, q, w.client.root.rowOffers.of(q), err)
	if !q.namesBatch() {
		w.refusedAt = q.refusedAt
	}
	switch {
	case err == nil:
		b.state, w.confirmed = batchStored, w.confirmed || b.ack.Durable
		if q.namesBatch() || w.outage.err == nil {
			w.policy.measured(took, !q.namesBatch())
		}
	case w.ctx.Err() != nil:
		w.stop(err)
	case calledBack:
	case q.namesBatch() && !errors.Is(err, ErrOldServer):
		w.client.quota.noteRefusal(err)
		if refusesNaming(err) {
			w.aloneUntil = time.Now().Add(upgradeEvery)
		}
		w.callBackAfter(b)
	default:
		b.state, b.err = batchFailed, err
		w.callBackAfter(b)
	}
}

// callBackAfter ends the attempts of the batches after b, which the server would hold in vain.
func (w *window) callBackAfter(b *batch) {
	w.policy.failed()
	callBack(w.batches[slices.Index(w.batches, b)+1:])
}

func callBack(batches []*batch) {
	for _, b := range batches {
		if b.state == batchUnderWay {
			b.callBack()
		}
	}
}

// resolve decides about the oldest batch, which has failed or may not leave any more. No batch is under way.
func (w *window) resolve(b *batch) {
	rocket := b.session.key != "" && errors.Is(b.err, Code("needs_sealed"))
	undecided := errors.Is(b.err, errUndecided)
	if undecided {
		b.session = keySession{} // It is not used again.
	}
	certain := b.uncertainAt.IsZero() || rocket
	// A gateway may have passed on what it refuses. Later batches that will be sent again must then keep their keys.
	if certain && (w.options.OnFailure == nil || !isGatewayError(b.err) || isTooLarge(b.err)) {
		w.forgetAttempts()
	}
	w.outage = outage{}
	switch {
	case b.state != batchFailed && certain:
		w.fail(b, fmt.Errorf("%w: %v", ErrNotSent, w.stopCause))
	case b.state != batchFailed:
		w.fail(b, fmt.Errorf("the producer has stopped before the server confirmed the message; %w", ErrUncertain))
	case rocket:
		w.client.rockets.Store(w.topic, true)
		b.state, b.err = batchWaiting, nil
	case certain && undecided && !b.newSession:
		b.session, b.newSession = newKeySession().next(), true
		b.state, b.err = batchWaiting, nil
	case certain && b.count > 1 && mayConcernOneMessage(b.err):
		front, back := b.halves()
		w.batches = slices.Replace(w.batches, 0, 1, front, back)
	default:
		w.fail(b, b.err)
	}
}

// forgetAttempts is for an oldest batch that is certainly not stored. Then no later one is, because all their attempts
// have named the one before. They all get new keys, so that an attempt that is still on its way can never be stored.
func (w *window) forgetAttempts() {
	for _, b := range w.batches {
		w.release(&b.session)
		b.uncertainAt = time.Time{}
	}
}

// fail gives up the oldest batch.
func (w *window) fail(b *batch, err error) {
	b.state, b.err = batchFailed, err
	w.end(b)
	w.failed = append(w.failed, b)
	w.uncertain = w.uncertain || errors.Is(err, ErrUncertain)
	if w.options.OnFailure == nil || errors.Is(err, ErrOldServer) {
		w.stop(err)
	}
	if w.options.OnFailure != nil && !w.reporting {
		w.reporting = true
		go w.report()
	}
}

// end removes the oldest batch. Its session stays for the next, because the server remembers only the last call.
func (w *window) end(b *batch) {
	w.batches = slices.Delete(w.batches, 0, 1)
	w.outage = outage{}
	b.setOutcomes()
	w.release(&w.lastSession)
	w.lastSession = b.session
	if len(w.batches) == 0 {
		w.release(&w.lastSession)
	}
}

func (w *window) release(s *keySession) {
	if s.key != "" {
		w.client.sessions.push(*s)
		*s = keySession{}
	}
}

// stop calls back all batches. Once they have returned, advance gives them up.
func (w *window) stop(cause error) {
	if w.stopCause != nil {
		return
	}
	w.stopCause = cause
	callBack(w.batches)
	if w.options.OnFailure == nil && w.ctx.Err() == nil { // The program may never look at an error.
		go w.client.warn("topic %s: %w: %w", w.topic, ErrStopped, cause)
	}
}

// report gives the failed batches to OnFailure, until there are none.
func (w *window) report() {
	ctx := context.WithValue(context.WithoutCancel(w.ctx), handlerOf{w}, true)
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.failed) > 0 {
		b := w.failed[0]
		w.mu.Unlock()
		for f := range b.failures {
			w.options.OnFailure(ctx, f)
		}
		w.mu.Lock()
		w.failed = slices.Delete(w.failed, 0, 1)
		w.notify()
	}
	w.reporting = false
}

// handlerOf is the key that marks the context of a window's OnFailure.
type handlerOf struct{ *window }

// isHandler reports whether ctx is that of OnFailure.
func (w *window) isHandler(ctx context.Context) bool { return ctx.Value(handlerOf{w}) != nil }

// pendingBefore reports whether any of the first count messages has not ended, or has yet to be given to OnFailure.
func (w *window) pendingBefore(ctx context.Context, count uint64) bool {
	unreported := w.reporting && w.failed[0].first < count && !w.isHandler(ctx)
	return unreported || (len(w.batches) > 0 && w.batches[0].first < count)
}

func (w *window) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *window) notify() {
	close(w.changed)
	w.changed = make(chan struct{})
}

// wait is like sync.Cond's, but ends with ctx.
func (w *window) wait(ctx context.Context) error {
	changed := w.changed
	w.mu.Unlock()
	defer w.mu.Lock()
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
