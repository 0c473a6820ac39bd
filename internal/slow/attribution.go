package slow

import "slices"

// causeTimes is how much of a request's time each cause has had.
type causeTimes [CauseCount]int64

// causeOf lays a request over the timeline, and returns the cause with the largest share.
func (l *Log) causeOf(g *group, timeline []event) Cause {
	var all causeTimes
	for i, s := range g.stages() {
		if s.length() > 0 {
			l.explain(g, stage(i), s, timeline, &all)
		}
	}
	return Cause(slices.Index(all[:], slices.Max(all[:])))
}

// explain divides one stage among the causes.
func (l *Log) explain(g *group, st stage, s span, timeline []event, all *causeTimes) {
	otherwise, waitsForDisk := l.waitsFor(&g.Request, st)
	var onDisk span // the part of the stage in which a slow write delays it
	if waitsForDisk {
		onDisk = s
	}
	if st == commit && g.write != (span{}) {
		onDisk.to = min(onDisk.to, g.write.to)
	}
	rest := []span{s}
	for _, e := range timeline {
		switch {
		case !e.overlaps(s):
		case e.cause == Election:
			// A leader that has lost its majority ends its commits by stepping down, and its followers are the cause.
			if st == queue || otherwise == Leader {
				otherwise = Election
			}
		case e.cause == Disk:
			rest = cut(rest, e.within(onDisk), &all[Disk])
		default:
			rest = cut(rest, e.span, &all[e.cause])
		}
	}
	// A write that still hangs is not on the timeline.
	if last := l.lastWriteAt.Load(); last < s.to && l.o.Writing() {
		rest = cut(rest, span{last, s.to}.within(onDisk), &all[Disk])
	}
	for _, part := range rest {
		all[otherwise] += part.length()
	}
}

// waitsFor returns the cause of a stage's time where the timeline has none, and whether a slow write would delay it.
func (l *Log) waitsFor(r *Request, st stage) (_ Cause, disk bool) {
	log := Overload // that of a single node whose writes are quick has many of them to do
	if l.o.Replicated {
		log = Follower
	}
	switch {
	case st == unread:
		return Overload, true // behind the earlier requests of its connection
	case st == recvParse:
		return Client, false
	case st == queue:
		causes := [...]Cause{
			ForTurn: Overload, ForMemory: Overload, ForLog: log, ForLeader: Election, ForCatchUp: Follower,
			ForWorker: Work,
		}
		return causes[r.Queued], r.Queued == ForLog || r.Queued == ForCatchUp
	case r.Forwarded:
		return Leader, false
	case st == commit:
		return log, true
	}
	return Work, false
}

// cut takes hole out of the parts, and adds the time that it has taken to sum.
func cut(parts []span, hole span, sum *int64) []span {
	for i, p := range parts {
		taken := p.within(hole)
		if taken.length() == 0 {
			continue
		}
		*sum += taken.length()
		parts[i].to = taken.from
		if taken.to < p.to {
			parts = append(parts, span{taken.to, p.to})
		}
	}
	return parts
}
