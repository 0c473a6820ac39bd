package main

import (
	"cmp"
	"fmt"
)

const placeFormat = `{"topic":%q,"partition":%d,"offset":%d}`

// control pauses the group, lists its leases, ends some or all of its jobs, and resumes it.
func (q *queueClient) control() error {
	var taken, listed struct{ Count int }
	err := cmp.Or(q.compare(), q.command("pause", ""), q.json(post(q.group()+"/take", ""), &taken),
		q.json(get("%s/jobs?state=leased&limit=1000", q.group()), &listed))
	purge, leases := q.oneIn(8), 0
	for _, j := range q.jobs {
		if j.state == leased {
			leases++
		}
		switch {
		case err != nil || j.state > leased:
		case j.lapsed && q.oneIn(2):
			err = q.sendVerdict(j, "ack")
		case purge || q.oneIn(8):
			j.state = acked
			q.totals.Cancelled++
			if !purge {
				err = q.command("cancel", j.place)
			}
		}
	}
	if err == nil && (taken.Count > 0 || listed.Count != leases) {
		err = fmt.Errorf("paused, it hands out %d jobs and lists %d of %d leases", taken.Count, listed.Count, leases)
	}
	if err == nil && purge {
		err = q.command("purge", "")
	}
	q.countWork("control")
	return cmp.Or(err, q.command("resume", ""))
}

func (q *queueClient) command(verb, body string) error {
	_, err := q.do(post(q.group()+"/"+verb, "%s", body), 200)
	return err
}
