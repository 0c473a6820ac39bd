package client

import (
	"errors"
	"fmt"
)

// OffsetReset tells a reader that it does not go on where it was in a partition.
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
	ResetRecreated ResetReason = "recreated" // the position is of another topic, and To is this one's earliest offset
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
		what = "the topic was made anew"
	case ResetDeleted:
		what = "unread messages were deleted"
	case ResetRepaired:
		what = "unread messages were lost in a repair"
	case ResetRewound:
		what = "the group's offset has gone back"
	}
	return fmt.Sprintf("%s/%d: %s, so reading goes on at offset %d instead of %d",
		r.Topic, r.Partition, what, r.To, r.From)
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
