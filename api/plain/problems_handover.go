package plain

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ayder/broker"
	"ayder/internal/health"
)

// handOverMax is twice the time for which the libraries wait for unfinished records by default.
const handOverMax = time.Minute

func (r *Request) addHandOvers(l *health.List, all []broker.HandOver) {
	hanging := slices.DeleteFunc(slices.Clone(all), func(h broker.HandOver) bool {
		return h.Waited < handOverMax || !r.InGroup([]byte(h.Group)).CanSpeakFor(h.Member)
	})
	slices.SortFunc(hanging, func(a, b broker.HandOver) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Member.ID, b.Member.ID))
	})
	for _, h := range hanging {
		partitions := fmt.Sprintf("%s/%d", h.Topic, h.Partition)
		if h.Partitions > 1 {
			partitions += fmt.Sprintf(" and %d more", h.Partitions-1)
		}
		l.Add(health.Problem{
			Kind: health.HandOver, Subject: h.Group + "/" + h.Member.Name(),
			Reason: fmt.Sprintf("the member %s of the group %s has not handed over %s for %v",
				h.Member.Name(), h.Group, partitions, h.Waited.Round(time.Second)),
			Advice: "its program may be stuck in a record, or have stopped reading; restart it, so that the other " +
				"members get its partitions",
		})
	}
}
