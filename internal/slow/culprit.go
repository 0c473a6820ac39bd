package slow

import (
	"cmp"
	"slices"
)

// Fill is the topic that has written most to some large commits, and how much.
type Fill struct {
	Topic string `json:"topic"`
	Bytes int64  `json:"bytes"`
}

// largeCommit is a batch that one topic has filled, from its first write until it was durable.
type largeCommit struct {
	span
	Fill
}

// WantsFill reports whether a batch that has been committed is to be given to Filled. Finding its topic takes time, so
// a server whose requests are quick does not look.
func (rec *Recorder) WantsFill(opened, done int64, bytes int) bool {
	return bytes >= fillBytesMin && (2*(done-opened) > rec.afterNs || done < rec.log.wantsFillsUntil.Load())
}

// Filled notes that one topic has most of a batch's bytes.
func (rec *Recorder) Filled(opened, done int64, by Fill) {
	l := rec.log
	l.mu.Lock()
	defer l.mu.Unlock()
	l.largeCommits.add(largeCommit{span{opened, done}, by}, largeCommitsKept)
}

// largeCommitsSince returns a copy of those that have ended at a time or later.
func (l *Log) largeCommitsSince(from int64) (found []largeCommit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.largeCommits.newestFirst {
		if c.to >= from {
			found = append(found, *c)
		}
	}
	return found
}

// filledBy returns the topic that has most of the bytes of the large commits during e, if writes can have caused it.
// Those are its own, the ones before it, and those of other loops, which share the disk and the followers.
func (e *entry) filledBy(commits []largeCommit) (most Fill) {
	switch e.cause {
	case Paused, Election, Leader, Client, Work:
		return Fill{}
	}
	byTopic, all := map[string]int64{}, int64(0)
	for _, c := range commits {
		if c.within(e.life()).length() == 0 {
			continue
		}
		all += c.Bytes
		byTopic[c.Topic] += c.Bytes
		if bytes := byTopic[c.Topic]; bytes > most.Bytes {
			most = Fill{c.Topic, bytes}
		}
	}
	if 2*most.Bytes <= all {
		return Fill{}
	}
	return most
}

// ack lasts from when the leader sent entries to a follower until it heard that they are on its disk.
type ack struct {
	span
	follower string
}

// Acked notes that a voting follower has just acknowledged entries. A nil log notes nothing.
func (l *Log) Acked(follower string, tookNs int64) {
	if l == nil {
		return
	}
	now := l.o.Now()
	a := ack{span{now - tookNs, now}, follower}
	l.mu.Lock()
	defer l.mu.Unlock()
	if tookNs >= l.stallNs {
		l.slowAcks.add(a, slowAcksKept)
	}
	if i := slices.IndexFunc(l.lastAcks.values, func(b ack) bool { return b.follower == follower }); i >= 0 {
		l.lastAcks.values[i] = a
	} else {
		l.lastAcks.add(a, followersKept)
	}
}

// awaitedFollower returns the follower that a leader's request has waited for, or "" if none stands out. Under mu.
func (l *Log) awaitedFollower(r *Request) string {
	if r.Forwarded || (r.Appended == 0 && r.Queued != ForLog) {
		return ""
	}
	// An ack that came after the response was not needed, and one for entries sent before the write lacks it. A write
	// may wait for a few acks in turn, but one that is much shorter than its wait does not explain that.
	wait := span{cmp.Or(r.Appended, r.Complete), r.Done}
	var found ack
	for a := range l.slowAcks.newestFirst {
		needed := a.from >= r.Appended && a.to > wait.from && a.to <= wait.to
		if needed && a.length() > found.length() && 4*a.length() >= wait.length() {
			found = *a
		}
	}
	if found.follower != "" || r.Appended == 0 || wait.length() < silenceNsMin {
		return found.follower
	}
	// It has timed out, then. Of the followers that lack it, one that fell silent long ago may have been removed.
	for a := range l.lastAcks.newestFirst {
		if a.from < r.Appended && a.to > found.to {
			found = *a
		}
	}
	return found.follower
}
