package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// shape is a kind of message, and the name of its topic.
type shape struct {
	name       string
	appendLine func(b []byte, i int, r *rand.Rand) []byte
	questions  []question
}

// question is one query in each of its forms.
type question struct {
	name    string
	sql     string // with %s for the table
	json    string // the members of the JSON form, but for the source
	columns string // that it reads, as DuckDB is told them
}

var shapes = []shape{
	{"flat", appendReading, []question{{
		"filter",
		`SELECT id, device, temp FROM %s WHERE temp > 39.8 AND status = 'fault'`,
		`"filter":[{"field":"temp","op":"gt","value":39.8},{"field":"status","op":"eq","value":"fault"}],
		"transform":{"left_fields":["id","device","temp"],"emit_rows":10000}`,
		`{id: 'BIGINT', device: 'VARCHAR', temp: 'DOUBLE', status: 'VARCHAR'}`,
	}, {
		"grouping",
		`SELECT site, count(*) AS n, avg(temp) AS mean, max(rssi) AS best FROM %s GROUP BY site`,
		`"aggregate":{"group_by":["site"],"measures":[{"op":"count","as":"n"},
		{"op":"avg","field":"temp","as":"mean"},{"op":"max","field":"rssi","as":"best"}]}`,
		`{site: 'VARCHAR', temp: 'DOUBLE', rssi: 'BIGINT'}`,
	}}},
	{"nested", appendOrder, []question{{
		"filter",
		`SELECT id, amount FROM %s WHERE amount > 495 AND customer.country = 'DE'`,
		`"filter":[{"field":"amount","op":"gt","value":495},{"field":"customer.country","op":"eq","value":"DE"}],
		"transform":{"left_fields":["id","amount"],"emit_rows":10000}`,
		`{id: 'BIGINT', amount: 'DOUBLE', customer: 'STRUCT(country VARCHAR)'}`,
	}, {
		"grouping",
		`SELECT customer.country, count(*) AS n, sum(amount) AS total FROM %s GROUP BY 1`,
		`"aggregate":{"group_by":["customer.country"],
		"measures":[{"op":"count","as":"n"},{"op":"sum","field":"amount","as":"total"}]}`,
		`{amount: 'DOUBLE', customer: 'STRUCT(country VARCHAR)'}`,
	}}},
	{"text", appendLogLine, []question{{
		"filter",
		`SELECT trace, ms FROM %s WHERE level = 'error' AND ms > 1900`,
		`"filter":[{"field":"level","op":"eq","value":"error"},{"field":"ms","op":"gt","value":1900}],
		"transform":{"left_fields":["trace","ms"],"emit_rows":10000}`,
		`{trace: 'VARCHAR', level: 'VARCHAR', ms: 'BIGINT'}`,
	}, {
		"grouping",
		`SELECT service, count(*) AS n, avg(ms) AS mean FROM %s GROUP BY service`,
		`"aggregate":{"group_by":["service"],
		"measures":[{"op":"count","as":"n"},{"op":"avg","field":"ms","as":"mean"}]}`,
		`{service: 'VARCHAR', ms: 'BIGINT'}`,
	}}},
}

const firstMs = 1_780_000_000_000

// oneOf picks evenly. A choice that is listed twice is twice as likely.
func oneOf(r *rand.Rand, choices ...string) string { return choices[r.IntN(len(choices))] }

func timeText(i int) string {
	return time.UnixMilli(firstMs + 7*int64(i)).UTC().Format("2006-01-02T15:04:05.000Z")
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

var (
	words = strings.Fields(`the a of to for in was not after while request response connection upstream cache user
		session token payment order retry timeout failed completed started received expired invalid database query
		transaction queue worker handler returned status bytes closed waiting lock région größe \"default\"`)
	agents = []string{
		"Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/%d.0 Safari/537.36",
		"Mozilla/5.0 (iPhone; CPU iPhone OS 17_%d like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) Mobile",
		"Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/%d.0",
	}
)

// appendLogLine appends about 1 KB, most of it in long strings, which have some escapes and are not all ASCII.
func appendLogLine(b []byte, i int, r *rand.Rand) []byte {
	b = fmt.Appendf(b, `{"time":%q,"level":%q,"service":"service-%d","trace":"%016x%016x","message":"`, timeText(i),
		oneOf(r, "info", "info", "info", "info", "debug", "debug", "warn", "error"), r.IntN(25), r.Uint64(), r.Uint64())
	for range 20 + r.IntN(40) {
		b = append(append(b, oneOf(r, words...)...), ' ')
	}
	b = fmt.Appendf(b, `","http":{"method":%q,"url":"https://example.com/v2/%s/%d?session=%x","status":%s,"agent":"`,
		oneOf(r, "GET", "GET", "POST"), oneOf(r, "orders", "users", "products"), r.IntN(1e6), r.Uint64(),
		oneOf(r, "200", "200", "200", "404", "503"))
	b = append(fmt.Appendf(b, oneOf(r, agents...), 100+r.IntN(30)), `"},"stack":"`...)
	for range 3 + r.IntN(6) {
		frame := r.IntN(200)
		b = fmt.Appendf(b, `\tat com.example.shop.%s.Handler%d.process(Handler%[2]d.java:%d)\n`,
			words[10+frame%20], frame, 20+frame*7%400)
	}
	return fmt.Appendf(b, `","ms":%d}`, r.IntN(2000))
}
