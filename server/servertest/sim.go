//go:build sim

package servertest

// simulated says that the tests were built to run in virtual time, where a seed must repeat a run.
const simulated = true
