package api

import (
	"math"
	"strconv"

	"ayder/api/proxy"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/slow"
)

// A client reads its own writes on any node. Each response that only the leader can give has Ayder-Batch-Id, a log
// index that covers whatever the request has written or seen. A connection remembers that of its last forwarded write,
// and a client may name one in Ayder-Min-Batch-Id. A read then waits until this node has applied so much. A follower
// that is too far behind for that leaves the read to the leader.
//
// A restore gives indexes out again. So a client that keeps an id for long asks for its history too, with the header
// Ayder-Batch-History. The responses to all others stay short.

// unknownBatch stands for the index of a write whose response had none: the leader has not waited for the commit.
// The connection's reads go to the leader until one of them returns an index.
const unknownBatch = math.MaxUint64

// freshness is how much of the log a read must see. It is zero once this node has that.
type freshness struct {
	named uint64 // by the client
	wrote uint64 // on its connection

	history broker.History // of named
}

// readClusterFields reads the header fields that say where and when x may be served, on its first run.
func (x *exchange) readClusterFields() error {
	x.wait.since = x.complete
	if string(x.req.Lookup("ayder-batch-history")) == "on" {
		x.flags |= wantsHistory
	}
	if x.Access == broker.Anywhere || (x.Access == broker.LeaderOnly && x.args.waitMs == 0) {
		return nil
	}
	x.wait.routing.fromEnd = x.args.startsAtEnd()
	client, forwarded := proxy.Forwarded(x.req)
	if forwarded {
		x.wait.since -= int64(client.Waited)
	} else { // a follower's connection carries many clients' requests
		client.Wrote = x.conn.wrote.Load()
	}
	if x.Access == broker.LeaderOnly {
		return nil
	}
	if v := x.req.Lookup("ayder-min-batch-id"); v != nil {
		index, history, hasValidEnd := broker.CutHistory(v)
		named, ok := parseUint(index, 1<<63-1)
		if !ok || !hasValidEnd {
			return wire.ErrBadParameter.With("Ayder-Min-Batch-Id has an invalid value %q: want a batch_id", v)
		}
		x.fresh.named, x.fresh.history = named, history
	}
	x.fresh.wrote, x.wait.routing.leaderOnly = client.Wrote, forwarded || client.Wrote == unknownBatch
	return nil
}

// awaitWrites returns true if x is run again later, because this node lacks a write that it must see.
func (x *exchange) awaitWrites(l *loop) (later bool, err error) {
	b := l.server.broker
	reached, change := b.HasApplied(max(x.fresh.named, x.fresh.wrote))
	if x.wait.routing.leaderOnly { // so this is the leader
		later, err = x.awaitCommit(l)
	} else if !reached || b.HasLost(x.fresh.history) { // only the leader can be certain of a loss
		if reached || !l.held.add(x, change, x.complete+l.server.options.CatchUpNs, slow.ForCatchUp) {
			k := l.detach(x)
			k.wait.routing.leaderOnly = true
			l.rerun(k)
		}
		later = true
	}
	if !later && err == nil {
		x.fresh = freshness{}
		x.conn.wrote.Store(0)
	}
	return later, err
}

// awaitCommit is awaitWrites on the leader, which lacks only writes that were answered before their commit.
func (x *exchange) awaitCommit(l *loop) (later bool, err error) {
	b, index := l.server.broker, x.fresh.named
	last := max(b.Status().LastIndex, b.Applied())
	if x.fresh.wrote <= last { // otherwise it has no number, or a failover has lost it
		index = max(index, x.fresh.wrote)
	}
	switch reached, change := b.HasApplied(index); {
	case b.HasLost(x.fresh.history):
		return false, wire.ErrUnknownBatch.With("the batch in Ayder-Min-Batch-Id belongs to another server, " +
			"or was lost to a restore, or to a failover before its commit")
	case reached:
		return false, nil
	case index > last:
		return false, wire.ErrUnknownBatch.With("Ayder-Min-Batch-Id is %d, but the log ends at %d: the batch belongs "+
			"to another server, or was lost to a restore, or to a failover before its commit", index, last)
	case l.held.add(x, change, x.complete+b.Options().CommitTimeoutNs, slow.ForLog):
		return true, nil
	}
	return false, problem.CommitTimeout.With("batch %d was not committed in time", index)
}

// noteBatch remembers what the connection's later reads must see, from the leader's answer.
func (r *relay) noteBatch(a *proxy.Answer) {
	wrote := &r.x.conn.wrote
	switch before := wrote.Load(); {
	case !r.request.Write:
		// If the batch is lower than before, a failover has lost the write.
		if a.BatchID != 0 && before != 0 && r.x.wait.routing.leaderOnly {
			wrote.Store(a.BatchID)
		}
	case a.BatchID != 0 && (before == unknownBatch || a.BatchID > before):
		wrote.Store(a.BatchID)
	case a.BatchID == 0 && a.Status < 300:
		wrote.Store(unknownBatch)
	}
}

// batch returns a write's reply.batch.
func (a *ack) batch(o broker.Outcome) uint64 {
	switch {
	case o.Rocket, o.Durable && a.kind == ackSplit: // some messages may be duplicates of a later batch
		return 0
	case a.kind == ackAtomic && !a.atomic.Wrote: // it has only read
		return 0
	case o.Durable:
		return o.Index
	case o.Index == 0:
		return unknownBatch
	}
	a.conn.wrote.Store(o.Index) // it is on the leader's disk, and cannot be read before its commit
	return o.Index
}

// appendBatch appends Ayder-Batch-Id, unless the request has come to no decision.
func (w *responder) appendBatch(dst []byte, m *meta, r *reply) []byte {
	batch := r.batch
	if r.endless || r.status == 307 || r.status >= 500 || batch == unknownBatch {
		return dst
	}
	if batch == 0 {
		batch = w.loop.server.broker.Applied()
	}
	dst = strconv.AppendUint(append(dst, "Ayder-Batch-Id: "...), batch, 10)
	if m.flags&wantsHistory != 0 {
		dst = w.loop.server.broker.HistoryOfWrite(batch).AppendSuffix(dst)
	}
	return append(dst, '\r', '\n')
}
