package main

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strconv"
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

// model emits the rows of a query, each with the end of its window, or with 0 if it has none. Of rows that are updated,
// it emits the last.
type model func(events []event, emit func(end moment, r row))

type query struct {
	name, title string
	model       model
	key         string // the columns by which later rows replace earlier ones, with commas; empty: none does
}

var queries = []query{
	{"q0", "pass through", passThrough, ""},
	{"q1", "currency conversion", conversion, ""},
	{"q2", "selection", selection, ""},
	{"q3", "local items", localItems, ""},
	{"q4", "price by category", priceByCategory, "category"},
	{"q5", "hot items", hotItems, ""},
	{"q6", "price by seller", priceBySeller, "seller"},
	{"q7", "highest bid", highestBid, ""},
	{"q8", "new sellers", newSellers, ""},
	{"q9", "winning bids", winningBids, "id"},
	{"q10", "log by minute", logByMinute, ""},
	{"q11", "user sessions", sessions, ""},
	{"q12", "windows by arrival", byArrival, ""},
	{"q13", "lookup", lookup, ""},
	{"q14", "calculation", calculation, ""},
	{"q15", "daily statistics", dailyStatistics, "day"},
	{"q16", "channel statistics", channelStatistics, "channel,day"},
	{"q17", "auction statistics", auctionStatistics, "auction,day"},
	{"q18", "last bid", lastBid, "bidder,auction"},
	{"q19", "top ten bids", topTen, "auction,rank_number"},
	{"q20", "bids with auctions", bidsWithAuctions, ""},
	{"q21", "channel id", channelID, ""},
	{"q22", "URL folders", folders, ""},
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

func (b *bid) wholeRow() row {
	r := b.row()
	r["channel"], r["url"] = b.Channel, b.URL
	return r
}

func (b *bid) euros() thousandths { return thousandths(908 * b.Price) }

func (m moment) floor(stepMs moment) moment { return m - m%stepMs }

func (m moment) format(layout string) string { return time.UnixMilli(int64(m)).UTC().Format(layout) }

const minuteLayout = "15:04"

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

func localItems(events []event, emit func(moment, row)) {
	people := map[int64]*person{}
	for _, e := range events {
		if p := e.Person; p != nil && slices.Contains([]string{"OR", "ID", "CA"}, p.State) {
			people[p.ID] = p
		}
	}
	for _, a := range auctionsByID(events) {
		if p := people[a.Seller]; p != nil && a.Category == 10 {
			emit(0, row{"name": p.Name, "city": p.City, "state": p.State, "id": a.ID})
		}
	}
}

func auctionsByID(events []event) map[int64]*auction {
	auctions := map[int64]*auction{}
	for _, e := range events {
		if a := e.Auction; a != nil {
			auctions[a.ID] = a
		}
	}
	return auctions
}

// winners has the first of the highest bids that each auction got while it was open.
func winners(events []event) map[*auction]*bid {
	auctions, best := auctionsByID(events), map[*auction]*bid{}
	for b := range bids(events) {
		a := auctions[b.Auction]
		if a != nil && b.At >= a.At && b.At <= a.Expires && (best[a] == nil || b.Price > best[a].Price) {
			best[a] = b
		}
	}
	return best
}

func totalPrice(all []*bid) (sum int64) {
	for _, b := range all {
		sum += b.Price
	}
	return sum
}

// averagePrice is rounded down, as Flink's average of integers is.
func averagePrice(all []*bid) int64 { return totalPrice(all) / int64(len(all)) }

func priceByCategory(events []event, emit func(moment, row)) {
	won := map[int64][]*bid{}
	for a, b := range winners(events) {
		won[a.Category] = append(won[a.Category], b)
	}
	for category, all := range won {
		emit(0, row{"category": category, "avg_price": averagePrice(all)})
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

func priceBySeller(events []event, emit func(moment, row)) {
	best, lastTen := winners(events), map[int64][]*bid{}
	latestFirst := func(a, b *auction) int { return cmp.Or(cmp.Compare(b.Expires, a.Expires), cmp.Compare(b.ID, a.ID)) }
	for _, a := range slices.SortedFunc(maps.Keys(best), latestFirst) {
		if len(lastTen[a.Seller]) < 10 {
			lastTen[a.Seller] = append(lastTen[a.Seller], best[a])
		}
	}
	for seller, all := range lastTen {
		emit(0, row{"seller": seller, "avg_price": averagePrice(all)})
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

func (a *auction) rowWith(b *bid) row {
	return row{
		"itemName": a.Item, "description": a.Description, "initialBid": a.InitialBid, "reserve": a.Reserve,
		"dateTime": a.At, "expires": a.Expires, "seller": a.Seller, "category": a.Category, "extra": a.Extra,
		"auction": b.Auction, "bidder": b.Bidder, "price": b.Price, "bid_dateTime": b.At, "bid_extra": b.Extra,
	}
}

func winningBids(events []event, emit func(moment, row)) {
	for a, b := range winners(events) {
		r := a.rowWith(b)
		r["id"] = a.ID
		emit(0, r)
	}
}

func logByMinute(events []event, emit func(moment, row)) {
	for b := range bids(events) {
		r := b.row()
		r["dt"], r["hm"] = b.day(), b.At.format(minuteLayout)
		emit(0, r)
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

// groupBids keeps the order of each group's bids, which is that of their times.
func groupBids[K comparable](events []event, key func(*bid) K) map[K][]*bid {
	groups := map[K][]*bid{}
	for b := range bids(events) {
		k := key(b)
		groups[k] = append(groups[k], b)
	}
	return groups
}

func (b *bid) day() string { return b.At.format(time.DateOnly) }

// byPrice has all bids, and those in each of three ranges, under the prefixes of their columns.
func byPrice(all []*bid) map[string][]*bid {
	ranks := map[string][]*bid{"total": all, "rank1": nil, "rank2": nil, "rank3": nil}
	for _, b := range all {
		rank := "rank3"
		if b.Price < 10_000 {
			rank = "rank1"
		} else if b.Price < 1_000_000 {
			rank = "rank2"
		}
		ranks[rank] = append(ranks[rank], b)
	}
	return ranks
}

// statistics is for the bids of one day.
func statistics(all []*bid) row {
	r := row{"day": all[0].day()}
	for rank, some := range byPrice(all) {
		bidders, auctions := map[int64]bool{}, map[int64]bool{}
		for _, b := range some {
			bidders[b.Bidder], auctions[b.Auction] = true, true
		}
		r[rank+"_bids"] = int64(len(some))
		r[rank+"_bidders"], r[rank+"_auctions"] = int64(len(bidders)), int64(len(auctions))
	}
	return r
}

func dailyStatistics(events []event, emit func(moment, row)) {
	for _, all := range groupBids(events, (*bid).day) {
		emit(0, statistics(all))
	}
}

func channelStatistics(events []event, emit func(moment, row)) {
	for _, all := range groupBids(events, func(b *bid) [2]string { return [2]string{b.Channel, b.day()} }) {
		r, last := statistics(all), all[len(all)-1]
		r["channel"], r["minute"] = last.Channel, last.At.format(minuteLayout)
		emit(0, r)
	}
}

func comparePrices(a, b *bid) int { return cmp.Compare(a.Price, b.Price) }

func auctionStatistics(events []event, emit func(moment, row)) {
	for _, all := range groupBids(events, func(b *bid) [2]any { return [2]any{b.Auction, b.day()} }) {
		r := row{
			"auction": all[0].Auction, "day": all[0].day(),
			"avg_price": averagePrice(all), "sum_price": totalPrice(all),
			"min_price": slices.MinFunc(all, comparePrices).Price,
			"max_price": slices.MaxFunc(all, comparePrices).Price,
		}
		for rank, some := range byPrice(all) {
			r[rank+"_bids"] = int64(len(some))
		}
		emit(0, r)
	}
}

func lastBid(events []event, emit func(moment, row)) {
	for _, all := range groupBids(events, func(b *bid) [2]int64 { return [2]int64{b.Bidder, b.Auction} }) {
		emit(0, all[len(all)-1].wholeRow())
	}
}

func topTen(events []event, emit func(moment, row)) {
	for _, all := range groupBids(events, func(b *bid) int64 { return b.Auction }) {
		slices.SortStableFunc(all, func(a, b *bid) int { return comparePrices(b, a) })
		for i, b := range all[:min(len(all), 10)] {
			r := b.wholeRow()
			r["rank_number"] = int64(i + 1)
			emit(0, r)
		}
	}
}

func bidsWithAuctions(events []event, emit func(moment, row)) {
	auctions := auctionsByID(events)
	for b := range bids(events) {
		if a := auctions[b.Auction]; a != nil && a.Category == 10 {
			r := a.rowWith(b)
			r["channel"], r["url"] = b.Channel, b.URL
			emit(0, r)
		}
	}
}

func (b *bid) rowWithChannel() row {
	return row{"auction": b.Auction, "bidder": b.Bidder, "price": b.Price, "channel": b.Channel}
}

func channelID(events []event, emit func(moment, row)) {
	for b := range bids(events) {
		r := b.rowWithChannel()
		if i := slices.Index(hotChannels, b.Channel); i >= 0 {
			r["channel_id"] = strconv.Itoa(i)
		} else if _, id, found := strings.Cut(b.URL, "&channel_id="); found {
			r["channel_id"] = id
		} else {
			continue
		}
		emit(0, r)
	}
}

func folders(events []event, emit func(moment, row)) {
	for b := range bids(events) {
		r, parts := b.rowWithChannel(), strings.Split(b.URL, "/")
		for i, column := range []string{"dir1", "dir2", "dir3"} {
			r[column] = parts[3+i]
		}
		emit(0, r)
	}
}
