//go:build !linux

package server

import (
	"ayder/aof"
	"ayder/netpoll"
)

// ringSubmitter returns nil, because only Linux has rings.
func ringSubmitter(*netpoll.Loop) aof.Submitter { return nil }
