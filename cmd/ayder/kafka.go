package main

import (
	"ayder/broker"
	"ayder/cmd/ayder/internal/config"
	"ayder/kafka"
	"ayder/netpoll"
)

// withKafka adds the Kafka front end to the HTTP front end's loops, if a Kafka listener is configured.
func withKafka(http netpoll.Handler, c *config.Config, b *broker.Broker, held *secrets) netpoll.Handler {
	if c.KafkaListen == "" && c.KafkaTLSListen == "" {
		return http
	}
	held.logger.Info("serving Kafka's protocol", "listen", c.KafkaListen, "advertise", c.KafkaAdvertise,
		"tls_listen", c.KafkaTLSListen, "tls_advertise", c.KafkaTLSAdvertise)
	return netpoll.Split(http, kafka.NewServer(b, kafka.Options{
		Advertise: c.KafkaAdvertise, AdvertiseTLS: c.KafkaTLSAdvertise, LeaderTLS: held.leaderTLS,
		Tokens: held.tokens, TrustLoopback: c.DevMode(), Logger: held.logger,
		BatchBytesMax: int(c.BodyBytesMax), UploadBytes: c.UploadBytes, HeadTimeout: c.HeadTimeout,
	}))
}
