package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"ayder/test/testkit/proc"
)

// accident acts out an operator's response to damage: check, copy what is left, repair from the backup, cut if that was
// not enough, and start the server. Each tool is judged against the files as it found them, so one tool's fault is not
// blamed on the next.
func (r *round) accident() {
	r.stop()
	if r.backedUp != nil && r.oneIn(4) {
		r.copy(dirBackup, dirCopy)
		r.restore("restore of a damaged backup", dirCopy, r.backedUp, r.damage(dirCopy), "")
	}
	for range r.drills {
		r.drill()
	}
	whole := surveyOf(r.path(dirData))
	left := r.damage(dirData)
	r.tell("oracle: checkpoints cover %d, first gap at %d, proven up to %d", left.covered, left.gap(), left.proven)
	r.copy(dirData, dirDamaged)
	who, o := "check", r.check(left)
	if r.oneIn(3) {
		r.salvage(left)
	}
	said := ""
	if o.status != exitFine && r.backedUp != nil && !r.oneIn(4) {
		who = "repair --from"
		o, left = r.repairFromBackup(who, left)
		said = o.stdout
	}
	if o.status != exitFine {
		who = "repair --cut"
		if o = r.tool("repair", r.path(dirData), "--cut", "--yes"); o.status == exitRefused {
			r.abortOn(errors.New(o.String()), who, "does nothing")
		}
		said, r.forked = o.stdout, true
	} else if left.gapAfter(left.proven) < whole.gapAfter(whole.proven) {
		r.forked, r.setBack = true, true
	}
	r.checkSound(who, dirData)
	r.server = r.start(who, dirData)
	r.ledger.adopt(r.audit(who, r.server, r.ledger, left, said))
	r.remove(dirSnapshot)
	r.snapped = nil
}

// drill damages a copy and repairs it with one command. That is cheap beside writing a history.
func (r *round) drill() {
	const who = "repair in one step"
	r.copy(dirData, dirCopy)
	left := r.damage(dirCopy)
	args := []string{"repair", r.path(dirCopy), "--cut", "--yes"}
	if r.backedUp != nil && !r.forked && r.oneIn(2) {
		args = append(args, "--from", r.path(dirBackup))
		for _, w := range r.backedUp.live {
			left.values[w.sum] = true
		}
	}
	o := r.tool(args...)
	if o.status != exitFine {
		r.abortOn(errors.New(o.String()), who, "fails")
	}
	n := r.start(who, dirCopy)
	r.audit(who, n, r.ledger, left, o.stdout)
	must(n.Kill())
}

// check runs the commands that only look. They must notice and name what is destroyed.
func (r *round) check(left *survey) (o outcome) {
	destroyed := r.ledger.destroyed(left)
	for _, who := range []string{"repair", "check"} {
		o = r.tool(who, r.path(dirData))
		v := verdict{}
		for _, w := range destroyed {
			if o.status == exitFine {
				v.add("says ok although a message is destroyed", w)
			} else if o.status == exitDamaged && !r.ledger.named(w, left, o.stdout) {
				v.add(unnamed, w)
			}
		}
		r.report(who, v)
		if o.status == exitRefused && r.ledger.mustKeepAny(left) {
			r.addFinding(who, "does nothing", o)
		}
	}
	if !sameFiles(left, surveyOf(r.path(dirData))) {
		r.addFinding("check or repair", "changes files without --yes", dirData)
	}
	return o
}

func sameFiles(a, b *survey) bool {
	return slices.EqualFunc(a.files, b.files, func(a, b file) bool { return a.name == b.name && a.sum == b.sum })
}

func (r *round) checkSound(who, dir string) {
	if o := r.tool("check", r.path(dir)); o.status != exitFine {
		r.abortOn(fmt.Errorf("%v\n%s", o, o.stdout), who, "leaves a log that check does not pass")
	}
}

// repairFromBackup must lose nothing readable without --cut, whether it names the loss or not.
func (r *round) repairFromBackup(who string, before *survey) (o outcome, after *survey) {
	o = r.tool("repair", r.path(dirData), "--from", r.path(dirBackup), "--yes")
	after = surveyOf(r.path(dirData))
	if o.status == exitRefused {
		if !sameFiles(before, after) {
			r.addFinding(who, "changes files and ends with status 1", o)
		} else if !r.forked {
			r.addFinding(who, "does nothing", o)
		}
		return o, after
	}
	v := verdict{}
	for p, w := range r.ledger.live {
		switch {
		case after.values[w.sum] || before.inUnprovenTail(w):
		case before.values[w.sum]:
			v.add(givenUp, w)
		case !r.forked && r.backedUp.live[p] == w:
			v.add(notMended, w)
		}
	}
	r.report(who, v)
	after.proven = max(after.proven, before.proven) // removing the proof of a loss does not excuse it
	return o, after
}

// salvage backs up the damaged log, through a server if one starts on it, and restores that.
func (r *round) salvage(left *survey) {
	const who = "backup of a damaged log"
	r.copy(dirData, dirCopy)
	r.remove(dirSalvage)
	var n *node
	var o outcome
	if r.oneIn(2) {
		var err error
		if n, err = r.tryStart(dirCopy); errors.Is(err, proc.ErrBug) {
			r.abortOn(err, "server", "crashes on a damaged log")
		}
	}
	if n != nil {
		o = r.backUpServer(n, dirSalvage)
		must(n.Kill())
	} else {
		o = r.tool("backup", r.path(dirSalvage), "--data-dir", r.path(dirCopy))
	}
	if o.status == exitRefused {
		if left.gap() > left.proven && r.ledger.mustKeepAny(left) { // a log that needs a cut may be refused
			r.addFinding(who, "does nothing", o)
		}
		return
	}
	if destroyed := r.ledger.destroyed(left); o.status == exitFine && len(destroyed) > 0 {
		r.addFinding(who, "says ok although a message is destroyed", destroyed[0])
	}
	r.restore(who, dirSalvage, r.ledger, left, o.stdout)
}

// restore restores the newest point of a backup and reads all of it. left and said are as in judge.
func (r *round) restore(who, dir string, want *ledger, left *survey, said string) {
	r.remove(dirRestored)
	o := r.tool("restore", r.path(dir), r.path(dirRestored))
	if o.status == exitRefused || (o.status == exitDamaged && left == nil) {
		if left == nil || want.mustKeepAny(left) {
			r.addFinding(who, "cannot be restored", o)
		}
		return
	}
	if dir == dirCopy {
		left.proven = ^uint64(0) // a backup's list says how far it went
		if o.status == exitFine {
			left = nil
		}
	}
	r.checkSound(who, dirRestored)
	n := r.start(who, dirRestored)
	r.audit(who, n, want, left, said+o.stdout)
	must(n.Kill())
}

func (r *round) audit(who string, n *node, want *ledger, left *survey, said string) contents {
	got, err := n.contents()
	r.abortOn(err, who, "leaves a log that cannot be read")
	r.done["values compared"] += len(got.values)
	r.report(who, want.judge(got, left, said))
	return got
}

func (r *round) report(who string, v verdict) {
	for _, rule := range slices.Sorted(maps.Keys(v)) {
		r.addFinding(who, rule, fmt.Sprintf("%v, index %d", v[rule].place, v[rule].index))
	}
}
