package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
)

const (
	queryMessages = 100_000 // that each query looks at
	queryLines    = 5000    // of one NDJSON request
	queryClients  = 2       // so that one query is always waiting

	besideQueries = ", beside queries"
)

var query = fmt.Appendf(nil, `{"source":{"topic":"orders","partition":0,"offset":0,"limit":%d},
	"filter":[{"field":"amount","op":"gt","value":10}],
	"aggregate":{"group_by":["country"],"measures":[{"op":"count"},{"op":"sum","field":"amount","as":"total"}]}}`,
	queryMessages)

// queryCountries are the groups.
var queryCountries = [...]string{"DE", "FR", "IT", "PL"}

// fillOrders creates the topic that the queries read: one partition with messages of 200 bytes.
func fillOrders(addr string) error {
	c, err := testkit.Dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	err = c.CreateTopic("orders", 1)
	for i := 0; i < queryMessages && err == nil; {
		var body []byte
		for range queryLines {
			from := len(body)
			body = fmt.Appendf(body,
				`{"id":%d,"country":%q,"amount":%d,"ts":%d,"customer":{"name":"somebody","vip":%t},"note":"`,
				i, queryCountries[i%len(queryCountries)], i%1000, 1_700_000_000_000+i, i%7 == 0)
			body = append(body, strings.Repeat("x", max(0, 200-(len(body)-from)-len(`"}`)))...)
			body = append(body, '"', '}', '\n')
			i++
		}
		_, err = c.ProduceLines("orders", 0, body)
	}
	return err
}

// onceBesideQueries measures a cell while queries follow one another without a pause.
func (l *lab) onceBesideQueries(part, addr string, c cell, round int) error {
	c.load += besideQueries
	ctx, stop := context.WithCancel(l.ctx)
	var answered atomic.Int64
	errs := make([]error, queryClients)
	var clients sync.WaitGroup
	for i := range errs {
		clients.Go(func() { errs[i] = runQueries(ctx, addr, &answered) })
	}
	begin := time.Now()
	err := l.measureAndRecord(part, c, round)
	stop()
	clients.Wait()
	l.fact(part+" queries/s "+c.server+" "+c.load, float64(answered.Load())/time.Since(begin).Seconds())
	return errors.Join(append(errs, err)...)
}

func runQueries(ctx context.Context, addr string, answered *atomic.Int64) error {
	c, err := testkit.Dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	for ; ctx.Err() == nil; answered.Add(1) {
		r, err := c.Post("/broker/query", query)
		if err != nil {
			return err
		}
		if r.Status != http.StatusOK {
			return fmt.Errorf("query: %s", &r)
		}
	}
	return nil
}

// queriesPerS is how many queries were answered beside a load, "" if none were asked.
func (l *lab) queriesPerS(part, server, load string) string {
	rates := l.facts[part+" queries/s "+server+" "+load]
	if len(rates) == 0 {
		return ""
	}
	return fmt.Sprintf("%.1f", result.Median(rates))
}
