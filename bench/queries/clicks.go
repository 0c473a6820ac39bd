package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"
)

const (
	clickCount   = 600_000 // about one in a second, so a week
	fewCount     = 5_000   // of the small topic
	userCount    = 200_000 // of which 190,000 click
	productCount = 20_000
	payEvery     = 12 // clicks
)

// click is an event of a web shop.
type click struct {
	id                   int
	at                   time.Time
	kind, session        string
	user, country, city  string
	premium              bool
	url, title, referrer string // the last may be empty, which is null
	agent                string
	product              int
	tags                 []string
	price, score         float64
	quantity, ms         int
	props                string // JSON in text
}

// place is where users live.
type place struct{ country, city string }

var (
	places = []place{
		{"US", "New York"},
		{"US", "San José"},
		{"US", "Chicago"},
		{"US", "Austin"},
		{"DE", "München"},
		{"DE", "Köln"},
		{"DE", "Berlin"},
		{"FR", "Orléans"},
		{"FR", "Paris"},
		{"GB", "London"},
		{"IN", "Pune"},
		{"BR", "São Paulo"},
		{"JP", "東京"},
		{"PL", "Łódź"},
		{"ES", "Málaga"},
		{"SE", "Malmö"},
	}
	categories = strings.Fields("shoes books garden toys kitchen audio sports beauty office pets")
	adjectives = strings.Fields("Red Light Große Classic Café Wireless Organic Small Crème Vintage Smart")
	nouns      = strings.Fields("Lamp Runner Mug Speaker Chair Brush Bag Novel Bowl Racket Jacket Kettle Desk")
	tagNames   = strings.Fields("new sale gift eco promo mobile email ads b2b vip")
)

func clickTime(i int, r *rand.Rand) time.Time {
	return time.UnixMilli(firstMs + 1000*int64(i) + r.Int64N(1000)).UTC()
}

func productTitle(n int) string {
	return fmt.Sprint(adjectives[n%len(adjectives)], " ", nouns[n%len(nouns)], " ", n%97)
}

func newClick(i int, r *rand.Rand) *click {
	user, product := r.IntN(userCount), int(productCount*r.Float64()*r.Float64())
	c := &click{
		id: i, at: clickTime(i, r), session: fmt.Sprintf("%08x", uint32(user*31+i/50_000)*2654435761),
		kind: oneOf(r, "view", "view", "view", "view", "click", "click", "search", "cart", "buy"),
		user: fmt.Sprint("u-", user), country: places[user%len(places)].country, city: places[user%len(places)].city,
		premium: user%7 == 0, title: productTitle(product), product: product,
		url: fmt.Sprintf("https://shop.example/%s/%d%s", categories[product%len(categories)], product,
			oneOf(r, "", "", "?utm_source=mail", "?utm_source=ads&page=2", "?page=3")),
		referrer: oneOf(r, "", "", "https://search.example/", "https://news.example/a"),
		agent: fmt.Sprintf("%s/%d.0 (%s)", oneOf(r, "Chrome", "Chrome", "Safari", "Firefox"), 110+r.IntN(20),
			oneOf(r, "Windows", "Android", "iPhone", "Linux")),
		price: float64(99+product*7919%30_000) / 100, score: r.Float64(),
		quantity: 1 + r.IntN(4), ms: int(120 * r.ExpFloat64()),
		props: fmt.Sprintf(`{"ab":%q,"pos":%d}`, oneOf(r, "a", "b", "c"), r.IntN(30)),
	}
	for range r.IntN(4) {
		c.tags = append(c.tags, oneOf(r, tagNames...))
	}
	return c
}

func textOf(t time.Time) string { return t.Format("2006-01-02T15:04:05.000Z") }

// quoted escapes what is not ASCII, as Python's json.dumps does.
func quoted(s string) string {
	b := []byte{'"'}
	for _, unit := range utf16.Encode([]rune(s)) {
		switch {
		case unit >= 0x80:
			b = fmt.Appendf(b, `\u%04x`, unit)
		case unit == '"':
			b = append(b, `\"`...)
		default:
			b = append(b, byte(unit))
		}
	}
	return string(append(b, '"'))
}

func (c *click) asJSON() []byte {
	referrer, tags := "null", make([]string, len(c.tags))
	if c.referrer != "" {
		referrer = quoted(c.referrer)
	}
	for i, tag := range c.tags {
		tags[i] = quoted(tag)
	}
	return fmt.Appendf(nil, `{"id":%d,"ts":"%s","kind":"%s","session":"%s",`+
		`"visitor":{"uid":"%s","country":"%s","city":%s,"premium":%t},"page":{"url":"%s","title":%s,"referrer":%s},`+
		`"agent":"%s","product":%d,"tags":[%s],"price":%.2f,"quantity":%d,"score":%s,"ms":%d,"props":%s}`,
		c.id, textOf(c.at), c.kind, c.session, c.user, c.country, quoted(c.city), c.premium, c.url, quoted(c.title),
		referrer, c.agent, c.product, strings.Join(tags, ","), c.price, c.quantity,
		strconv.FormatFloat(c.score, 'g', -1, 64), c.ms, quoted(c.props))
}

// payment follows a click within ten minutes.
func (c *click) payment(r *rand.Rand) []byte {
	return fmt.Appendf(nil, `{"click":%d,"paid":"%s","method":%q,"amount":%.2f}`, c.id,
		textOf(c.at.Add(time.Duration(r.IntN(600))*time.Second)), oneOf(r, "card", "card", "wallet", "invoice"),
		c.price*float64(c.quantity))
}

func productJSON(n int) []byte {
	return fmt.Appendf(nil, `{"sku":%d,"name":%s,"category":%q,"brand":"brand-%d","cost":%.2f}`,
		n, quoted(productTitle(n)), categories[n%len(categories)], n%211, float64(50+n*7919%30_000)/200)
}
