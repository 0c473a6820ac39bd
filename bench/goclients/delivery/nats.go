package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

type natsSystem struct{ js jetstream.JetStream }

// connectNATS gives NATS its shortest path: both clients talk to the node that leads the stream and the consumer. Left
// to chance, a message would take up to three more hops between nodes.
func connectNATS(ctx context.Context, addrs []string) (system, error) {
	admin, err := dialNATS(addrs, "")
	if err != nil {
		return nil, err
	}
	defer admin.Conn().Close()
	var leader string
	err = retry(ctx, func(ctx context.Context) (err error) {
		leader, err = prepareNATS(ctx, admin, len(addrs))
		return err
	})
	if err != nil {
		return nil, err
	}
	js, err := dialNATS(addrs, leader)
	return natsSystem{js}, err
}

// dialNATS connects to the node of that name, or without a name to the first.
func dialNATS(addrs []string, name string) (jetstream.JetStream, error) {
	for _, addr := range addrs {
		connection, err := nats.Connect(addr)
		if err != nil {
			return nil, err
		}
		if name == "" || connection.ConnectedServerName() == name {
			return jetstream.New(connection)
		}
		connection.Close()
	}
	return nil, fmt.Errorf("no node is called %q", name)
}

// prepareNATS creates the stream and the consumer. In a cluster it fails until one node leads both.
func prepareNATS(ctx context.Context, js jetstream.JetStream, nodes int) (leader string, err error) {
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: topic, Replicas: nodes})
	if err != nil {
		return "", err
	}
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: group})
	if err != nil || nodes == 1 {
		return "", err
	}
	leader = stream.CachedInfo().Cluster.Leader
	if leader != "" && consumer.CachedInfo().Cluster.Leader == leader {
		return leader, nil
	}
	placement := fmt.Appendf(nil, `{"placement":{"preferred":%q}}`, leader)
	_, err = js.Conn().RequestWithContext(ctx, "$JS.API.CONSUMER.LEADER.STEPDOWN."+topic+"."+group, placement)
	return "", errors.Join(errors.New("the stream and the consumer have different leaders"), err)
}

func (s natsSystem) produce(ctx context.Context, value []byte) error {
	_, err := s.js.Publish(ctx, topic, value)
	return err
}

func (s natsSystem) consume(ctx context.Context, got func([]byte)) error {
	defer s.js.Conn().Close() // which sends the last acknowledgements
	consumer, err := s.js.Consumer(ctx, topic, group)
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	subscription, err := consumer.Consume(func(message jetstream.Msg) {
		got(message.Data())
		if err := message.Ack(); err != nil {
			fail(err)
		}
	})
	if err != nil {
		return err
	}
	<-ctx.Done()
	closed := subscription.Closed()
	subscription.Stop()
	<-closed
	return context.Cause(ctx)
}
