//go:build !invariants

package invariant

// Enabled reports whether checks are compiled in.
const Enabled = false

func goroutineID() int64 { return 0 }
