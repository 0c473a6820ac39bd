//go:build !sim

package servertest

const simulated = false
