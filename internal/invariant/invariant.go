// Package invariant switches on checks that would cost too much in production: build with -tags invariants.
//
// Enabled is a constant, so without the tag the compiler drops whatever it guards:
//
//	if invariant.Enabled && !sorted(index) {
//		panic("bug: index is out of order")
//	}
//
// Cheap checks need no guard and are always on.
package invariant
