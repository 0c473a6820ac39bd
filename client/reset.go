package client

import (
	"errors"
	"fmt"
)

// OffsetReset tells a reader that it does not go on where it was in a partition. After a restore, or in a recreated
// topic, a member goes on at its group's offset, which need not be To.
type OffsetReset struct {
	Topic     string      `json:"topic"`
	Partition int         `json:"partition"`
	Reason    ResetReason `json:"reason"`
	From      uint64      `json:"from"` // the offset at which the reader was
	To        uint64      `json:"to"`   // the offset at which it goes on
}

// ResetReason is the cause of an [OffsetReset]. Later servers may have further ones.
type ResetReason string

// The reasons of an [OffsetReset].
const (
	ResetRestored  ResetReason = "restored"  // the log went back to To, and gives the later offsets out again
	ResetRecreated ResetReason = "recreated" // the position is of another topic or log; To is the earliest offset
	ResetDeleted   ResetReason = "deleted"   // retention or a deletion took the messages from From up to To
	ResetRepaired  ResetReason = "repaired"  // a repair took them
	ResetRewound   ResetReason = "rewound"   // the group's offset went back, and the log is not known to have changed
)

// String says what has happened, in a sentence.
func (r OffsetReset) String() string {
	what := string(r.Reason)
	switch r.Reason {
	case ResetRestored:
		what = "the log was restored to an earlier state"
	case ResetRecreated:
		what = "the topic was made anew, or a second restore has undone the first"
	case ResetDeleted:
		what = "unread messages were deleted"
	case ResetRepaired:
		what = "unread messages were lost in a repair"
	case ResetRewound:
		what = "the group's offset has gone back"
	}
	effect := fmt.Sprintf("reading goes on at offset %d instead of %d", r.To, r.From)
	if r.Reason == ResetRestored || r.Reason == ResetRecreated {
		effect = fmt.Sprintf("offsets from %d on may now have other messages; the reader was at %d", r.To, r.From)
	}
	return fmt.Sprintf("%s/%d: %s, so %s", r.Topic, r.Partition, what, effect)
}

// skips reports whether the offsets that the reader has had keep their meaning.
func (r OffsetReset) skips() bool { return r.Reason == ResetDeleted || r.Reason == ResetRepaired }

// resetsOf returns those of a refusal.
func resetsOf(err error) []OffsetReset {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Resets
	}
	return nil
}
