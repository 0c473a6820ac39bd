package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

const (
	followedBytes = 8_000_000 // the message that followers get, except of keys, whose values are shorter
	readBytes     = 1_000_000 // the message, value or append that readers get
	linesAtOnce   = 10_000
	asEvents      = "Accept: text/event-stream\r\n"
)

// loads returns those whose names contain some text.
func loads(text string) []load {
	const (
		stream, key = "/v1/stream/big", "/kv/big/k"
		toTopic     = "/broker/topics/big/produce"
		sides       = `"left":{"topic":"big"},"right":{"topic":"big"},"on":{"left_key":"id","right_key":"id"}`
	)
	all := []load{
		{"nobody", func(s *scene) error {
			return s.measure(func() error { time.Sleep(3 * s.slowFor); return nil })
		}},
		{"followers of a partition", follow("/broker/consume/big/g/0", toTopic, followedBytes)},
		{"followers of a stream", follow(stream+"?offset=-1&live=sse", stream, followedBytes)},
		{"followers of keys", follow("/kv/big?watch=1", key, readBytes)},
		{"reads of a partition", read(get("/broker/consume/big/g/0"))},
		{"reads of a topic", read(get("/broker/consume/big/g"))},
		{"reads by polls", read(get("/broker/groups/g/poll?member=m"))},
		{"reads by takes", read(takes)},
		{"reads of CloudEvents", read(get("/cloudevents/big?partition=0"))},
		{"reads of a feed", read(feedPage)},
		{"reads of a key", read(get(key))},
		{"reads of a stream", read(get(stream + "?offset=-1"))},
		{"reads that describe a stream", read(get("/broker/streams/big"))},
		{"reads by queries", read(post("/broker/query", `{"source":{"topic":"big"}}`))},
		{"reads by joins", read(post("/broker/join", `{`+sides+`,"window":{"size_ms":1000}}`))},
		{"reads by searches", read(post("/broker/search", `{"topic":"big"}`))},
		{"reads of a backup", read(backupPiece)},
		{"reads of the list of keys", read(list("/kv/many?limit=1000", longKey))},
		{"reads of the list of streams", read(list("/broker/streams?limit=1000", nil))},
		{"reads of the list of topics", read(list("/broker/topics", nil))},
		{"reads of the list of groups", read(list("/broker/groups", commit("")))},
		{"reads of the list of queues", read(list("/broker/queues?limit=1000", takeFrom))},
		{"reads of the metrics", read(list("/metrics", commit("")))},
		{"reads by Kafka's Fetch", read(overKafka(kafkaFetch()))},
		{"reads of Kafka's Metadata", read(overKafka(&kmsg.MetadataRequest{Version: 1}))},
		{"delayed jobs", delayJobs},
		{"purge of one key's jobs", purge("key=k")},
		{"purge of delayed jobs", purge("delay_ms=86400000")},
	}
	return slices.DeleteFunc(all, func(l load) bool { return !strings.Contains(l.name, text) })
}

func httpRequest(method, target, header, body string) []byte {
	return fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer dev\r\nConnection: close\r\n"+
		"%sContent-Length: %d\r\n\r\n%s", method, target, header, len(body), body)
}

func document(size int) string { return `{"id":1,"text":"` + strings.Repeat("x", size) + `"}` }

// createBig makes an empty topic and an empty stream.
func (s *scene) createBig() error {
	return cmp.Or(s.post("/broker/topics", `{"name":"big","partitions":1}`), s.do("PUT", "/v1/stream/big", ""))
}

// follow has slow clients follow a target as events, and then writes one large message.
func follow(target, write string, size int) func(*scene) error {
	return func(s *scene) error {
		if err := s.createBig(); err != nil {
			return err
		}
		message := document(size)
		return s.withCrowd(s.server.Addr, 2*sipBytes, func(c *crowd) error {
			err := c.send(func(int) []byte { return httpRequest("GET", target, asEvents, "") })
			c.readSlowly(s.slowFor / 2)
			return cmp.Or(err, s.measure(func() error {
				err := s.post(write, message)
				c.readSlowly(3 * s.slowFor)
				return err
			}))
		})
	}
}

// reading prepares what it needs besides the large values, and returns where to send which requests.
type reading func(*scene) (addr string, request func(i int) []byte, err error)

// read has all clients ask at once. They read slowly at first, and then at full speed.
func read(prepare reading) func(*scene) error {
	return func(s *scene) error {
		value := document(readBytes)
		err := cmp.Or(s.createBig(),
			s.post("/broker/topics/big/produce", value), s.post("/v1/stream/big", value), s.post("/kv/big/k", value),
			s.post("/broker/groups/g/join", `{"member":"m","topics":["big"],"session_ms":300000}`))
		if err != nil {
			return err
		}
		addr, request, err := prepare(s)
		if err != nil {
			return err
		}
		return s.withCrowd(addr, 1, func(c *crowd) error {
			return s.measure(func() error {
				err := c.send(request)
				c.readSlowly(s.slowFor)
				return cmp.Or(err, c.drain())
			})
		})
	}
}

func get(target string) reading        { return ask("GET", target, "") }
func post(target, body string) reading { return ask("POST", target, body) }

func ask(method, target, body string) reading {
	return func(s *scene) (string, func(int) []byte, error) {
		return s.server.Addr, func(int) []byte { return httpRequest(method, target, "", body) }, nil
	}
}

