package kafka

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"strconv"
	"time"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// driverVariable makes the test program a driver of the Go client that it names.
const driverVariable = "KAFKA_TEST_DRIVER"

const (
	session = 6 * time.Second
	often   = 500 * time.Millisecond // heartbeats and commits
)

var ctx = context.Background()

func driveGo(name string, args []string) {
	driver := map[string]struct {
		basics, write func(addr, topic string, at time.Time)
		member        func(addr, topic, group string)
	}{
		"franz-go": {franzBasics, franzWrite, franzMember},
		"sarama":   {saramaBasics, saramaWrite, saramaMember},
		"kafka-go": {segmentBasics, nil, segmentMember},
	}[name]
	switch args[0] {
	case "members":
		franzMembers(args[1], args[2])
	case "member":
		driver.member(args[1], args[2], args[3])
	case "write":
		driver.write(args[1], args[2], time.UnixMilli(get(strconv.ParseInt(args[3], 10, 64))))
	default:
		driver.basics(args[1], args[2], time.UnixMilli(get(strconv.ParseInt(args[3], 10, 64))))
	}
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func get[T any](v T, err error) T {
	check(err)
	return v
}

func after(at time.Time, ms int) time.Time { return at.Add(time.Duration(ms) * time.Millisecond) }

func franzWrite(addr, topic string, at time.Time) {
	for k, codec := range []kgo.CompressionCodec{
		kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(),
		kgo.Lz4Compression(), kgo.ZstdCompression(),
	} {
		var records []*kgo.Record
		for n := 20 * k; n < 20*k+20; n++ {
			r := &kgo.Record{Topic: topic, Timestamp: after(at, n)}
			r.Headers = []kgo.RecordHeader{{Key: "h", Value: []byte("a")}, {Key: "h", Value: []byte("b")}}
			r.Key, r.Value = sample(n)
			records = append(records, r)
		}
		p := get(kgo.NewClient(kgo.SeedBrokers(addr), kgo.ProducerBatchCompression(codec), kgo.ManualFlushing()))
		for _, r := range records {
			p.Produce(ctx, r, func(_ *kgo.Record, err error) { check(err) })
		}
		check(p.Flush(ctx))
		p.Close()
	}
}

func franzBasics(addr, topic string, at time.Time) {
	c := get(kgo.NewClient(kgo.SeedBrokers(addr)))
	admin := kadm.NewClient(c)
	get(admin.CreateTopic(ctx, 1, 1, nil, topic))
	franzWrite(addr, topic, at)
	reader := get(kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(topic)))
	for n := 0; n < sampleRecords; {
		for _, r := range reader.PollFetches(ctx).Records() {
			var headers []string
			for _, h := range r.Headers {
				headers = append(headers, h.Key+"="+string(h.Value))
			}
			fmt.Println(line(r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, headers...))
			n++
		}
	}
	reader.Close()
	get(admin.UpdatePartitions(ctx, 3, topic))
	fmt.Println("time", get(admin.ListOffsetsAfterMilli(ctx, after(at, 31).UnixMilli(), topic))[topic][0].Offset)
	fmt.Println("partitions", len(get(admin.ListTopics(ctx, topic))[topic].Partitions))
	get(admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("3600000")}}, topic))
	for _, config := range get(admin.DescribeTopicConfigs(ctx, topic))[0].Configs {
		if config.Key == "retention.ms" {
			fmt.Println("retention", *config.Value)
		}
	}
	var before kadm.Offsets
	before.AddOffset(topic, 0, 5, -1)
	get(admin.DeleteRecords(ctx, before))
	fmt.Println("start", get(admin.ListStartOffsets(ctx, topic))[topic][0].Offset)
	get(admin.DeleteTopic(ctx, topic))
	fresh := kadm.NewClient(get(kgo.NewClient(kgo.SeedBrokers(addr)))) // which has no metadata in its cache
	fmt.Println("listed", get(fresh.ListTopics(ctx)).Has(topic))
}

