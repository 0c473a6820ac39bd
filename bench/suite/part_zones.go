package main

import (
	"errors"
	"strings"
)

const overlapAbout = "Delivery in the zones for Ayder alone, at a higher rate, and also with fewer commits in flight."

// zonesRate leaves CPU time to spare for every system, on two cores that the emulators share.
const zonesRate = 100

var (
	threeZones   = delivery{comparison{"zones", timesThree}, deliveryLoad, zonesRate, nearClient, "three zones"}
	distantZones = delivery{threeZones.comparison, "distant", zonesRate, distantClient, "distant clients"}
)

func runZones(l *lab) error {
	return l.withZones(func() error {
		dir, err := l.zones.newDisk()
		if err != nil {
			return err
		}
		err = errors.Join(measureDelays(l, dir, threeZones, distantZones),
			l.measureRoundTrip(threeZones.part+nodeTripFact, l.at(0), l.at(1)))
		if err != nil {
			return err
		}
		servers, err := threeZones.start(l, threePlain, natsR3, natsR3+unsynced)
		for round := 0; round < l.rounds && err == nil; round++ {
			err = errors.Join(threeZones.takeTurns(l, servers, round), distantZones.takeTurns(l, servers, round))
		}
		return err
	})
}

func reportZones(l *lab, b *strings.Builder) {
	threeZones.report(l, b)
	distantZones.report(l, b)
}

// overlap has no higher rate, because two cores and not the delays would then decide how many commits there are.
var overlap = delivery{comparison{"overlap", timesThree}, deliveryLoad, 400, nearClient, "three zones"}

func runOverlap(l *lab) error {
	return l.withZones(func() error {
		servers, err := overlap.start(l, threePlain, threeTwoCommits)
		for round := 0; round < l.rounds && err == nil; round++ {
			err = overlap.takeTurns(l, servers, round)
		}
		return err
	})
}
