package raftlog

import (
	"reflect"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Two private fields of hashicorp/raft are reached by reflection. Every test of a node fails if a new version moves
// them.

// liveConfig finds the configuration that a running raft reads before each wait. Raft's ReloadConfig will not do: it
// cannot change when a leader steps down, which is the first timeout that a stall runs into.
func liveConfig(r *raft.Raft) *atomic.Value { return raftField(r, "conf") }

// liveMembers finds the latest raft.Configuration, which raft replaces and never changes. Each write asks for it
// several times, and raft's GetConfiguration would allocate a future and a channel for each.
func liveMembers(r *raft.Raft) *atomic.Value { return raftField(r, "latestConfiguration") }

func raftField(r *raft.Raft, name string) *atomic.Value {
	field := reflect.ValueOf(r).Elem().FieldByName(name)
	if !field.IsValid() || field.Type() != reflect.TypeFor[atomic.Value]() {
		panic("bug: this version of hashicorp/raft has no field " + name)
	}
	return (*atomic.Value)(field.Addr().UnsafePointer())
}
