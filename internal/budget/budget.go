// Package budget is the memory that a server may use, and the rule by which its limits follow from that.
//
// Each package declares its limits for a large machine, and takes its Share of them. The settings that follow from the
// budget are in config.Fit. What clients make the server hold for a while is reserved from a Semaphore.
package budget

// Budget is the memory of the whole process, in bytes. Zero stands for a large machine of unknown size.
type Budget int64

const (
	// large is the least budget at which no limit is reduced. The steps lie well below the powers of two, because a
	// machine reports somewhat less memory than it has, and not always the same.
	large = 3 << 30

	halvingsMax = 7 // which is a budget of 32 MiB
)

// Small reports whether limits are reduced.
func (b Budget) Small() bool { return b > 0 && b < large }

// Share returns what is left of a limit: half of it with 2 GiB, a quarter with 1 GiB, and so on, but at least 1.
func (b Budget) Share(limit int) int {
	for i := 0; i < halvingsMax && b.Small(); i++ {
		b, limit = 2*b, limit/2
	}
	return max(limit, 1)
}
