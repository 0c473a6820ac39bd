package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
)

// madeUpTurn has consumers wait so many ms, a fiftieth of them three times as long, and producers half as long.
func madeUpTurn(ms float64) *result.Result {
	wait := time.Duration(ms * float64(time.Millisecond))
	waits := append(slices.Repeat([]time.Duration{wait}, 2450), slices.Repeat([]time.Duration{3 * wait}, 50)...)
	delivery, _ := result.NewDelivery(waits)
	return &result.Result{
		RatePerS: 500, RequestsPerS: 500, MessagesPerS: 500, Messages: 2500, ElapsedS: 5,
		Delivery: delivery, SendLag: &result.Percentiles{}, Latency: result.Percentiles{P50: 500 * ms, P99: 1500 * ms},
	}
}

// addMadeUpDeliveries gives each server five turns, one with a stall.
func addMadeUpDeliveries(l *lab) {
	scales := map[string]float64{
		"Ayder": 1, busyRow: 1.5, "NATS": 1, "unsynced NATS": 1, "Redis": 2, "Kafka": 3, "unsynced Kafka": 0.75,
		"the floor": 0.5, twoCommitsRow: 1.25,
	}
	for _, d := range slices.Concat(deliveries, []delivery{busierZones, overlap}) {
		for _, row := range d.systems(l) {
			for round, ms := range []float64{1.2, 10, 1, 0.4, 1.4} {
				turn := madeUpTurn(scales[row.Name] * ms)
				if d.Emulated() && row.Name != "unsynced NATS" {
					turn.DiskWrites = int64(1000 * max(scales[row.Name], 1))
				}
				l.addSample(d.part, cell{server: row.server, load: d.load}, round, turn)
			}
		}
		l.fact(d.part+" "+d.load+clientTripFact, 0.1)
		l.fact(d.part+syncedWriteFact, 0.25)
	}
	l.fact(threeZones.part+nodeTripFact, 0.15)
	l.fact(threeZones.part+appendFact, 3.4)
	l.fact(threeZones.part+appendWritesFact, 3)
	l.addSample(oneNode.part, cell{server: l.current(), load: deliveryLoad}, 5, madeUpTurn(1))
	l.facts.Add(oneNode.causesFact(uring, deliveryLoad)+"disk", 3, 4)
	for _, work := range []string{" task rewrite", " scans", " task compression", " task backup"} {
		l.fact(oneNode.part+work, mib)
	}
}

func TestThePageOpensWithTheZones(t *testing.T) {
	r := madeUpRun()
	page := pageOf(t, r)
	first, _, _ := strings.Cut(page, "### A distant client")
	checkText(t, first, true, "**The zones are emulated on one machine.**", "1 ms and 3,000 IOPS", "at random times",
		"| the least wait | 0.50 | | 0.50 |", "| 1.8 (1.5–2.1) | 30 | 200 |", "| 30 | 0 |\n| unsynced Kafka | 0.90↓")
	checkText(t, page, true,
		"| distant client | 0.10 | 0.15 | 0.25 | 0.50 | 0.60 | 1.2 |", "| one node | 0.10 | – | 0.25 | 0.35 |",
		"takes 3.4 ms and 3.0 writes", "| Ayder, `--commits-in-flight 2` | 500 | 1.5 | 0.75 | 250 |",
		"| Kafka | 500 | 3.6 | 1.8 | 600 |",
		"- In three zones, waits are shorter with unsynced Kafka (every p50 and p99).",
		"- With a distant client, the disks get fewer writes with unsynced NATS.")
	checkText(t, page, false, "On one node, the disks")
	checkText(t, string(deliveryChart(r.figures())), true, "three zones, 500 a second, emulated", "distant client",
		leastRow, "unless called unsynced")
}

// workMaxMs is how much CPU time may add to the formula. On two cores that all nodes, clients and emulators share, it
// is about half of that.
const workMaxMs = 4

