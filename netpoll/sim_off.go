//go:build !sim

package netpoll

// simulated is true in the builds of tools/simulate, which have the backend of sim.go.
const simulated = false

func newSimEngine(*Server) engine { panic("bug: this build has no simulation") }
