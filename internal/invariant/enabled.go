//go:build invariants

package invariant

import "github.com/petermattis/goid"

// Enabled reports whether checks are compiled in.
const Enabled = true

// goroutineID uses a library, because runtime.Stack would take most of a crash test's time.
func goroutineID() int64 { return goid.Get() }