// takes spreads the clients over queue groups, so that a few jobs suffice for all.
func takes(s *scene) (_ string, _ func(int) []byte, err error) {
	const perGroup = 8
	for range perGroup - 1 {
		err = cmp.Or(err, s.post("/broker/topics/big/produce", document(readBytes)))
	}
	return s.server.Addr, func(i int) []byte {
		return httpRequest("POST", fmt.Sprint("/broker/queues/big/g", i/perGroup, "/take?limit=1"), "", "")
	}, err
}

func feedPage(s *scene) (string, func(int) []byte, error) {
	var feed struct{ Token string }
	if err := s.admin.Call("GET", "/feed/big", nil, &feed); err != nil {
		return "", nil, err
	}
	return get("/feed/big?partition=0&cursor=_first&token=" + feed.Token)(s)
}

func backupPiece(s *scene) (string, func(int) []byte, error) {
	type piece struct {
		Name, ID string
		Size     int
	}
	var list struct{ Pieces []piece }
	if err := s.admin.Call("GET", "/admin/backup", nil, &list); err != nil || len(list.Pieces) == 0 {
		return "", nil, cmp.Or(err, errors.New("the backup lists no file"))
	}
	largest := slices.MaxFunc(list.Pieces, func(a, b piece) int { return a.Size - b.Size })
	const query = "?offset=4096&max_bytes=" // a read of the header ends with it
	return get(fmt.Sprint("/admin/backup/", largest.Name, "@", largest.ID, query, readBytes))(s)
}

func longName(i int) string { return name(i) + strings.Repeat("x", 900) }

func longKey(i int) (target, body string) { return "/kv/many/" + longName(i), "x" }
func takeFrom(i int) (target, body string) {
	return "/broker/queues/" + name(1+i/2) + "/" + name(i) + "/take", ""
}

// list reads a list of many topics and streams, and of whatever more adds for each.
func list(target string, more request) reading {
	return func(s *scene) (string, func(int) []byte, error) {
		err := s.fill(s.topics, createTopic)
		for i := 0; i < s.clients && err == nil && strings.Contains(target, "streams"); i++ {
			err = s.do("PUT", "/v1/stream/"+longName(i), "")
		}
		if err == nil && more != nil {
			err = s.fill(s.topics, more)
		}
		if err != nil {
			return "", nil, err
		}
		return get(target)(s)
	}
}

func kafkaFetch() kmsg.Request {
	return &kmsg.FetchRequest{
		Version: 4, ReplicaID: -1, MaxWaitMillis: 30_000, MinBytes: 1, MaxBytes: 50 << 20,
		Topics: []kmsg.FetchRequestTopic{
			{Topic: "big", Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}}},
		},
	}
}

func overKafka(req kmsg.Request) reading {
	return func(s *scene) (string, func(int) []byte, error) {
		return s.kafka, func(int) []byte { return kafkawire.Encode(req) }, s.fill(s.topics, createTopic)
	}
}

// queue is the path of the one queue group of a topic.
func queue(topic string) string { return "/broker/queues/" + topic + "/g" }

// enqueue makes a topic with a queue group and s.jobs jobs, and has the group look at them all. It stops without
// an error when the server's memory is full.
func (s *scene) enqueue(topic, params string) error {
	send := func(method, target, body string) error {
		r, err := s.admin.Do(method, target, []byte(body))
		if r.ErrorCode() == "memory_full" {
			return nil
		}
		return testkit.Succeeded(r, err)
	}
	settings := fmt.Sprintf(`{"ordered":%t,"lease_ms":600000}`, strings.Contains(params, "key="))
	err := cmp.Or(send("POST", "/broker/topics", `{"name":"`+topic+`","partitions":1}`),
		send("PUT", queue(topic), settings))
	lines := strings.Repeat("1\n", min(linesAtOnce, s.jobs))
	for i := 0; i < s.jobs && err == nil; i += linesAtOnce {
		err = send("POST", "/broker/topics/"+topic+"/produce-ndjson?"+params, lines)
	}
	for takes, known := 0, 0; err == nil; takes++ { // a take looks only so far, and the first may be given a job
		err = send("POST", queue(topic)+"/take", "")
		now := s.count(topic).Delayed
		if takes > 0 && now == known {
			break
		}
		known = now
	}
	return err
}

// counts describes a queue group. One that could not be made has no jobs.
type counts struct {
	Delayed int
	Totals  struct{ Expired int }
}

func (s *scene) count(topic string) (c counts) {
	_ = s.admin.Call("GET", queue(topic), nil, &c)
	return c
}

func delayJobs(s *scene) error {
	const topics = 10
	s.asked = topics * s.jobs
	return s.measure(func() error {
		for i := range topics {
			if err := s.enqueue(name(1+i), "delay_ms=86400000"); err != nil {
				return err
			}
			s.done += s.count(name(1 + i)).Delayed
		}
		time.Sleep(s.slowFor) // for the last checkpoint
		return nil
	})
}

// purge deletes jobs that were produced with params, while a worker holds the first if it is due.
func purge(params string) func(*scene) error {
	return func(s *scene) error {
		if err := s.enqueue("jobs", params); err != nil {
			return err
		}
		err := s.measure(func() error {
			body := fmt.Sprintf(`{"topic":"jobs","partition":0,"before_offset":%d}`, s.jobs)
			err := s.post("/broker/delete-before", body)
			testkit.Within(drainMax, func() bool { return err != nil || s.count("jobs").Totals.Expired >= s.jobs-1 })
			return err
		})
		s.done, s.asked = s.count("jobs").Totals.Expired, s.jobs
		return err
	}
}
