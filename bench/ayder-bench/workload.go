package main

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"
	"strings"
)

// newHTTPDialect prepares a workload: a list of preformatted requests that take turns, over partitions or over the
// pages of a topic. What a good answer must contain is decided here too, since it depends on what was asked.
func newHTTPDialect(c *config) (*httpDialect, error) {
	d := &httpDialect{messages: 1, sticky: c.spread == "connections", random: c.keys > 0}
	switch c.workload {
	case "produce":
		d.requests, d.expect = produceRequests(c, "produce", c.message()), []byte(`"synced":true`)
		d.idempotent = c.idempotent
	case "ndjson":
		d.messages = c.lines
		d.requests, d.expect = produceRequests(c, "produce-ndjson", c.ndjson()), []byte(`"synced":true`)
	case "consume":
		d.messages = c.limit
		d.requests, d.expect = consumeRequests(c), fmt.Appendf(nil, `"count":%d,`, c.limit)
	case "atomic":
		d.requests, d.expect = atomicRequests(c), []byte(`"durable":true`)
	case "health":
		d.requests, d.expect = [][]byte{newRequest(c, "GET", "/health", nil)}, []byte(`"ok":true`)
	case "floor":
		d.requests, d.expect = [][]byte{newRequest(c, "POST", "/", payload(c.size))}, []byte(`"durable":true`)
	default:
		return nil, fmt.Errorf("unknown workload %q: produce, ndjson, consume, atomic or health", c.workload)
	}
	if c.expect != "" {
		d.expect = []byte(strings.TrimPrefix(c.expect, "none"))
	}
	return d, nil
}

// produceRequests has one request per partition, or per key.
func produceRequests(c *config, call string, body []byte) [][]byte {
	var list [][]byte
	count := max(c.partitions, 1)
	if c.spread == "keys" {
		count = cmp.Or(c.keys, keysCount)
	}
	for i := range count {
		query := url.Values{}
		if c.spread == "keys" {
			query.Set("key", "user-"+strconv.Itoa(i))
		} else if c.partitions > 0 {
			query.Set("partition", strconv.Itoa(i))
		}
		if c.idempotent && call == "produce" {
			query.Set(keyParameter, strings.Repeat("0", keyDigits))
		}
		list = append(list, newRequest(c, "POST", c.topicPath()+"/"+call+join(query, c.query), body))
	}
	return list
}

// atomicRequests each have messages for two neighbouring partitions, and a key in one of as many namespaces.
func atomicRequests(c *config) (list [][]byte) {
	n := max(c.partitions, 1)
	for i := range keysCount {
		body := fmt.Appendf(nil, `{"ops":[{"produce":{"topic":%[1]q,"partition":%[3]d,"value":%[2]q}},`+
			`{"produce":{"topic":%[1]q,"partition":%[4]d,"value":%[2]q}},`+
			`{"put":{"namespace":"state-%[3]d","key":"user-%[5]d","value":%[2]q}}]}`,
			c.topic, payload(c.size), i%n, (i+1)%n, i)
		list = append(list, newRequest(c, "POST", "/broker/atomic"+join(nil, c.query), body))
	}
	return list
}

// consumeRequests reads pages spread evenly over what the topic holds, so that
// not one page is served again and again from a cache.
func consumeRequests(c *config) [][]byte {
	pages := max(min(c.prefill/int64(c.limit), pagesMax), 1)
	step := max(c.prefill-int64(c.limit), 0) / pages
	var list [][]byte
	for page := range pages {
		for partition := range max(c.partitions, 1) {
			query := url.Values{"limit": {strconv.Itoa(c.limit)}, "offset": {strconv.FormatInt(page*step, 10)}}
			if !c.objects {
				query.Set("encoding", "b64")
			}
			path := fmt.Sprintf("/broker/consume/%s/bench/%d", url.PathEscape(c.topic), partition)
			list = append(list, newRequest(c, "GET", path+join(query, c.query), nil))
		}
	}
	return list
}

// keysCount is a prime, so that no number of connections falls in step with the keys.
const keysCount = 251

// pagesMax is how many different pages of a partition are read.
const pagesMax = 64

// topicPath is the topic's own URL path.
func (c *config) topicPath() string { return "/broker/topics/" + url.PathEscape(c.topic) }

// join puts a query together; extra is text as the user typed it.
func join(query url.Values, extra string) string {
	text := strings.Trim(query.Encode()+"&"+extra, "&")
	if text == "" {
		return ""
	}
	return "?" + text
}
