//go:build !linux

package netpoll

// scheduler tells nothing outside Linux.
type scheduler struct{}

func (*scheduler) open()  {}
func (*scheduler) close() {}

func (*scheduler) waits() (runnableNs, majorFaults int64) { return 0, 0 }
