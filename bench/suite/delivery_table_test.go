package main

import (
	"slices"
	"testing"
	"time"

	"ayder/bench/result"
)

// madeUpTurn has consumers wait so many ms, a fiftieth of them three times as long, and producers half as long.
func madeUpTurn(ms float64) *result.Result {
	wait := time.Duration(ms * float64(time.Millisecond))
	waits := append(slices.Repeat([]time.Duration{wait}, 2450), slices.Repeat([]time.Duration{3 * wait}, 50)...)
	delivery, _ := result.NewDelivery(waits)
	return &result.Result{
		RatePerS: 500, RequestsPerS: 500, Messages: 2500, Delivery: delivery, SendLag: &result.Percentiles{},
		Latency: result.Percentiles{P50: 500 * ms, P99: 1500 * ms},
	}
}

// addMadeUpDeliveries gives each server five turns, one with a stall.
func addMadeUpDeliveries(l *lab) {
	for _, d := range deliveries {
		scales := map[string]float64{
			d.ayder: 1, d.busyServer(l): 1.5, d.nats: 1, d.nats + unsynced: 1, d.redis: 2, kafka + d.suffix: 3,
			floor + d.suffix: 0.5,
		}
		delete(scales, "")
		for server, scale := range scales {
			for round, ms := range []float64{1.2, 10, 1, 0.4, 1.4} {
				l.addSample(d.part, cell{server: server, load: deliveryLoad}, round, madeUpTurn(scale*ms))
			}
		}
		l.addSample(d.part, cell{server: d.busyServer(l), load: deliveryLoad}, 5, madeUpTurn(1))
		l.facts.Add(d.causesFact(d.ayder, deliveryLoad)+"disk", 3, 4)
		for _, work := range []string{" task rewrite", " scans", " task compression", " task backup"} {
			l.fact(d.part+work, mib)
		}
	}
}

func TestOnlyADifferenceInNearlyEveryRoundCounts(t *testing.T) {
	r := madeUpRun()
	turns := r.figures().results("delivery", nats, deliveryLoad)
	for _, turn := range turns[1:] {
		turn.Latency.P50 *= 0.9
	}
	checkText(t, pageOf(t, r), true,
		"On one node, each gets 500 messages a second, in 5 turns of 5 s:",
		"| Ayder | 1.2 (1.0–1.4) | 3.6 (3.0–4.2) | 0.60 (0.50–0.70) | 1.8 (1.5–2.1) | 30 | 30 |",
		"| Ayder with housekeeping | 1.7 (", "| Redis | 2.4↑ (", "| 0.60 (0.45–0.63) |",
		"- On one node, waits are shorter with the floor (every p50 and p99).",
		"Slow requests of Ayder: disk 7.")
	turns[0].Latency.P50 *= 0.9
	checkText(t, pageOf(t, r), true,
		"| 0.54↓ (0.45–0.63) |", "- On one node, waits are shorter with NATS (producer p50) and the floor")
	checkText(t, string(deliveryChart(r.figures())), true, "three nodes, 500 a second", busyRow, "Redis",
		"unless called unsynced")
}

func TestPageWarnsOfDoubtfulDeliveries(t *testing.T) {
	r := madeUpRun()
	warnings := []string{
		"In 1 of its turns, Kafka's JVM", "Ayder's compaction **found no work**", "**not kept** by NATS",
		"2 % of the time: NATS 1 of 5.", "**no figures** for Redis",
	}
	checkText(t, pageOf(t, r), false, warnings...)
	facts := r.Parts["pauses"].Facts
	facts["delivery3 compiler percent"] = []float64{1, 20, 1}
	delete(facts, "delivery scans")
	for _, turn := range r.figures().results("delivery", nats, deliveryLoad) {
		turn.RequestsPerS /= 2
	}
	r.figures().results("delivery", nats, deliveryLoad)[0].StolenPercent = 7
	p := r.Parts["delivery"]
	p.Runs = slices.DeleteFunc(p.Runs, func(s sample) bool { return s.Server == redis })
	r.Parts["delivery"] = p
	checkText(t, pageOf(t, r), true, warnings...)
}
