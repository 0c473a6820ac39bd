package query

import (
	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// memberKeeper is a collector whose cells may have more than fits in a piece of a saved state. So the state of a cell
// only counts its members, and they follow it as items of their own.
type memberKeeper interface {
	// firstMember returns none if the cell has no member.
	firstMember(c int32) int32
	// appendMember encodes one, and returns the next, or none.
	appendMember(b []byte, c, id int32) (_ []byte, next int32)

	// lacksMembers reports whether the last cell that was restored has yet to be given some.
	lacksMembers() bool
	// restoreMember reads what appendMember wrote. What it cannot have written makes r fail.
	restoreMember(r *codec.Reader, scan *jsonscan.Scanner, c int32)
}

// unsavedMembers is what is left to save of a cell, in the order of its measures.
type unsavedMembers []memberCursor

type memberCursor struct {
	of         memberKeeper
	cell, next int32
}

func (s *cellStore) membersOf(c int32) (all unsavedMembers) {
	for _, col := range s.collectors {
		if keeper, ok := col.(memberKeeper); ok && keeper.firstMember(c) != none {
			all = append(all, memberCursor{keeper, c, keeper.firstMember(c)})
		}
	}
	return all
}

// appendNext encodes one member.
func (u *unsavedMembers) appendNext(b []byte) []byte {
	at := &(*u)[0]
	if b, at.next = at.of.appendMember(b, at.cell, at.next); at.next == none {
		*u = (*u)[1:]
	}
	return b
}

// lackingMembers returns the measure that the next member of a saved state belongs to, or nil.
func (s *cellStore) lackingMembers() memberKeeper {
	for _, col := range s.collectors {
		if keeper, ok := col.(memberKeeper); ok && keeper.lacksMembers() {
			return keeper
		}
	}
	return nil
}
