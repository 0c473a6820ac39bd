package linear

import (
	"fmt"
	"time"

	"ayder/test/testkit"
)

// codeUncertain refuses a session's key that the server cannot judge.
const codeUncertain = "uncertain"

// usesSession reports whether a client's keys are those of a session. Every third has plain keys, as older programs do.
func usesSession(number int) bool { return number%3 != 2 }

// session retries a client's keyed writes as the libraries do.
type session struct {
	target      string    // of the current call, with its key
	uncertainAt time.Time // when its first attempt was sent that may have been stored
}

// sessionName is the first part of the client's keys. A rising number follows it.
func (c *client) sessionName() string { return fmt.Sprintf("%x-%d", c.seed, c.number) }

// askKeyed makes one attempt at a write with an idempotency key. Another target begins another call.
func (c *client) askKeyed(node int, target string, body []byte) (testkit.Response, outcome) {
	if !usesSession(c.number) {
		return c.caller.ask(c.addresses[node], "POST", target, body)
	}
	if c.session.target != target {
		c.session = session{target: target}
	}
	state, sent := "first", time.Now()
	first := c.session.uncertainAt.IsZero()
	if !first {
		state = fmt.Sprint("retry_ms=", sent.Sub(c.session.uncertainAt).Milliseconds())
	}
	r, out := c.caller.askWith("Ayder-Session: "+state+"\r\n", c.addresses[node], "POST", target, body)
	if first && out == outcomeUnknown {
		c.session.uncertainAt = sent
	}
	if first && r.ErrorCode() == codeUncertain {
		c.faults.Addf("%s: refused as uncertain at its first try, though nobody else has the session", target)
	}
	return r, out
}
