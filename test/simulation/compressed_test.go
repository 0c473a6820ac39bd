//go:build sim

package simulation

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/client"
)

// compressedBatches writes batches that are large enough to be stored compressed, over HTTP and in Kafka's protocol.
func compressedBatches(w *world) {
	w.main.run("compressed", func(c *client.Client) error {
		k, err := w.main.kafkaClient(kgo.ProducerBatchCompression(
			pick(kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression())))
		for err == nil && w.pause(6*time.Second) {
			var batch []*attempt
			for range 8 {
				batch = append(batch, w.orders.nextOfSize(4200+rand.N(1000)))
			}
			if oneIn(2) {
				w.orders.sendLines(c, batch)
			} else {
				w.orders.sendRecords(k, batch)
			}
			w.did("compressed")
		}
		return err
	})
}

func (l *ledger) sendLines(c *client.Client, batch []*attempt) {
	var messages []client.Message
	for _, a := range batch {
		a.with, messages = batch[0].message, append(messages, a.forClient())
	}
	at, err := c.ProduceBatch(ctx, l.topic, messages)
	for i, a := range batch {
		if err != nil {
			l.record(a, nil, err)
		} else {
			l.record(a, &at[i], nil)
		}
	}
}

func (l *ledger) sendRecords(k *kgo.Client, batch []*attempt) {
	for _, a := range batch {
		m := a.forClient()
		k.Produce(ctx, &kgo.Record{Topic: l.topic, Key: m.Key, Value: m.Value}, func(r *kgo.Record, err error) {
			if err != nil { // Kafka's errors do not say whether a record is stored
				l.record(a, nil, fmt.Errorf("%w: %w", client.ErrUncertain, err))
			} else {
				l.record(a, &client.Position{Partition: int(r.Partition), Offset: uint64(r.Offset)}, nil)
			}
		})
	}
	_ = k.Flush(ctx) // ctx never ends
}

// produceLines writes such a batch to a topic whose floor will cut through it.
func (w *writer) produceLines(topic string, p int) {
	var lines strings.Builder
	var changes []change
	for range 8 {
		m := w.newMessage(4200)
		fmt.Fprintf(&lines, "%s\n", m.value())
		changes = append(changes, w.append(topic, p, m))
	}
	target := fmt.Sprintf("/broker/topics/%s/produce-ndjson?partition=%d&idempotency_key=%x",
		w.named(topic), p, rand.Uint64())
	w.do("POST", target, lines.String(), func(s *state) {
		for _, c := range changes {
			c.apply(s)
		}
	}, nil)
}
