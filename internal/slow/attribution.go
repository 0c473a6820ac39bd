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
	// While a request waits for another machine or for the disk, its loop is not needed.
	elsewhere := otherwise != Work && otherwise != Overload
	var w wait
	if elsewhere || (waitsForDisk && st != unread) {
		w = l.waitOf(g, s, timeline)
	}
	var harmless []event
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
		case w.ends == nil:
			rest = cut(rest, e.span, &all[e.cause])
		default:
			rest = cut(rest, w.prolongedBy(e), &all[e.cause])
			harmless = append(harmless, e)
		}
	}
	// A write that still hangs is not on the timeline.
	if since, writing := l.writingSince(); writing && since < s.to {
		rest = cut(rest, span{since, s.to}.within(onDisk), &all[Disk])
	}
	if !elsewhere { // no slow write covers the rest, so it may not have waited for one
		for _, e := range harmless {
			rest = cut(rest, e.span, &all[e.cause])
		}
	}
	for _, part := range rest {
		all[otherwise] += part.length()
	}
}

// wait is a stage in which a request waits for something outside its loop.
type wait struct {
	span
	ends    []int64 // when the loop was needed to go on
	running []span  // the parts without a stall
}

func (l *Log) waitOf(g *group, s span, timeline []event) wait {
	w := wait{span: s, ends: []int64{s.to}, running: []span{s}}
	if g.write != (span{}) {
		w.ends = append(w.ends, g.write.from)
	}
	for _, e := range timeline {
		switch {
		case !e.overlaps(s) || e.quota || e.cause == Election:
		case e.cause != Disk:
			w.running = cut(w.running, e.span, new(int64))
		case !l.o.Replicated: // the loop begins the next write
			w.ends = append(w.ends, e.to)
		}
	}
	return w
}

// prolongedBy returns the part of a stall that has added to the wait. That is all of it if it kept the wait from
// beginning, or if the wait ended as soon as the loop had run for a moment. If the loop ran on, or ran again and again,
// and the request still waited, it would have done so without the stall too.
func (w *wait) prolongedBy(stall event) span {
	if stall.quota { // it is a sum of many stops, whose times are not known
		to := min(stall.to, w.to)
		return span{max(stall.from, to-quotaDelayNsMax), to}
	}
	if stall.from <= w.from+handOverNs {
		return stall.span
	}
	momentNs := max(min(stall.length(), resumeNsMax), stall.length()/10)
	for _, end := range w.ends {
		ranNs, resumes := int64(0), 0
		for _, part := range w.running {
			if ns := part.within(span{stall.to, end}).length(); ns > 0 {
				ranNs += ns
				resumes++
			}
		}
		if end > stall.from && ranNs <= momentNs && resumes <= resumesMax {
			return stall.span
		}
	}
	return span{}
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
	case st == recvParse || st == send:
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
