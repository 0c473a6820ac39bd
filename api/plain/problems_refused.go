package plain

import (
	"fmt"
	"time"

	"ayder/internal/health"
)

// addRefusedWrites speaks for log shippers and webhooks, which show a response to nobody.
func (r *Request) addRefusedWrites(l *health.List) {
	_, now := r.Server.Broker.Options().Clock.Read()
	for _, t := range r.Server.RefusedWrites.MostlyRefused(now) {
		if !r.CanAccess(t.Name) {
			continue
		}
		l.Add(health.Problem{
			Kind: health.WritesRefused, Subject: t.Name,
			Reason: fmt.Sprintf("%d of %d writes to the topic %s were refused in the last %v, the last one with %s",
				t.Refused, t.Writes, t.Name, t.Covers.Round(time.Second), t.Reason),
			Advice: "correct the sender or its URL, because it may be stuck or losing messages; " +
				"the server's log has its address",
		})
	}
}
