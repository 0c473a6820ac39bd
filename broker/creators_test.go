package broker

import (
	"testing"

	"ayder/internal/auth"
)

// Every turn asks for the tokens, and whatever gets another pointer judges all of its work again. This broker has
// no clock, which tokens without an expiry must not need.
func TestTokensAreIndexedOnceForEachReload(t *testing.T) {
	b := &Broker{options: Options{Creators: auth.NewHolder(auth.Dev())}}
	first := b.successors()
	allocs := testing.AllocsPerRun(10, func() {
		if b.successors() != first {
			t.Error("unchanged tokens were indexed again")
		}
	})
	if allocs != 0 {
		t.Errorf("%v allocations for unchanged tokens", allocs)
	}
	b.options.Creators.Swap(auth.Dev())
	if b.successors() == first {
		t.Error("a reload went unnoticed")
	}
}
