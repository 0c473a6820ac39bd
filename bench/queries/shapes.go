package main

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// shape is a kind of message, and the name of its topic.
type shape struct {
	name       string
	appendLine func(b []byte, i int, r *rand.Rand) []byte
}

// question is one query in each of its forms.
type question struct {
	sql  string // with %s for the table
	json string // the members of the JSON form, but for the source
}

// What runs beside the producers.
var (
	orders          = shape{"nested", appendOrder}
	ordersByCountry = question{
		`SELECT customer.country, count(*) AS n, sum(amount) AS total FROM %s GROUP BY 1`,
		`"aggregate":{"group_by":["customer.country"],
		"measures":[{"op":"count","as":"n"},{"op":"sum","field":"amount","as":"total"}]}`,
	}
)

const firstMs = 1_780_000_000_000

// oneOf picks evenly. A choice that is listed twice is twice as likely.
func oneOf(r *rand.Rand, choices ...string) string { return choices[r.IntN(len(choices))] }

func timeText(i int) string {
	return textOf(time.UnixMilli(firstMs + 7*int64(i)).UTC())
}

// appendReading appends about 200 bytes without nesting. One message in ten has a further member.
func appendReading(b []byte, i int, r *rand.Rand) []byte {
	device := r.IntN(5000)
	b = fmt.Appendf(b, `{"id":%d,"device":"sensor-%d","site":"plant-%d","at":%q,"temp":%.2f,"humidity":%.1f,`,
		i, device, device%40, timeText(i), 40*r.Float64(), 100*r.Float64())
	if r.IntN(10) == 0 {
		b = fmt.Appendf(b, `"retries":%d,`, 1+r.IntN(5))
	}
	return fmt.Appendf(b, `"battery":%d,"rssi":%d,"status":%q,"firmware":"2.%d.%d","charging":%t}`,
		r.IntN(101), -30-r.IntN(90), oneOf(r, "ok", "ok", "ok", "ok", "ok", "degraded", "fault"), device%13, device%3,
		r.IntN(4) == 0)
}

// appendOrder appends about 200 bytes with an object, and an array of one to three objects.
func appendOrder(b []byte, i int, r *rand.Rand) []byte {
	b = fmt.Appendf(b, `{"id":%d,"ts":%d,"customer":{"id":"c-%d","country":%q,"vip":%t},"items":[`,
		i, firstMs+7*i, r.IntN(200_000), oneOf(r, "US", "US", "US", "DE", "DE", "FR", "GB", "IN", "BR", "JP", "PL"),
		r.IntN(8) == 0)
	for range 1 + r.IntN(3) {
		b = fmt.Appendf(b, `{"sku":"%c-%d","quantity":%d},`, 'A'+r.IntN(6), r.IntN(3000), 1+r.IntN(4))
	}
	return fmt.Appendf(b[:len(b)-1], `],"amount":%.2f,"status":%q,"coupon":%s}`, 500*r.Float64(),
		oneOf(r, "paid", "paid", "paid", "pending", "refunded"), oneOf(r, "null", "null", "null", `"SPRING10"`))
}
