package main

import (
	"context"

	"github.com/redis/go-redis/v9"
)

type redisSystem struct{ client *redis.Client }

// connectRedis is for one node. Redis cannot make a consumer wait for a replica, as the other systems do.
func connectRedis(ctx context.Context, addrs []string) (system, error) {
	s := redisSystem{redis.NewClient(&redis.Options{Addr: addrs[0]})}
	err := s.client.XGroupCreateMkStream(ctx, topic, group, "0").Err()
	if redis.HasErrorPrefix(err, "BUSYGROUP") {
		err = nil
	}
	return s, err
}

func (s redisSystem) produce(ctx context.Context, value []byte) error {
	return s.client.XAdd(ctx, &redis.XAddArgs{Stream: topic, Values: []any{"value", value}}).Err()
}

// consume sends its acknowledgements together with the next read, which saves Redis a round trip.
func (s redisSystem) consume(ctx context.Context, got func([]byte)) error {
	context.AfterFunc(ctx, func() { _ = s.client.Close() }) // A blocked read ignores its context.
	pipeline := s.client.Pipeline()
	for {
		read := pipeline.XReadGroup(ctx,
			&redis.XReadGroupArgs{Group: group, Consumer: "member", Streams: []string{topic, ">"}})
		if _, err := pipeline.Exec(ctx); err != nil {
			return err
		}
		var ids []string
		for _, message := range read.Val()[0].Messages {
			got([]byte(message.Values["value"].(string)))
			ids = append(ids, message.ID)
		}
		pipeline.XAck(ctx, topic, group, ids...)
	}
}
