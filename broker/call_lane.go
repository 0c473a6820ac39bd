package broker

import (
	"context"
	"sync"
	"time"

	"ayder/broker/problem"
	"ayder/internal/auth"
	"ayder/internal/budget"
)

// MemoryWaitMax is how long a call waits for response memory. By then the clients that stall have been cut off.
const MemoryWaitMax = 2 * StallMax

// SeatsPerToken is about how many calls of one token may wait for memory or for a turn.
const SeatsPerToken = waitMemoryBytes / 2 / budget.SmallBytes

const (
	// waitMemoryBytes is the memory of the calls that wait for memory or for a turn. Each counts with its body, and
	// with budget.SmallBytes for its goroutine.
	waitMemoryBytes = 1 << 30

	turnBytes     = budget.SmallBytes // turns are handed out by a Semaphore, so that tokens alternate; this is one
	laneTokensMax = 1024              // a lane forgets all sizes when it has more, since tokens can be replaced
)

var errNoResponseMemory = problem.Overloaded.With(
	"too many large responses are being made, or are waiting for slow readers")

// Lane is one kind of call, such as a route. It knows how large each token's answers have lately been, so no handler
// has to say beforehand. In the zero Lane, any number of calls work at a time.
type Lane struct {
	OwnMemory bool // its calls do not queue for memory behind their token's other requests
	turns     *budget.Semaphore

	mu    sync.Mutex
	sizes map[*auth.Scope]int // only those that need a reservation
}

// NewLane returns a lane in which few calls work at a time, so that they leave cores to the loops.
func (b *Broker) NewLane() *Lane {
	return &Lane{turns: budget.NewSemaphore((2*b.parallel - 1) * turnBytes)} // one token gets half
}

// owner returns whose share of the response memory a token's answers count against.
func (l *Lane) owner(token *auth.Scope) any {
	if l.OwnMemory {
		return [2]any{l, token}
	}
	return token
}

func (l *Lane) expectedBytes(token *auth.Scope) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sizes[token]
}

func (l *Lane) recordSize(token *auth.Scope, size int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if size = max(size, l.sizes[token]/2); size < budget.SmallBytes {
		delete(l.sizes, token)
		return
	}
	if l.sizes == nil || len(l.sizes) > laneTokensMax {
		l.sizes = map[*auth.Scope]int{}
	}
	l.sizes[token] = size
}

// Render makes the call's answer, and returns the claim that holds memory for it. It must be the call's last step.
//
// It reserves what the lane expects, and runs render, which reads and encodes, and returns the answer's size. If that
// is more than expected and does not fit, render's result is dropped, and it runs again once there is memory. So no
// answer is ever kept without a reservation.
func Render[T any](c *Call, l *Lane, render func() (answer T, size int)) (T, *budget.Claim, error) {
	var made, none T
	claim := c.broker.responseMemory.Claim(l.owner(c.Scope))
	size := 0
	done := false
	c.memory = claim
	covers := func(n int) bool { return n <= claim.Bytes()+claim.Bytes()/4 || claim.Reserve(n, nil) }
	for !done {
		err := c.awaitClaim(claim, max(size, l.expectedBytes(c.Scope)), c.Waits)
		if err == nil {
			err = c.InTurn(l, func() {
				if covers(l.expectedBytes(c.Scope)) { // the calls before this one may have shown that it needs more
					made, size = render()
					l.recordSize(c.Scope, size)
					done = covers(size)
				}
			})
		}
		if err != nil {
			claim.Release()
			return none, nil, err
		}
		if !done {
			made = none
		}
	}
	claim.Resize(size)
	return made, claim, nil
}

// Reserved is the memory that Render holds for the call's answer.
func (c *Call) Reserved() int { return c.memory.Bytes() }

// InTurn runs work when it is the call's turn in l. It must be the call's last step.
func (c *Call) InTurn(l *Lane, work func()) error {
	if l.turns != nil {
		c.turn = l.turns.Claim(c.Scope)
		defer c.turn.Release()
		if err := c.awaitClaim(c.turn, turnBytes, nil); err != nil {
			return err
		}
	}
	work()
	return nil
}

// YieldTurn lets others have the call's turn while it waits for something slow, such as another node.
func (c *Call) YieldTurn(wait func()) {
	c.turn.Release()
	wait()
	c.resumeTurn()
}

func (c *Call) resumeTurn() {
	if c.turn != nil {
		_ = c.turn.Wait(c.ctx, turnBytes) // a call that is cancelled ends at its next step
	}
}

// awaitClaim makes claim hold n bytes. If that takes a wait, it first calls waits, which may be nil.
func (c *Call) awaitClaim(claim *budget.Claim, n int, waits func()) error {
	if !c.claimWithin(MemoryWaitMax, claim, n, waits) {
		return errNoResponseMemory
	}
	return nil
}

// claimWithin is awaitClaim that waits at most so long.
func (c *Call) claimWithin(most time.Duration, claim *budget.Claim, n int, waits func()) bool {
	if claim.Reserve(n, nil) {
		return true
	}
	seat := c.broker.waitMemory.Claim(c.Scope)
	defer seat.Release()
	if !seat.Reserve(budget.SmallBytes+c.BodyBytes, nil) {
		return false
	}
	if waits != nil {
		waits()
	}
	ctx, cancel := context.WithTimeout(c.ctx, most)
	defer cancel()
	return claim.Wait(ctx, n) == nil
}
