package broker

// Watermark finds a frame up to which every shard has applied the log, and which covers all that is visible now. So a
// reader that goes on to the ends of any partitions has had all of their messages up to that frame, and ForkOffset can
// find its place again. It calls done on l, in a later turn. Only the leader has a watermark.
func (l *Loop) Watermark(done func(Fork, error)) {
	at := Fork{Index: l.broker.options.Recovered}
	note := func(there *Loop, next func(error)) {
		at.Index = max(at.Index, there.shard.LastApplied())
		at.TimeMs = max(at.TimeMs+1, there.shard.TimeMs()) - 1 // The next frame may have the same time.
		next(nil)
	}
	l.throughOwners(0, note, func(error) {
		l.throughOwners(0, (*Loop).awaitInFlight, func(err error) { done(at, err) })
	})
}

// throughOwners visits the shards' loops from one on, until a visit fails. Then it calls done on l.
func (l *Loop) throughOwners(from int, visit func(there *Loop, next func(error)), done func(error)) {
	there := l.broker.owners[from]
	next := func(err error) {
		if err == nil && from+1 < len(l.broker.owners) {
			l.throughOwners(from+1, visit, done)
		} else {
			l.net.Post(func() { done(err) })
		}
	}
	there.net.Post(func() { visit(there, next) })
}

// awaitInFlight calls done once the loop has applied the batches that it has given to the log.
func (l *Loop) awaitInFlight(done func(error)) {
	switch given := l.batches.inFlight; {
	case !l.leading():
		done(ErrNotLeader)
	case len(given) == 0:
		done(nil)
	default:
		l.Park(given[len(given)-1].batch, Waiter{To: errorFunc(done), Deadline: l.commitDeadline(), Partial: true})
	}
}
