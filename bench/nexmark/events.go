package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"time"
)

// The kinds of events, as event_type has them.
const (
	personEvent = iota
	auctionEvent
	bidEvent
)

// NEXMark's proportions, as Flink's generator has them by default.
const (
	cycle            = 50 // events: a person, then the auctions, then bids
	auctionsPerCycle = 3
	firstID          = 1000
	activePeople     = 1000 // the newest, who bid and sell
	openAuctions     = 100
	idLead           = 10  // an event may name a person or an auction that is yet to come
	hotEvery         = 100 // of so many people or auctions, one is hot until the next one is
	personBytes      = 200 // the average size of the values, which "extra" fills up
	auctionBytes     = 500
	bidBytes         = 100
	labelCount       = 10_000 // rows of the table of q13
)

// arrivalDelayMs is how much later than its event a message is stamped, so that q12 can be told from event time.
const arrivalDelayMs = 250

// firstMs is shortly before q14's daytime begins.
var firstMs = time.Date(2026, time.January, 5, 7, 59, 40, 0, time.UTC).UnixMilli()

var (
	states      = []string{"AZ", "CA", "ID", "OR", "WA", "WY"}
	hotChannels = []string{"Apple", "Google", "Facebook", "Baidu"} // in the order of their ids in q21
)

// moment is Unix milliseconds, and is written as Flink's JSON has a timestamp.
type moment int64

func (m moment) MarshalText() ([]byte, error) {
	return time.UnixMilli(int64(m)).UTC().AppendFormat(nil, "2006-01-02 15:04:05.000"), nil
}

// event has the one member that its type names.
type event struct {
	Type    int      `json:"event_type"`
	Person  *person  `json:"person"`
	Auction *auction `json:"auction"`
	Bid     *bid     `json:"bid"`

	at moment
}

type person struct {
	ID         int64  `json:"id"`
	Name       string `json:"name"`
	Email      string `json:"emailAddress"`
	CreditCard string `json:"creditCard"`
	City       string `json:"city"`
	State      string `json:"state"`
	At         moment `json:"dateTime"`
	Extra      string `json:"extra"`
}

type auction struct {
	ID          int64  `json:"id"`
	Item        string `json:"itemName"`
	Description string `json:"description"`
	InitialBid  int64  `json:"initialBid"`
	Reserve     int64  `json:"reserve"`
	At          moment `json:"dateTime"`
	Expires     moment `json:"expires"`
	Seller      int64  `json:"seller"`
	Category    int64  `json:"category"`
	Extra       string `json:"extra"`
}

type bid struct {
	Auction int64  `json:"auction"`
	Bidder  int64  `json:"bidder"`
	Price   int64  `json:"price"`
	Channel string `json:"channel"`
	URL     string `json:"url"`
	At      moment `json:"dateTime"`
	Extra   string `json:"extra"`
}

// label is the value that the table of q13 has for a key.
func label(key int64) string { return "label-" + strconv.FormatInt(key, 10) }

type generator struct {
	*rand.Rand
	letters          string // from which texts are cut
	people, auctions int64  // so far
}

// generate returns events in the order of their times, perSecond of them in each second. The last three are a person,
// her auction and a bid for an old one, an hour later, so that every window of the others closes.
func generate(seed uint64, count, perSecond int) []event {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	letters := make([]byte, 1<<20)
	for i := range letters {
		letters[i] = 'a' + byte(g.IntN(26))
	}
	g.letters = string(letters)
	events := make([]event, 0, count)
	at := moment(firstMs)
	for i := range count - 3 {
		at = moment(firstMs + int64(i)*1000/int64(perSecond))
		switch place := i % cycle; {
		case place == 0:
			events = append(events, g.person(at))
		case place <= auctionsPerCycle:
			events = append(events, g.auction(at))
		default:
			events = append(events, g.bid(at))
		}
	}
	at += moment(time.Hour.Milliseconds())
	p, a := g.person(at), g.auction(at)
	b := g.bid(at)
	a.Auction.Seller, b.Bid.Auction = p.Person.ID, firstID
	return append(events, p, a, b)
}

func (g *generator) person(at moment) event {
	p := &person{
		ID:         firstID + g.people,
		Name:       g.text(3, 7) + " " + g.text(4, 8),
		Email:      g.text(3, 7) + "@" + g.text(3, 5) + ".example",
		CreditCard: fmt.Sprintf("%04d %04d %04d %04d", g.IntN(1e4), g.IntN(1e4), g.IntN(1e4), g.IntN(1e4)),
		City:       g.text(4, 12),
		State:      states[g.IntN(len(states))],
		At:         at,
	}
	p.Extra = g.filler(personBytes - 8 - len(p.Name+p.Email+p.CreditCard+p.City+p.State))
	g.people++
	return event{Type: personEvent, Person: p, at: at}
}

func (g *generator) auction(at moment) event {
	a := &auction{
		ID:          firstID + g.auctions,
		Item:        g.text(3, 20),
		Description: g.text(3, 100),
		InitialBid:  g.price(),
		At:          at,
		Expires:     at + 1 + moment(g.IntN(1000)),
		Seller:      g.choose(g.people, activePeople, 0.75, 0),
		Category:    10 + g.Int64N(5),
	}
	a.Reserve = a.InitialBid + g.price()
	a.Extra = g.filler(auctionBytes - 6*8 - len(a.Item+a.Description))
	g.auctions++
	return event{Type: auctionEvent, Auction: a, at: at}
}

func (g *generator) bid(at moment) event {
	b := &bid{
		Auction: g.choose(g.auctions, openAuctions, 0.5, 0),
		Bidder:  g.choose(g.people, activePeople, 0.75, 1),
		Price:   g.price(),
		Channel: hotChannels[g.IntN(len(hotChannels))],
		URL:     "https://auction.example/" + g.folder() + g.folder() + g.folder() + "item.htm?query=1",
		At:      at,
		Extra:   g.filler(bidBytes - 4*8),
	}
	if g.IntN(2) == 0 {
		id := g.IntN(10_000)
		b.Channel = "channel-" + strconv.Itoa(id)
		if id%10 != 0 {
			b.URL += "&channel_id=" + strconv.Itoa(id)
		}
	}
	return event{Type: bidEvent, Bid: b, at: at}
}

// choose returns the id of the hot one of count people or auctions, or else of any recent one.
func (g *generator) choose(count, recent int64, hotShare float64, hotPlace int64) int64 {
	if g.Float64() < hotShare {
		return firstID + max(count-1, 0)/hotEvery*hotEvery + hotPlace
	}
	oldest := max(count-recent, 0)
	return firstID + oldest + g.Int64N(count-oldest+idLead)
}

// price is in cents, from a dollar to a million, and each order of magnitude is as likely.
func (g *generator) price() int64 { return int64(100 * math.Pow(10, 6*g.Float64())) }

func (g *generator) text(shortest, longest int) string {
	from := g.IntN(len(g.letters) - longest)
	return g.letters[from : from+shortest+g.IntN(longest-shortest+1)]
}

func (g *generator) folder() string { return g.text(3, 5) + "/" }

func (g *generator) filler(average int) string { return g.text(average*4/5, average*6/5) }
