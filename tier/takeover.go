package tier

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/engine"
)

// How a log comes to own a store, and ceases to.

const (
	adviceTakeOver = "ayder topic tier '*' --resume"

	reasonForked = "the log was restored or cut, and the original server may still use these files: " +
		"once it does not, run " + adviceTakeOver + ". Before you prune: " + warningOriginal
	reasonOtherStore = "the store lacks this log's newest claim in " + claimsFolder + ", so it is not the one in " +
		"use: check that --tier-to is mounted, and is the same place on every node. To leave the old store for " +
		"this one, run " + adviceTakeOver
	reasonDisputed = "two servers with copies of this log have claimed the store, or the claim is damaged: run " +
		adviceTakeOver + " on the one that is to keep it"
	reasonSecondWriter = "the store has newer files than this log knows, so this data directory is probably a copy: " +
		"once no other server uses them, run " + adviceTakeOver + ". Before you prune: " + warningOriginal

	warningOriginal  = "unknown files may be the only copy of messages that the original server has evicted"
	warningLeftStore = "this store is in use from now on. Files in the former one are not read, deleted or erased: " +
		"copy those that are still needed, and delete the rest"
)

func reasonSuperseded(c *claim) string {
	return fmt.Sprintf("this data directory is a copy, or has been replaced: a server with the same log has claimed "+
		"the store at %s. To take the store from that server, run %s. Before you prune: %s",
		c.Time.UTC().Format(time.RFC3339), adviceTakeOver, warningOriginal)
}

// isInUse reports whether the log has a folder, or may get one.
func isInUse(e *engine.Engine) bool {
	for range e.Manifests() {
		return true
	}
	return slices.ContainsFunc(e.TierRules(), func(r engine.TierRule) bool { return !r.Off })
}

// adopt writes a log's first claim. If the log has files already, only they can show that it is their owner.
func (k *keeper) adopt(o owner) (err error) {
	b, hasAny := k.call.Broker(), false
	for m := range b.Engine().Manifests() {
		if forked(b, m) {
			return k.pauseFor(reasonForked)
		}
		hasAny = hasAny || (m.Files > 0 && !m.Deleting)
	}
	if o.Fork == "" && wasRestored(b) { // the operator has resumed it, and knows of the files that are undone
		if o, err = o.log(k.call, func(o *owner) { o.Fork = randomText(forkBytes) }); err != nil {
			return err
		}
	}
	if hasAny {
		if found, err := k.compareFiles(o); err != nil {
			return err
		} else if !found {
			return k.pauseFor(reasonOtherStore)
		}
	}
	return k.write(o, nil, claimHeld)
}

// askForStore requests the store, unless its files show that this log is behind. The claims may not show that yet.
func (k *keeper) askForStore(o owner, newest *claim) error {
	if _, err := k.compareFiles(o); err != nil {
		return err
	}
	return k.write(o, newest, claimRequest)
}

// compareFiles reports whether the store has any file in the log's folders. It pauses if a file or a folder is
// ahead of the log.
func (k *keeper) compareFiles(o owner) (found bool, _ error) {
	if k.paused() == reasonSecondWriter { // that lasts, and a listing is not cheap
		return true, errPaused
	}
	folders, ahead := FoldersOf(k.call.Engine), false
	err := k.options.Store.Walk(k.term.ctx, "", func(stored objstore.Object) error {
		folder, file, number, isFile := parsePath(stored.Name)
		if m := folders[folder]; m != nil {
			isLater := number > m.Next || (number == m.Next && m.Pending == nil)
			found, ahead = true, ahead || (isLater && forkOf(file) == o.Fork)
		} else if isFile && (makers{}).of(folder) == o.ID {
			ahead = ahead || forkOf(file) == o.Fork
		}
		return nil
	})
	if err = k.request("list", "the store", err); err == nil && ahead {
		err = k.pauseFor(reasonSecondWriter)
	}
	return found, err
}

// Resumed is the outcome of Resume.
type Resumed struct {
	Topics  int // that were paused
	Warning string
}

