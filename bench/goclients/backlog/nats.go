package main

import (
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// natsAckEvery messages share an acknowledgement. The default, one for each, is several times slower.
	natsAckEvery = 1000
	// natsAhead messages are asked for at once, and twice as many may lack their acknowledgement.
	natsAhead = 10_000
)

func connectNATS(address string) (jetstream.JetStream, error) {
	connection, err := nats.Connect(address)
	if err != nil {
		return nil, err
	}
	return jetstream.New(connection, jetstream.WithDefaultTimeout(time.Minute))
}

// fillNATS makes a stream that is not synced, because a sync for each message would take many minutes.
func fillNATS(address, topic string, count int) error {
	js, err := connectNATS(address)
	if err != nil {
		return err
	}
	_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: topic, PersistMode: jetstream.AsyncPersistMode})
	for i := 0; i < count && err == nil; i++ {
		if i%natsAckEvery == 0 || i == count-1 {
			_, err = js.Publish(ctx, topic, numbered(i))
		} else {
			err = js.Conn().Publish(topic, numbered(i))
		}
	}
	return err
}

func readNATS(address, topic, group string, t *tally) error {
	js, err := connectNATS(address)
	if err != nil {
		return err
	}
	consumer, err := js.CreateConsumer(ctx, topic,
		jetstream.ConsumerConfig{Durable: group, AckPolicy: jetstream.AckAllPolicy, MaxAckPending: 2 * natsAhead})
	if err != nil {
		return err
	}
	failed := make(chan error)
	_, err = consumer.Consume(func(message jetstream.Msg) {
		t.take(message.Data())
		if t.taken%natsAckEvery != 0 {
			return
		}
		if err := message.Ack(); err != nil {
			failed <- err
		}
	}, jetstream.PullMaxMessages(natsAhead))
	if err != nil {
		return err
	}
	return <-failed
}
