package main

import (
	"errors"
	"slices"
	"strings"
)

const overlapAbout = "Delivery in the zones for Ayder alone, at a higher rate, and also with fewer commits in flight."

// zonesRate lets every system finish most messages before the next one comes. Synced Kafka takes a producer's requests
// one after the other, each with the leader's append and then a follower's, which leaves no room for twice this rate.
const zonesRate = 50

// All of these use the same clusters, so that Kafka warms up once.
var (
	threeZones = delivery{
		comparison: comparison{"zones", timesThree}, load: deliveryLoad, rate: zonesRate, client: nearClient,
		Name: "three zones", Where: "In three zones",
	}
	distantZones = delivery{
		comparison: threeZones.comparison, load: "distant", rate: zonesRate, client: distantClient,
		Name: "distant client", Where: "With a distant client",
	}
	// busierZones shows what becomes of waits and IOPS when messages meet.
	busierZones = delivery{
		comparison: threeZones.comparison, load: "busier", rate: 200, client: nearClient, skips: 2,
	}
)

func runZones(l *lab) error {
	return l.withZones(func() error {
		dir, err := l.zones.newDisk()
		if err != nil {
			return err
		}
		err = errors.Join(measureDelays(l, dir, threeZones, distantZones), measureAppends(l, threeZones.part, dir),
			l.measureRoundTrip(threeZones.part+nodeTripFact, l.at(0), l.at(1)))
		if err != nil {
			return err
		}
		servers, err := threeZones.start(l, threePlain, natsR3, natsR3+unsynced)
		if err != nil {
			return err
		}
		all := []delivery{threeZones, distantZones, busierZones}
		return besideKafka(l, all, func(round int) error { return takeTurns(l, all, servers, round) })
	})
}

func reportZones(l *lab, b *strings.Builder) {
	threeZones.report(l, b)
	distantZones.report(l, b)
	warmNote(l, b, threeZones.part)
}

// overlap has no higher rate, because two cores and not the delays would then decide how many commits there are.
var overlap = delivery{
	comparison: comparison{"overlap", timesThree}, load: deliveryLoad, rate: 400, client: nearClient,
	Name: "three zones",
}

func runOverlap(l *lab) error {
	return l.withZones(func() error {
		servers, err := overlap.start(l, threePlain, threeTwoCommits)
		for round := 0; round < l.rounds && err == nil; round++ {
			err = takeTurns(l, []delivery{overlap}, servers, round)
		}
		return err
	})
}

// ratesTable has the medians of the deliveries that have few turns. It is empty for a run without any.
func ratesTable(l *lab) string {
	var rows [][]string
	for _, d := range []delivery{busierZones, overlap} {
		for _, row := range d.table(l).Rows {
			s, rate := row.Spreads(), whole(row.turns[0].RatePerS)
			if row.fellBehind() {
				rate += ", **not kept**"
			}
			rows = append(rows, []string{
				row.Name, rate, number(s[consumerP50].Median), number(s[producerP50].Median), row.iops(),
			})
		}
	}
	if len(rows) == 0 {
		return ""
	}
	if least := threeZones.delays(l).Least(); least > 0 {
		rows = slices.Insert(rows, 0, []string{leastRow, "", number(least), number(least), ""})
	}
	var b strings.Builder
	table(&b, []string{"three zones", "messages a second", "consumer p50, ms", "producer p50, ms", "IOPS"}, rows)
	return strings.TrimSpace(b.String())
}
