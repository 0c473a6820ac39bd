package query

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"ayder/internal/typo"
	"ayder/internal/zones"
)

// zoneArgument returns the argument of a call that names a time zone, or -1.
func zoneArgument(e *Expr) int {
	switch f := functions[e.Op]; {
	case f == functions["timezone"] && len(e.Args) > 0:
		return 0
	case len(e.Args) != 3:
	case f == functions["date_trunc"], f == functions["strftime"]:
		return 2
	case f == functions["time_bucket"]:
		if _, isOrigin := convertConstant(e.Args[2].Value, 'w'); !isOrigin && e.Args[2].Value.kind == String {
			return 2
		}
	}
	return -1
}

// zonedFunc is an evalFunc that also gets the zone of its call, or nil if that has none.
type zonedFunc func(c *calculator, args []Value, zone *zones.Zone) Value

// withZone looks up a constant zone once, and any other for each row.
func withZone(e *Expr, eval zonedFunc) (evalFunc, error) {
	i := zoneArgument(e)
	if i >= 0 && e.Args[i].Value.kind != String {
		return func(c *calculator, args []Value) Value {
			if zone := zones.Find(args[i].text); zone != nil {
				return eval(c, args, zone)
			}
			c.uses.useOf(e, 0).refuseFor(e, &args[i], "is not the name of a time zone, such as Europe/Berlin")
			return unfit
		}, nil
	}
	var zone *zones.Zone
	var err error
	if i >= 0 {
		zone, err = constantZone(e.Args[i])
	}
	return func(c *calculator, args []Value) Value { return eval(c, args, zone) }, err
}

// constantZone takes a text constant. The error is an *ExprError.
func constantZone(e *Expr) (*zones.Zone, error) {
	if zone := zones.Find(e.Value.text); zone != nil {
		return zone, nil
	}
	name := string(e.Value.text[:min(len(e.Value.text), zones.NameBytesMax)])
	return nil, exprError(e, "unknown time zone %s: %s", shownConstant(e), zoneHint(name))
}

// offsetName is refused, because PostgreSQL and MySQL take its sign in opposite ways.
var offsetName = regexp.MustCompile(`(?i)^(utc|gmt)? ?[-+]\d`)

func zoneHint(name string) string {
	const byName = "write a name such as 'Europe/Berlin' or 'UTC'"
	if offsetName.MatchString(name) {
		return "an offset knows no daylight saving, so " + byName + ". 'Etc/GMT-2' is always two hours ahead of UTC"
	}
	name = strings.ReplaceAll(name, " ", "_")
	sameCity := func(known string) bool { return strings.EqualFold(path.Base(known), path.Base(name)) }
	if i := slices.IndexFunc(zones.Names(), sameCity); i >= 0 {
		return "did you mean " + zones.Names()[i] + "?"
	}
	if !strings.Contains(name, "/") { // the nearest to an abbreviation is that of another zone
		return byName
	}
	return typo.Hint(name, zones.Names(), byName)
}

// prepareTimezone is AT TIME ZONE. An instant becomes the time on the zone's clocks. A time that has no zone is taken
// for one on those clocks, and becomes an instant.
func prepareTimezone(e *Expr) (evalFunc, error) {
	return withZone(e, func(_ *calculator, args []Value, zone *zones.Zone) Value {
		t := args[1]
		ms, nanos := t.Int()*1000, int64(t.nanos)
		if t.variant == zoneless || t.variant == wallTime {
			return bounded(TimeAt(zone.Instant(ms)/1000, nanos))
		}
		return bounded(TimeAt((ms+zone.At(ms).OffsetMs)/1000, nanos).as(wallTime))
	})
}

// bucketInZone is timeBucket on a zone's clocks, for an instant. zone may be nil.
func bucketInZone(width, t *Value, zone *zones.Zone) Value {
	if zone == nil || (width.kind == Duration && width.nanos%1e6 != 0) { // no offset matters to microseconds
		return timeBucket(width, t, &bucketOrigin)
	}
	months, rest := width.IntervalParts()
	lengthMs, _ := rest.DurationMs()
	startMs, _ := (&calendar{months, lengthMs, zone}).around(floorDiv(t.micros(), 1e3))
	return bounded(timeOfMs(startMs))
}

// ZoneRules names the rules that a zone stands for, which may be any unless it is a text constant. The error is an
// *ExprError.
func ZoneRules(zone *Expr) (string, error) {
	if zone.Value.kind != String {
		return zones.Version, nil
	}
	found, err := constantZone(zone)
	if err != nil {
		return "", err
	}
	return found.Digest(), nil
}

// CalendarUse returns the argument of a call that names a time zone, or nil. isNew says that 0.8.0 could not run the
// call, because of that or of months.
func CalendarUse(e *Expr) (zone *Expr, isNew bool) {
	if i := zoneArgument(e); i >= 0 {
		return e.Args[i], true
	}
	for i, arg := range e.Args {
		switch f := functions[e.Op]; {
		case arg.Value.kind != String || f == nil || f.takes == "":
		case e.Op == "strftime":
			isNew = isNew || strings.Contains(string(arg.Value.text), "%Z")
		case e.Op == "cast", e.Op == "time_bucket", strings.IndexByte("dqw", f.typeOf(i)) >= 0:
			isNew = isNew || readQuoted(arg.Value).kind == Months
		}
	}
	return nil, isNew
}
