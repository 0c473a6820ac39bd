package tier

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/internal/clock"
)

// One log at a time may change the files: the one that has the token of the store's newest claim. Each leader writes a
// claim, and more while it changes files, so older copies of its log lack the token.
//
// A recent copy has it. So a leader that may be a copy looks for files that it lacks, writes a request, and waits.
// An owner that still runs answers with a claim, which the copy lacks. Both compete for the same number, so one wins.
// An owner that comes too late for that writes a dispute, which stops both.

const (
	lookEvery    = 5 * time.Second // at its claim, with one small read
	requestLooks = 3               // for which a request waits; the first may come at once

	// A claim is renewed no more often than the first. The second keeps it from a rule that deletes old objects.
	renewBusyEvery = 10 * time.Minute
	renewIdleEvery = 24 * time.Hour
)

// errPaused stops all changes of the store, for the reason that keeper.pause has.
var errPaused = errors.New("tiering is paused")

// keeper holds the store for a leader. One goroutine does its work, so that no upload delays an answer to a request.
type keeper struct {
	*Service
	term *term

	place     string
	tick      clock.Alarm
	questions chan question
	held      atomic.Pointer[claim]  // mine, if it is a held one and the former owner can know of it
	pause     atomic.Pointer[string] // why this log may not change the store, or nil

	// The rest is that goroutine's own.
	call     *broker.Call
	mine     *claim        // the last one of this term, unless another has followed
	mineAt   time.Duration // by Service.steady
	changes  uint64        // of Service.stats, at that time
	looks    int           // since then, or since a failure
	searched string        // the fork after which the store was searched for forgotten folders
	noted    bool          // it has written down the folders without an id
	rival    string        // the token of a request whose outcome it waits for
	unsure   claim         // of a write that may still arrive: its number and its token
}

// question is answered once its work is done, and no request waits.
type question struct {
	work   func() error
	answer chan error
}

func (k *keeper) paused() string {
	if reason := k.pause.Load(); reason != nil {
		return *reason
	}
	return ""
}

// confirm returns nil if the store has shown this log's claim since the call began. It waits out a request.
func (k *keeper) confirm(ctx context.Context) error {
	if k.paused() != "" {
		return errPaused
	}
	if err := k.findHeld(ctx); err != errLookAgain {
		return err
	}
	return k.ask(ctx, k.check)
}

// findHeld reads only this log's claim, because whoever writes another deletes that.
func (k *keeper) findHeld(ctx context.Context) error {
	c := k.held.Load()
	if c == nil {
		return errLookAgain
	}
	err := k.request("read", c.path, objstore.Holds(ctx, k.options.Store, c.path, c.data))
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrExists) {
		return errLookAgain
	}
	return err
}

func (k *keeper) ask(ctx context.Context, work func() error) error {
	q := question{work, make(chan error, 1)}
	for questions := k.questions; ; {
		select {
		case questions <- q:
			questions = nil
		case err := <-q.answer:
			return err
		case <-ctx.Done():
			return errBusy
		case <-k.term.ctx.Done():
			return errBusy
		}
	}
}

// run returns when the term ends.
func (k *keeper) run() {
	var waiting []question
	for work := k.lookIfInUse; ; {
		err := work()
		if err != nil {
			k.waitAnew() // the owner may not have reached the store either
		}
		if err != nil || (!k.hasRequested() && k.rival == "") {
			for _, q := range waiting {
				q.answer <- err
			}
			waiting = nil
		}
		select {
		case <-k.term.ctx.Done():
			return
		case <-k.tick:
			k.looks++
			work = k.lookIfInUse
		case q := <-k.questions:
			waiting, work = append(waiting, q), q.work
		}
	}
}

func (k *keeper) waitAnew() {
	k.looks = 0
	k.tick.Reset()
}

func (k *keeper) holds() bool        { return k.held.Load() != nil }
func (k *keeper) hasRequested() bool { return k.mine != nil && k.mine.Kind == claimRequest }

func (k *keeper) lookIfInUse() error {
	switch {
	case k.mine == nil && k.paused() == "" && ownerOf(k.call.Broker()).Number == 0 && !isInUse(k.call.Engine):
		return nil
	case k.holds() && !k.isRenewalDue():
		return k.check()
	}
	return k.look()
}

func (k *keeper) check() error {
	if err := k.findHeld(k.term.ctx); err != errLookAgain {
		return err
	}
	return k.look()
}

func (k *keeper) isRenewalDue() bool {
	age := k.steady() - k.mineAt
	return k.holds() && (age >= renewIdleEvery || (age >= renewBusyEvery && k.stats.changes() != k.changes))
}

// errLookAgain says that the claims have changed, by this log or another.
var errLookAgain = errors.New("the claims to the store keep changing")

// look takes steps until the store is held, or is requested, or belongs to somebody else.
func (k *keeper) look() error {
	for range 6 {
		if err := k.step(); err != errLookAgain {
			return err
		}
	}
	return storeError{errLookAgain}
}

