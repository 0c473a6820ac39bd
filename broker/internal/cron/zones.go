package cron

import (
	"fmt"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // for machines and images without a zone database
	"unicode"
)

// zoneChanges are those that IANA has published since release 2025c, which Go embeds and many machines still have. A
// database that gives another offset at changesProbe is too old for the zone. Later changes do not alter that past.
var zoneChanges = []struct {
	zones   string
	hours   int  // ahead of UTC
	allYear bool // which is a rule that needs no database
}{
	{"America/Vancouver Canada/Pacific", -7, true},
	{"America/Edmonton America/Inuvik America/Yellowknife Canada/Mountain", -6, true},
	{"America/Winnipeg America/Rainy_River Canada/Central", -5, true},
	{"Africa/Casablanca Africa/El_Aaiun", 0, true},
	{"America/Havana Cuba", -4, false},
}

var changesProbe = time.Date(2026, time.November, 15, 0, 0, 0, 0, time.UTC)

// loadZone also says what is wrong with the zone's rules, if anything.
func loadZone(name string) (zone *time.Location, outdated string, err error) {
	zone, err = time.LoadLocation(name)
	// Names begin with a capital. Other files of the database, such as localtime, differ from node to node.
	if err != nil || name == "Local" || strings.IndexFunc(name, unicode.IsUpper) != 0 {
		return nil, "", fmt.Errorf("zone: %q is not the name of a time zone, such as Europe/Berlin or UTC, "+
			"or it is newer than the server's database of zones", name)
	}
	zone, outdated = updated(name, zone)
	return zone, outdated, nil
}

func updated(name string, zone *time.Location) (_ *time.Location, outdated string) {
	_, offset := changesProbe.In(zone).Zone()
	for _, c := range zoneChanges {
		switch {
		case offset == c.hours*3600 || !slices.Contains(strings.Fields(c.zones), name):
		case c.allYear:
			return time.FixedZone(name, c.hours*3600), ""
		default:
			return zone, "the server's database of zones is too old for " + name +
				", so ticks may be an hour off; update /usr/share/zoneinfo"
		}
	}
	return zone, ""
}