// Resume takes the store over unless this log holds it, which stops the former owner. It also lets those topics go on
// that a restore or a repair has paused, deleted ones too. The leader then lists the folders, and uploads again what is
// missing there and still in the log.
func (s *Service) Resume(c *broker.Call, topicOrGlob string) (done Resumed, err error) {
	all, err := s.manifestsOf(c, topicOrGlob)
	if err != nil || !mayHaveFiles(c.Broker()) {
		return done, err
	}
	if err := prepare(c, nil, false); err != nil { // a repair may have lost the runner's definition
		return done, err
	}
	var was string
	err = s.runFor(c, func(r *runner) error {
		ctx, cancel := context.WithTimeout(r.ctx, runnerWaitMax)
		defer cancel()
		var reason string // the keeper may set it after the call has ended
		if err := r.term.keeper.ask(ctx, func() error { return r.term.keeper.takeOver(&reason) }); err != nil {
			return err
		}
		was = reason
		defer r.term.relist()
		for _, m := range all {
			if was != "" || forked(r.broker, m) {
				done.Topics++
			}
			if err := unfork(r.call, m.Topic); err != nil {
				return err
			}
		}
		return nil
	})
	if was == reasonOtherStore {
		done.Warning = warningLeftStore
	}
	return done, err
}

// takeOver sets was to the reason of the pause that it ends. It takes a store that is not the log's only if that has
// been the reason: the guide tells to resume after each restore, which must not settle a mistyped --tier-to as well.
func (k *keeper) takeOver(was *string) error {
	if err := k.look(); err != errPaused && (err != nil || k.holds()) {
		return err
	}
	*was = k.paused()
	b := k.call.Broker()
	o := ownerOf(b)
	found, err := k.readClaims(k.term.ctx, o.ID)
	if err != nil {
		return err
	}
	if *was == reasonForked && (found.newest == nil || found.newest.number < o.Number) {
		return k.endFork(o)
	}
	c := &claim{Kind: claimHeld, number: o.Number + 1}
	if found.newest != nil {
		c.number = max(c.number, found.newest.number+1)
	}
	c.TakenOver = c.number
	if err := k.put(o, found.newest, c); err != errLookAgain {
		return err
	}
	k.options.Logger.Info("taking the tier store over")
	return k.look()
}

// endFork has a restored log judge a store without its claim as any other log would.
func (k *keeper) endFork(o owner) error {
	_, err := o.log(k.call, func(o *owner) { o.Branch, o.Place = k.call.Broker().Branch(), "" })
	for m := range k.call.Engine.Manifests() {
		if err == nil && o.Number == 0 {
			err = unfork(k.call, m.Topic)
		}
	}
	if err != nil {
		return err
	}
	return k.look()
}

func unfork(c *broker.Call, topic uint32) error {
	return untilSettled(func() error {
		m := c.Engine.Manifest(topic)
		if m == nil || !forked(c.Broker(), m) {
			return nil
		}
		next := *m
		next.Branch = c.Broker().Branch()
		_, err := c.PutManifest(m.Topic, m, &next, nil)
		return err
	})
}

// inherit lets a server that has taken over a backup request the store, for the topics that were running when the
// backup was made. What an earlier restore had paused stays so: its owner is not the server that has given way.
func inherit(c *broker.Call) error {
	b, former := c.Broker(), ""
	for _, epoch := range slices.Backward(b.NumberedEpochs()) {
		if former = epoch.Branch; former != b.Branch() {
			break
		}
	}
	if former == "" || former == b.Branch() {
		return nil
	}
	for m := range c.Engine.Manifests() {
		if m.Branch == former { // a repair's new head has no branch
			if err := unfork(c, m.Topic); err != nil {
				return err
			}
		}
	}
	o := ownerOf(b)
	if o.logged != nil && o.Branch != former {
		return nil
	}
	_, err := o.log(c, func(o *owner) {
		o.Branch, o.Heir = b.Branch(), true
		o.Place, o.Fork = "", randomText(forkBytes)
	})
	return err
}

// release takes the claim out of a store that has nothing else of this log, so that an erasure leaves nothing behind.
func (k *keeper) release() error {
	if err := k.check(); err != nil || !k.holds() {
		return err
	}
	path := k.held.Swap(nil).path
	k.mine = nil
	if isInUse(k.call.Engine) { // a runner may have found the claim for a new folder
		return nil
	}
	if _, err := ownerOf(k.call.Broker()).log(k.call, func(o *owner) { o.Number, o.Place = 0, "" }); err != nil {
		return err
	}
	return k.request("delete", path, k.options.Store.Delete(k.term.ctx, path))
}