func franzMember(addr, topic, group string) {
	c := get(kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group),
		kgo.SessionTimeout(session), kgo.HeartbeatInterval(often), kgo.AutoCommitInterval(often)))
	for {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) { fmt.Println(string(r.Value)) })
	}
}

func saramaWrite(addr, topic string, at time.Time) {
	for codec := range 5 {
		config := sarama.NewConfig()
		config.Producer.Compression, config.Producer.Return.Successes = sarama.CompressionCodec(codec), true
		config.Producer.Idempotent, config.Producer.RequiredAcks = true, sarama.WaitForAll
		config.Net.MaxOpenRequests = 1
		config.Producer.Flush.Messages, config.Producer.Flush.Frequency = 20, time.Minute
		var messages []*sarama.ProducerMessage
		for n := 20 * codec; n < 20*codec+20; n++ {
			key, value := sample(n)
			messages = append(messages, &sarama.ProducerMessage{
				Topic: topic, Key: sarama.ByteEncoder(key), Value: sarama.ByteEncoder(value), Timestamp: after(at, n),
				Headers: []sarama.RecordHeader{
					{Key: []byte("h"), Value: []byte("a")}, {Key: []byte("h"), Value: []byte("b")},
				},
			})
		}
		p := get(sarama.NewSyncProducer([]string{addr}, config))
		check(p.SendMessages(messages))
		check(p.Close())
	}
}

func saramaBasics(addr, topic string, at time.Time) {
	addrs := []string{addr}
	c := get(sarama.NewClient(addrs, nil))
	admin := get(sarama.NewClusterAdminFromClient(c))
	check(admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1}, false))
	saramaWrite(addr, topic, at)
	reader := get(get(sarama.NewConsumer(addrs, nil)).ConsumePartition(topic, 0, sarama.OffsetOldest))
	for range sampleRecords {
		m := <-reader.Messages()
		var headers []string
		for _, h := range m.Headers {
			headers = append(headers, string(h.Key)+"="+string(h.Value))
		}
		fmt.Println(line(m.Offset, m.Timestamp.UnixMilli(), m.Key, m.Value, headers...))
	}
	check(reader.Close())
	fmt.Println("time", get(c.GetOffset(topic, 0, after(at, 31).UnixMilli())))
	check(admin.CreatePartitions(topic, 3, nil, false))
	fmt.Println("partitions", len(get(admin.DescribeTopics([]string{topic}))[0].Partitions))
	check(admin.AlterConfig(sarama.TopicResource, topic, map[string]*string{"retention.ms": new("3600000")}, false))
	resource := sarama.ConfigResource{Type: sarama.TopicResource, Name: topic, ConfigNames: []string{"retention.ms"}}
	fmt.Println("retention", get(admin.DescribeConfig(resource))[0].Value)
	check(admin.DeleteRecords(topic, map[int32]int64{0: 5}))
	fmt.Println("start", get(c.GetOffset(topic, 0, sarama.OffsetOldest)))
	check(admin.DeleteTopic(topic))
	_, listed := get(admin.ListTopics())[topic]
	fmt.Println("listed", listed)
}

type saramaPrinter struct{}

func (saramaPrinter) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaPrinter) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (saramaPrinter) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		fmt.Println(string(m.Value))
		s.MarkMessage(m, "")
	}
	return nil
}

func saramaMember(addr, topic, group string) {
	config := sarama.NewConfig()
	config.Consumer.Group.Session.Timeout, config.Consumer.Group.Heartbeat.Interval = session, often
	config.Consumer.Offsets.Initial, config.Consumer.Offsets.AutoCommit.Interval = sarama.OffsetOldest, often
	for g := get(sarama.NewConsumerGroup([]string{addr}, group, config)); ; {
		// It gives up if the server stays away for a second, and leaves it to the program to try again.
		if err := g.Consume(ctx, []string{topic}, saramaPrinter{}); !errors.Is(err, sarama.ErrOutOfBrokers) {
			check(err)
		}
	}
}

