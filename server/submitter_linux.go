package server

import (
	"ayder/aof"
	"ayder/netpoll"
)

// ringSubmitter puts a loop's commits on its own ring, so that no thread is woken on the way to the disk. It returns
// nil for a loop without one.
func ringSubmitter(l *netpoll.Loop) aof.Submitter {
	if l.Ring() == nil {
		return nil
	}
	return aof.NewRingSubmitter(l.Ring())
}
