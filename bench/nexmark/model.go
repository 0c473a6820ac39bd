package main

import (
	"iter"
	"strings"
	"time"
)

// This file says in plain Go what rows each query has. It shares nothing with the server.

const (
	windowMs   = 10_000
	slideMs    = 2_000
	gapMs      = 10_000
	latenessMs = 4_000
)

// row has values of the types int64, string, moment and thousandths.
type row map[string]any

// thousandths is a decimal number.
type thousandths int64

// model emits the rows of a query, each with the end of its window, or with 0 if it has none.
type model func(events []event, emit func(end moment, r row))

type query struct {
	name, title string
	model       model
}

var queries = []query{
	{"q0", "pass through", passThrough},
	{"q1", "currency conversion", conversion},
	{"q2", "selection", selection},
	{"q5", "hot items", hotItems},
	{"q7", "highest bid", highestBid},
	{"q8", "new sellers", newSellers},
	{"q11", "user sessions", sessions},
	{"q12", "windows by arrival", byArrival},
	{"q13", "lookup", lookup},
	{"q14", "calculation", calculation},
}

func bids(events []event) iter.Seq[*bid] {
	return func(yield func(*bid) bool) {
		for _, e := range events {
			if e.Bid != nil && !yield(e.Bid) {
				return
			}
		}
	}
}

func (b *bid) row() row {
	return row{"auction": b.Auction, "bidder": b.Bidder, "price": b.Price, "dateTime": b.At, "extra": b.Extra}
}

func (b *bid) euros() thousandths { return thousandths(908 * b.Price) }

func (m moment) floor(stepMs moment) moment { return m - m%stepMs }

// cell is a person or an auction in the window that begins at start.
type cell struct {
	start moment
	id    int64
}

func passThrough(events []event, emit func(moment, row)) {
	for b := range bids(events) {
		emit(0, b.row())
	}
}

func conversion(events []event, emit func(moment, row)) {
	for b := range bids(events) {
		r := b.row()
		r["price"] = b.euros()
		emit(0, r)
	}
}

func selection(events []event, emit func(moment, row)) {
	for b := range bids(events) {
		if b.Auction%123 == 0 {
			emit(0, row{"auction": b.Auction, "price": b.Price})
		}
	}
}

func hotItems(events []event, emit func(moment, row)) {
	counts, most := map[cell]int64{}, map[moment]int64{}
	for b := range bids(events) {
		for start := b.At.floor(slideMs); start+windowMs > b.At; start -= slideMs {
			c := cell{start, b.Auction}
			counts[c]++
			most[start] = max(most[start], counts[c])
		}
	}
	for c, n := range counts {
		if n == most[c.start] {
			emit(c.start+windowMs, row{"auction": c.id, "num": n, "starttime": c.start})
		}
	}
}

func highestBid(events []event, emit func(moment, row)) {
	highest := map[moment]int64{}
	for b := range bids(events) {
		start := b.At.floor(windowMs)
		highest[start] = max(highest[start], b.Price)
	}
	for b := range bids(events) {
		if start := b.At.floor(windowMs); b.Price == highest[start] {
			emit(start+windowMs, b.row())
		}
	}
}

func newSellers(events []event, emit func(moment, row)) {
	sells := map[cell]bool{}
	for _, e := range events {
		if a := e.Auction; a != nil {
			sells[cell{a.At.floor(windowMs), a.Seller}] = true
		}
	}
	for _, e := range events {
		if p, start := e.Person, e.at.floor(windowMs); p != nil && sells[cell{start, p.ID}] {
			emit(start+windowMs, row{"id": p.ID, "name": p.Name, "starttime": start})
		}
	}
}

func sessions(events []event, emit func(moment, row)) {
	times := map[int64][]moment{}
	for b := range bids(events) {
		times[b.Bidder] = append(times[b.Bidder], b.At)
	}
	for bidder, t := range times {
		first := 0
		for i := range t {
			if end := t[i] + gapMs; i == len(t)-1 || t[i+1] >= end {
				count := int64(i + 1 - first)
				emit(end, row{"bidder": bidder, "bid_count": count, "starttime": t[first], "endtime": end})
				first = i + 1
			}
		}
	}
}

func byArrival(events []event, emit func(moment, row)) {
	counts := map[cell]int64{}
	for b := range bids(events) {
		counts[cell{(b.At + arrivalDelayMs).floor(windowMs), b.Bidder}]++
	}
	for c, n := range counts {
		end := c.start + windowMs
		emit(end, row{"bidder": c.id, "bid_count": n, "starttime": c.start, "endtime": end})
	}
}

func lookup(events []event, emit func(moment, row)) {
	for b := range bids(events) {
		r := b.row()
		delete(r, "extra")
		r["label"] = label(b.Auction % labelCount)
		emit(0, r)
	}
}

func calculation(events []event, emit func(moment, row)) {
	for b := range bids(events) {
		if b.euros() <= 1_000_000_000 || b.euros() >= 50_000_000_000 {
			continue
		}
		r := b.row()
		r["price"], r["c_counts"] = b.euros(), int64(strings.Count(b.Extra, "c"))
		switch hour := time.UnixMilli(int64(b.At)).UTC().Hour(); {
		case hour >= 8 && hour <= 18:
			r["bidTimeType"] = "dayTime"
		case hour <= 6 || hour >= 20:
			r["bidTimeType"] = "nightTime"
		default:
			r["bidTimeType"] = "otherTime"
		}
		emit(0, r)
	}
}
