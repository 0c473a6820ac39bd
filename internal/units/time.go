package units

import "time"

// TimeForms is what ParseTime accepts, for help and errors.
const TimeForms = "an age like 1h or 7d, a date like 2026-01-31, or a time like 2026-01-31T12:00:00Z"

// ParseTime reads one of TimeForms. A date or time without a zone is in the zone of now, and then assumed is true.
func ParseTime(text string, now time.Time) (at time.Time, assumed, ok bool) {
	if age, ok := ParseDuration(text); ok && text != "0" { // 0 could be now, or 1970
		return now.Add(-age), false, age == 0 || age >= time.Millisecond
	}
	if n := len(time.DateOnly); len(text) > n && text[n] == ' ' {
		text = text[:n] + "T" + text[n+1:]
	}
	for _, clock := range []string{"", "T15:04", "T15:04:05"} {
		if at, err := time.ParseInLocation(time.DateOnly+clock, text, now.Location()); err == nil {
			return at, true, true
		}
		if at, err := time.Parse(time.DateOnly+clock+"Z07:00", text); err == nil && clock != "" {
			return at, false, true
		}
	}
	return time.Time{}, false, false
}

// AssumedZone tells a person how ParseTime has read a text without a zone.
func AssumedZone(text string, at time.Time) string {
	return text + " has no zone, so it is read as " + at.Format("2006-01-02T15:04:05.999Z07:00 (MST)")
}