func segmentBasics(addr, topic string, at time.Time) {
	c := &kafkago.Client{Addr: kafkago.TCP(addr), Transport: &kafkago.Transport{}}
	created := get(c.CreateTopics(ctx, &kafkago.CreateTopicsRequest{
		Topics: []kafkago.TopicConfig{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}},
	}))
	check(created.Errors[topic])
	for codec := range 5 {
		var messages []kafkago.Message
		for n := 20 * codec; n < 20*codec+20; n++ {
			m := kafkago.Message{Time: after(at, n)}
			m.Headers = []kafkago.Header{{Key: "h", Value: []byte("a")}, {Key: "h", Value: []byte("b")}}
			m.Key, m.Value = sample(n)
			messages = append(messages, m)
		}
		w := &kafkago.Writer{
			Addr: c.Addr, Topic: topic, Compression: kafkago.Compression(codec), RequiredAcks: kafkago.RequireAll,
			BatchSize: len(messages),
		}
		check(w.WriteMessages(ctx, messages...))
	}
	// Its Reader, which the members use, does not tell null from empty.
	fetched := get(c.Fetch(ctx, &kafkago.FetchRequest{Topic: topic, MaxBytes: 1 << 20}))
	for range sampleRecords {
		r := get(fetched.Records.ReadRecord())
		var headers []string
		for _, h := range r.Headers {
			headers = append(headers, h.Key+"="+string(h.Value))
		}
		key, value := get(kafkago.ReadAll(r.Key)), get(kafkago.ReadAll(r.Value))
		fmt.Println(line(r.Offset, r.Time.UnixMilli(), key, value, headers...))
	}
	conn := get(kafkago.DialLeader(ctx, "tcp", addr, topic, 0))
	fmt.Println("time", get(conn.ReadOffset(after(at, 31))))
	get(c.CreatePartitions(ctx, &kafkago.CreatePartitionsRequest{
		Topics: []kafkago.TopicPartitionsConfig{{Name: topic, Count: 3}},
	}))
	fmt.Println("partitions", len(get(conn.ReadPartitions(topic))))
	get(c.AlterConfigs(ctx, &kafkago.AlterConfigsRequest{Resources: []kafkago.AlterConfigRequestResource{{
		ResourceType: kafkago.ResourceTypeTopic, ResourceName: topic,
		Configs: []kafkago.AlterConfigRequestConfig{{Name: "retention.ms", Value: "3600000"}},
	}}}))
	described := get(c.DescribeConfigs(ctx, &kafkago.DescribeConfigsRequest{
		Resources: []kafkago.DescribeConfigRequestResource{
			{ResourceType: kafkago.ResourceTypeTopic, ResourceName: topic, ConfigNames: []string{"retention.ms"}},
		},
	}))
	fmt.Println("retention", described.Resources[0].ConfigEntries[0].ConfigValue)
	fmt.Println("start", get(conn.ReadFirstOffset()))
	check(conn.DeleteTopics(topic))
	all := get(get(kafkago.Dial("tcp", addr)).ReadPartitions())
	fmt.Println("listed", slices.ContainsFunc(all, func(p kafkago.Partition) bool { return p.Topic == topic }))
}

func segmentMember(addr, topic, group string) {
	r := kafkago.NewReader(kafkago.ReaderConfig{
		Brokers: []string{addr}, Topic: topic, GroupID: group, SessionTimeout: session, HeartbeatInterval: often,
		MaxWait: often,
	})
	for {
		m, err := r.FetchMessage(ctx)
		if err == nil {
			fmt.Println(string(m.Value))
			err = r.CommitMessages(ctx, m)
		}
		if err != nil { // It does not hide that the server has restarted.
			log.Print(err)
		}
	}
}