func (k *keeper) step() error {
	b := k.call.Broker()
	o := ownerOf(b)
	if o.Branch != b.Branch() {
		return k.pauseFor(reasonForked)
	}
	found, err := k.readClaims(k.term.ctx, o.ID)
	if err != nil {
		return err
	}
	newest, wasHere := found.newest, o.wasHeldAt(k.place, b)
	switch {
	case newest == nil && o.Number == 0:
		return k.adopt(o)
	case newest == nil || newest.number < o.Number || o.hasStrayed(found):
		return k.pauseFor(reasonOtherStore)
	case newest.Kind == claimDispute:
		if slices.Contains(o.Tokens, newest.Token) {
			_ = k.removeOlder(o, found) // the next look tries again
		}
		return k.pauseFor(reasonDisputed)
	case k.mine != nil && newest.Token == k.mine.Token:
		return k.goOn(o, found)
	case newest.Token == k.unsure.Token: // its answer was lost
		return k.noteWritten(o, newest)
	case !o.continues(newest) && wasHere && newest.TakenOver <= o.Number:
		return k.write(o, newest, claimDispute)
	case !o.continues(newest):
		return k.pauseFor(reasonSuperseded(newest))
	case wasHere:
		return k.write(o, newest, claimHeld)
	case newest.Kind == claimRequest && !slices.Contains(o.Tokens, newest.Token) && k.letsGoFirst(newest):
		return nil
	}
	return k.askForStore(o, newest)
}

// letsGoFirst reports that another copy's request may still be answered, or be followed by its claim.
func (k *keeper) letsGoFirst(request *claim) bool {
	if k.rival != request.Token {
		k.mine, k.rival = nil, request.Token
		k.waitAnew()
	}
	return k.looks < 2*requestLooks
}

// goOn is the step for a leader whose claim is the newest.
func (k *keeper) goOn(o owner, found claims) error {
	if err := k.removeOlder(o, found); err != nil {
		return err
	}
	if k.isRenewalDue() || (k.hasRequested() && k.looks >= requestLooks) {
		return k.write(o, found.newest, claimHeld)
	}
	if !k.hasRequested() {
		if !k.noted {
			if err := k.listOldFolders(o.ID); err != nil {
				return err
			}
		}
		k.noted = true
		k.held.Store(k.mine)
	}
	if k.pause.Swap(nil) != nil {
		k.options.Logger.Info("tiering is no longer paused")
		k.term.relist()
	}
	if k.holds() && o.Fork != k.searched {
		k.searched = o.Fork
		k.term.search.Ring()
	}
	return nil
}

// removeOlder tells the former owner. With a key that may not delete, it overwrites that one's claim.
func (k *keeper) removeOlder(o owner, found claims) error {
	for _, path := range slices.Backward(found.paths) {
		if path >= found.newest.path {
			continue
		}
		err := k.request("delete", path, k.options.Store.Delete(k.term.ctx, path))
		if err != nil && !errors.Is(err, objstore.ErrUnavailable) {
			path = claimPath(o.ID, found.newest.number-1)
			err = k.options.Store.Put(k.term.ctx, path, []byte("{}"), false)
			if !errors.Is(err, objstore.ErrUnavailable) {
				return nil // its next renewal will tell it
			}
			err = k.request("write", path, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// write follows a claim, which may be nil, with one of this log. It logs the token first, so only a leader gets that
// far, and whoever leads next knows the claim even if it arrives late.
func (k *keeper) write(o owner, after *claim, kind string) error {
	c := &claim{Kind: kind, number: o.Number + 1}
	if after != nil {
		c.number, c.TakenOver = max(c.number, after.number+1), after.TakenOver
	}
	if kind == claimRequest {
		c.Asks = after.heldToken()
	}
	return k.put(o, after, c)
}

func (k *keeper) put(o owner, after, c *claim) (err error) {
	if k.unsure.number != c.number || !slices.Contains(o.Tokens, k.unsure.Token) {
		k.unsure = claim{number: c.number, Token: rand.Text()}
		if o, err = o.log(k.call, func(o *owner) { o.addToken(k.unsure.Token, after) }); err != nil {
			return err
		}
	}
	c.Token, c.path = k.unsure.Token, claimPath(o.ID, c.number)
	c.Host, c.Time = k.options.Host, k.options.Clock.Now()
	k.held.Store(nil)
	err = k.request("write", c.path, objstore.Claim(k.term.ctx, k.options.Store, c.path, c.encode(), true))
	if err == nil && after != nil && c.TakenOver != c.number { // the store may have changed since that was read
		if _, err = k.options.Store.Get(k.term.ctx, after.path); errors.Is(err, objstore.ErrNotFound) {
			return errLookAgain
		} else if errors.Is(err, objstore.ErrArchived) {
			err = nil
		}
		err = k.request("read", after.path, err)
	}
	if errors.Is(err, objstore.ErrExists) {
		return errLookAgain
	} else if err != nil {
		return err
	}
	return k.noteWritten(o, c)
}

func (k *keeper) noteWritten(o owner, c *claim) error {
	changes := k.stats.changes()
	_, err := o.log(k.call, func(o *owner) {
		o.Number, o.Heir = c.number, false
		if c.Kind == claimHeld {
			o.holdAt(k.place, k.call.Broker())
		}
		if c.TakenOver == c.number {
			o.Fork = randomText(forkBytes)
		}
	})
	if err != nil {
		return err
	}
	k.mine, k.unsure = c, claim{}
	k.mineAt, k.changes = k.steady(), changes
	k.rival = ""
	k.waitAnew()
	return errLookAgain
}

func (k *keeper) pauseFor(reason string) error {
	k.mine, k.rival = nil, ""
	k.held.Store(nil)
	if k.paused() != reason {
		if err := k.call.ConfirmLeading(); err != nil { // or the claim may be a later leader's
			return err
		}
		k.options.Logger.Error("tiering is paused: " + reason)
		k.pause.Store(&reason)
		k.term.work.Ring()
	}
	return errPaused
}
