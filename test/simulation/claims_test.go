//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"ayder/client"
)

// claims are races for a new key, as for a lock, through any nodes. At most one may win. Whoever is told that the key
// is taken, by itself or by another, must find it with the next read.
func claims(w *world) {
	s, keys := w.main, 0
	s.restartAtFork(s.run("claimant", func(*client.Client) error {
		for w.pause(time.Second) {
			keys++
			c := &claim{site: s, path: fmt.Sprint("/kv/claims/k", keys)}
			for range 3 {
				go c.try()
				time.Sleep(rand.N(1 + w.disk.Latency/2))
			}
		}
		return nil
	}))
}

type claim struct {
	*site
	path string
	won  bool
}

func (c *claim) try() {
	answer := call(pick(c.founders...).direct(), "PUT", c.path+"?cas=0", "x", nil)
	switch {
	case answer == nil && c.won:
		c.found("%s was created twice", c.path)
	case answer == nil:
		c.won = true
	case !errors.Is(answer, client.ErrCASMismatch):
		return
	}
	n := pick(c.founders...)
	switch err := n.get(c.path+"?consistency=leader", nil); {
	case errors.Is(err, client.ErrUnknownKey):
		c.found("%s does not find %s, after a write whose error was %v", n.name, c.path, answer)
	case err == nil:
		c.did("claims")
	}
}
