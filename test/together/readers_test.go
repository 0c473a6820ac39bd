package together

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"ayder/client"
)

// withoutIdleConns is for readers, because an idle connection would hold up each stop of a server.
var withoutIdleConns = &http.Transport{DisableKeepAlives: true}

// startReaders starts one of each kind. They know the voters' addresses, which stay the same through a restore.
func (tr *trial) startReaders(programs []program) {
	var addrs, kafkaAddrs []string
	for _, n := range tr.nodes {
		addrs, kafkaAddrs = append(addrs, n.Addr()), append(kafkaAddrs, n.kafkaAddr)
	}
	w := tr.followedWriter()
	var topics []string
	for _, name := range followed {
		topics = append(topics, w.name(name))
	}

	const told = toldOfRestores | toldExactly
	for _, name := range followed {
		target := "/broker/consume/" + w.name(name) + "/stream"
		if len(w.now.topics[name].partitions) == 1 { // A partition's stream has other ids than a topic's.
			target += "/0"
		}
		tr.startReader("the event stream of "+name, told|keepsPosition, []string{name}, func(r *reader) {
			r.followTopic(&eventSource{addrs: addrs, target: target + "?offset=earliest"}, w.name(name))
		})
	}
	tr.startReader("the event stream of keys", watchesKeys, nil, func(r *reader) {
		r.followKeys(&eventSource{addrs: addrs, target: "/kv/" + w.name("kv") + "?watch=1", lastID: "-1"})
	})
	tr.startReader("the library's watch", watchesKeys, nil, func(r *reader) { r.watch(addrs, w.name("kv")) })
	tr.startReader("the library's group", told, followed, func(r *reader) { r.consume(addrs, topics) })

	// Only a reader that has a position can be told what it has lost.
	tr.settleReaders()
	for _, r := range tr.readers {
		r.abilities |= toldOfLosses
	}

	for _, p := range programs {
		servers := addrs
		if p.kafka {
			servers = kafkaAddrs
		}
		args := append([]string{strings.Join(servers, ","), p.group}, topics...)
		tr.startReader(p.name, p.abilities, followed, func(r *reader) { r.run(p, args) })
	}
}

func (tr *trial) followedWriter() *writer { return tr.load.writers[0] }

func (tr *trial) startReader(name string, can abilities, topics []string, read func(*reader)) {
	r := &reader{
		report: tr.report, name: name, abilities: can, topics: topics, account: newAccount(), keys: map[string]string{},
	}
	tr.readers = append(tr.readers, r)
	done := make(chan struct{})
	go func() {
		defer close(done)
		read(r)
	}()
	tr.t.Cleanup(func() { <-done })
}

func (r *reader) newClient(addrs []string) *client.Client {
	c, err := client.New(strings.Join(addrs, ","), client.Options{
		Token: "dev", Transport: withoutIdleConns,
		OnWarning: func(err error) { r.event("%s warns: %.200v", r.name, err) },
	})
	if err != nil {
		panic(fmt.Sprint("bug: ", err))
	}
	return c
}

// consume is testdata/group with today's library.
func (r *reader) consume(addrs, topics []string) {
	c := r.newClient(addrs)
	g := client.Group{Name: "today", Topics: topics, Member: "only", Session: 5 * time.Minute}
	g.OnReset = func(n client.OffsetReset) {
		r.note(arrival{Resets: []reset{{n.Topic, string(n.Reason), n.Partition, int(n.From), int(n.To)}}})
	}
	for ok := true; ok; ok = r.again() {
		for m, err := range c.Consume(r.ctx, g) {
			if err != nil {
				r.note(arrival{Error: err.Error()})
				continue
			}
			r.handle(arrival{Topic: m.Topic, Partition: m.Partition, Offset: int(m.Offset), Value: string(m.Value)})
		}
	}
}

func (r *reader) watch(addrs []string, namespace string) {
	kv := r.newClient(addrs).KV(namespace)
	for ok := true; ok; ok = r.again() {
		for c, err := range kv.Watch(r.ctx, "") {
			if err != nil {
				r.note(arrival{Error: err.Error()})
				continue
			}
			r.change(string(c.Kind), c.Key, c.Value)
			r.waitIfHeld(func() {})
		}
	}
}

// holdReaders returns when they are busy with a message, or away. The load must be idle.
func (tr *trial) holdReaders(readers []*reader) {
	for _, r := range readers {
		r.hold()
	}
	tr.writeToReaders()
	renewed := time.Now()
	tr.await("a reader gets no message", func() (err error) {
		for _, r := range readers {
			if !r.isWaiting() {
				err = errors.Join(err, errors.New(r.name))
			}
		}
		if err != nil && time.Since(renewed) > briefTTL { // the message may have expired before it was read
			tr.writeToReaders()
			renewed = time.Now()
		}
		return err
	})
}

func (tr *trial) releaseReaders() {
	for _, r := range tr.readers {
		r.release()
	}
}

// writeToReaders adds a message to each followed partition, and changes a key. The load must be idle.
func (tr *trial) writeToReaders() {
	tr.write(func(w *writer) {
		changes := []change{w.put(fmt.Sprint("r", w.seq%readersKeys), w.upTo(20))}
		for _, p := range partitionsOf(w.now, followed) {
			changes = append(changes, w.appendSmall(p))
		}
		w.atomic(changes...)
	})
}

// readersKeys is how many keys take turns in what is written for the readers.
const readersKeys = 16

func (w *writer) appendSmall(p partitionID) change {
	m := w.upTo(20)
	m.key = fmt.Sprint("r", w.random.IntN(readersKeys))
	return w.append(p.topic, p.number, m)
}

// outrunReaders has retention and deletions take messages that the readers have not read.
func (tr *trial) outrunReaders(*node) {
	tr.recover()
	tr.holdReaders(tr.readers)
	tr.work(20)
	tr.rest()
	for range 3 {
		tr.writeToReaders()
	}
	tr.write(func(w *writer) {
		for _, p := range partitionsOf(w.now, []string{"keep", "table"}) {
			w.deleteUpTo(p.topic, p.number, len(w.now.partition(p.topic, p.number).messages)-1)
		}
	})
	tr.pass(3 * briefTTL)
	tr.recover()
	tr.settleReaders()
}
