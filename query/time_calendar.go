package query

import (
	"fmt"
	"time"

	"ayder/internal/zones"
)

// calendar cuts time where a zone's clocks show a multiple of a length. Windows, time_bucket and date_trunc share it.
//
// A span begins when the clocks first reach its start, so a day may have 23 or 25 hours, and begin at 01:00 where
// midnight is skipped. Spans of up to an hour are repeated with the clocks instead, or one minute would last 61.
type calendar struct {
	months   int64 // or 0, and then
	lengthMs int64 // on the clocks
	zone     *zones.Zone
}

const hourMs = 3_600_000

// around returns the span that an instant is in.
func (c *calendar) around(ms int64) (startMs, endMs int64) {
	ms = min(max(ms, -2*timeMsMax), 2*timeMsMax) // a watermark may stand for "before all times"
	p := c.zone.At(ms)
	start, end := c.aroundLocal(ms + p.OffsetMs)
	if c.months == 0 && c.lengthMs <= hourMs {
		return max(start-p.OffsetMs, p.FromMs), min(end-p.OffsetMs, p.UntilMs)
	}
	startMs, endMs = c.zone.Reaches(start), c.zone.Reaches(end)
	for endMs <= ms { // the clocks were put back after they had reached the next span
		_, end = c.aroundLocal(end)
		startMs, endMs = endMs, c.zone.Reaches(end)
	}
	return startMs, endMs
}

func (c *calendar) aroundLocal(ms int64) (startMs, endMs int64) {
	if c.months == 0 {
		startMs = ms - floorMod(ms-bucketOrigin.Int()*1000, c.lengthMs)
		return startMs, startMs + c.lengthMs
	}
	first := monthBucket(c.months, new(timeOfMs(ms)), &bucketOrigin)
	return startOfMonth(first).UnixMilli(), startOfMonth(first + c.months).UnixMilli()
}

// meaning leaves out the zone's rules, which Select.ZoneRules has.
func (c *calendar) meaning() string { return fmt.Sprintln(c.months, c.lengthMs, c.zone.Name()) }

// months counts from the year 0.
func (v *Value) months() int64 {
	year, month, _ := v.utc().Date()
	return int64(year)*12 + int64(month) - 1
}

// startOfMonth is the reverse of Value.months.
func startOfMonth(months int64) time.Time {
	return time.Date(0, time.Month(months+1), 1, 0, 0, 0, 0, time.UTC)
}

// monthBucket is the last month up to that of t which is a whole number of widths from that of the origin.
func monthBucket(width int64, t, origin *Value) int64 {
	months := t.months()
	return months - floorMod(months-origin.months(), width)
}
