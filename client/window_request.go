package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"
)

const afterParameter = "after"

var errTooLateToRetry = fmt.Errorf("an attempt has had no response for %v, and a retry could now store it twice; %w",
	keyLifetime, ErrUncertain)

// request seals b and returns its request. after is the key that it names, if any.
func (w *window) request(b *batch, after string) *Request {
	b.sealed = true
	w.lastCount, w.lastBytes = b.count, b.binary.Size()
	var options []ProduceOption
	if w.options.Partition != nil {
		options = append(options, ToPartition(*w.options.Partition))
	}
	// A routed batch without keys goes to the same partition, and need not wait for the commit of the one before.
	q := batchRequest(w.topic, &b.encodedBatch, b.keyed || after != "", options)
	q.session, q.uncertainAt = b.session, b.uncertainAt
	if b.count > 1 && b.lineBytes > w.options.BatchBytes {
		q.grownFrom = w.options.BatchBytes
	}
	q.AutoKey = b.session.key != ""
	q.Idempotent = q.AutoKey
	if after != "" {
		q.Query.Set(afterParameter, after)
	} else {
		q.refusedAt = w.refusedAt
		q.onFailure = func(err error) { w.locked(func() { w.attemptFailed(b, &q, err) }) }
	}
	return &q
}

// namesBatch reports whether q is a produce that names the one before it. The client makes only one attempt with it.
func (q *Request) namesBatch() bool { return q.produces && q.Query.Has(afterParameter) }

// attemptFailed is told of each failed attempt of the oldest batch.
func (w *window) attemptFailed(b *batch, q *Request, err error) {
	now, certain := time.Now(), q.uncertainAt.IsZero()
	w.callBackAfter(b)
	for _, later := range w.batches[1:] {
		if certain && !later.uncertainAt.IsZero() { // Its attempts can be stored only after b, so not before now.
			later.uncertainAt = now
		}
	}
	if temporary, _ := w.client.classify(q, err); !temporary {
		return
	}
	if w.outage.err == nil {
		w.outage.firstAt = now
	}
	w.outage.err, w.outage.lastAt = err, now
	w.notify()
	if now.Sub(w.outage.firstAt) >= outageWarnAfter && now.Sub(w.warnedAt) >= warnEvery {
		w.warnedAt = now
		go w.client.warn("the producer of %s keeps its messages, and goes on trying: %w", w.topic, err)
	}
}

// store sends q. Unless that names a batch, it goes on through an outage. It runs without the lock.
func (w *window) store(ctx context.Context, q *Request) (a ack, err error) {
	read := func(resp *http.Response) error {
		body, err := io.ReadAll(resp.Body)
		if err == nil && a.decode(body) != nil {
			return fmt.Errorf("decode the response of %s: %w", q.Path, io.ErrUnexpectedEOF)
		}
		return err
	}
	for pause := pauseMin; !q.keyExpired(); pause = min(2*pause, pauseMax) {
		err = w.client.retry(ctx, q, read)
		if a.Sealed && !q.AutoKey { // The rocket topic has been recreated.
			w.client.rockets.Delete(w.topic)
		}
		temporary, uncertain := w.client.classify(q, err)
		if !temporary || (uncertain && !q.repeatable()) || q.namesBatch() || ctx.Err() != nil {
			return a, err
		}
		sleep(ctx, pause)
	}
	return a, errTooLateToRetry
}

// refusesNaming reports whether a batch is refused only because it names another: by a cluster that has not heard from
// one of its nodes, or behind a proxy that drops the session's header.
func refusesNaming(err error) bool { return hasCode(err, "not_upgraded", "bad_parameter") }

// mayConcernOneMessage reports whether a part of a refused batch could be stored.
func mayConcernOneMessage(err error) bool {
	return isTooLarge(err) ||
		hasCode(err, "bad_ndjson", "bad_key", "bad_message_header", "key_required", "needs_sealed")
}

func hasCode(err error, codes ...Code) bool {
	return slices.ContainsFunc(codes, func(c Code) bool { return errors.Is(err, c) })
}
