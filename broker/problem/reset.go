package problem

import "fmt"

// Reset tells a reader that it does not go on where it was in a partition.
type Reset struct {
	Topic     string `json:"topic"`
	Partition uint32 `json:"partition"`
	Reason    string `json:"reason"`
	From      uint64 `json:"from"` // where the reader was
	To        uint64 `json:"to"`   // where it goes on
}

// The reasons of a Reset.
const (
	ReasonRestored  = "restored"  // the log went back to To, and the later offsets have other messages
	ReasonRecreated = "recreated" // the position is of another topic, and To is this one's floor
	ReasonDeleted   = "deleted"   // retention or a deletion has taken the messages in between
	ReasonRepaired  = "repaired"  // a repair has
)

// String says it for people.
func (r Reset) String() string {
	why := fmt.Sprintf("the messages from offset %d on were %s", r.From, r.Reason)
	switch r.Reason {
	case ReasonRestored:
		why = fmt.Sprintf("offset %d was reached before a restore took messages back", r.From)
	case ReasonRecreated:
		why = fmt.Sprintf("offset %d is of another topic, possibly one with the same name", r.From)
	case ReasonRepaired:
		why = fmt.Sprintf("the messages from offset %d on were lost in a repair", r.From)
	}
	return fmt.Sprintf("topic %s partition %d: %s; read on from offset %d", r.Topic, r.Partition, why, r.To)
}

// WithReset returns e with where the reader must go on.
func (e *Error) WithReset(r Reset) *Error {
	c := e.With("%v", r)
	c.Resets = []Reset{r}
	return c
}