// farFromFormula names the tables in which Ayder's median waits are not what docs/guide/machines.md says.
func farFromFormula(r *record) (far []string) {
	for _, t := range deliveryTables(r.figures()) {
		least, waits := t.Delays.Least(), t.Medians()
		if slices.Min(waits) < 0.9*least || slices.Max(waits) > least+workMaxMs {
			far = append(far, fmt.Sprintf("%s: %.2f ms, where the formula gives %.2f", t.Name, waits, least))
		}
	}
	return far
}

func TestThePublishedWaitsFollowTheFormula(t *testing.T) {
	r, err := readRecord("../results/" + recordFile)
	testkit.Must(t, err)
	for _, text := range farFromFormula(r) {
		t.Error(text)
	}
}

func TestWaitsFarFromTheFormulaAreFound(t *testing.T) {
	r := madeUpRun()
	if far := farFromFormula(r); far != nil {
		t.Error(far)
	}
	r.Parts["pauses"].Facts[oneNode.part+syncedWriteFact] = []float64{1}
	for _, turn := range r.figures().results(distantZones.part, threePlain, distantZones.load) {
		turn.Delivery.P50 += 10_000
	}
	if far := farFromFormula(r); len(far) != 2 {
		t.Errorf("of a wait that is too long and one that is too short, it finds %q", far)
	}
}

func TestOnlyADifferenceInNearlyEveryRoundCounts(t *testing.T) {
	r := madeUpRun()
	turns := r.figures().results("delivery", nats, deliveryLoad)
	for _, turn := range turns[1:] {
		turn.Latency.P50 *= 0.9
	}
	checkText(t, pageOf(t, r), true,
		"Each system gets 500 messages a second, in 5 turns of 5 s:", "in at least 5 rounds of 5.",
		"| Ayder | 1.2 (1.0–1.4) | 3.6 (3.0–4.2) | 0.60 (0.50–0.70) | 1.8 (1.5–2.1) | 30 | 30 |",
		"| Ayder with housekeeping | 1.7 (", "| Redis | 2.4↑ (", "| 0.60 (0.45–0.63) |",
		"- On one node, waits are shorter with the floor (every p50 and p99) and",
		"Slow requests of Ayder: disk 7.")
	turns[0].Latency.P50 *= 0.9
	checkText(t, pageOf(t, r), true,
		"| 0.54↓ (0.45–0.63) |", "- On one node, waits are shorter with NATS (producer p50), the floor")
}

func TestPageWarnsOfDoubtfulDeliveries(t *testing.T) {
	r := madeUpRun()
	warnings := []string{
		"In 1 of its turns, Kafka's JVM", "Ayder's compaction **found no work**", "**not kept** by NATS",
		"2 % of the time: NATS 1 of 5.", "**no figures** for Redis", "| NATS | 500, **not kept** |",
	}
	checkText(t, pageOf(t, r), false, warnings...)
	facts := r.Parts["pauses"].Facts
	checkText(t, deliveryTables(r.figures())[0].zonesHeadline(), false, coldJVM)
	facts["zones compiler percent"] = []float64{1, 20, 1}
	checkText(t, deliveryTables(r.figures())[0].zonesHeadline(), true, coldJVM)
	delete(facts, "delivery scans")
	for _, turn := range r.figures().results("delivery", nats, deliveryLoad) {
		turn.RequestsPerS /= 2
	}
	for _, turn := range r.figures().results(busierZones.part, natsR3, busierZones.load) {
		turn.RequestsPerS /= 2
	}
	r.figures().results("delivery", nats, deliveryLoad)[0].StolenPercent = 7
	p := r.Parts["delivery"]
	p.Runs = slices.DeleteFunc(p.Runs, func(s sample) bool { return s.Server == redis })
	r.Parts["delivery"] = p
	checkText(t, pageOf(t, r), true, warnings...)
}
