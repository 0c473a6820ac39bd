package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

const (
	busyTopic, quietTopic = "busy", "quiet"

	busyPartitions = 64
	batchEvents    = 16
	requestBatches = 8

	// Of a Kafka batch.
	batchLengthEnd       = 12
	batchCodecAt         = 22
	batchHeaderBytes     = 61
	codecMask, codecZstd = 7, 4
)

// history is the requests that write a file's events, over and over, to a busy topic and a quiet one.
type history struct {
	requests []*kmsg.ProduceRequest
	replays  [3]replay
}

// replay is the first partitions of a topic, and what they hold.
type replay struct {
	load, topic     string
	partitions      int
	messages, bytes int64
}

const (
	quietLoad     = "the quiet topic"
	partitionLoad = "one partition of 64"
	topicLoad     = "the whole topic"
)

// newHistory takes lines of a file until the busy topic has size bytes.
func newHistory(file string, size int64) (*history, error) {
	text, err := os.ReadFile(file)
	if text = bytes.TrimSpace(text); len(text) == 0 {
		return nil, errors.Join(fmt.Errorf("no events in %s", file), err)
	}
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		return nil, err
	}
	h := &history{replays: [...]replay{
		{load: quietLoad, topic: quietTopic, partitions: 1},
		{load: partitionLoad, topic: busyTopic, partitions: 1},
		{load: topicLoad, topic: busyTopic, partitions: busyPartitions},
	}}
	events := bytes.Split(text, []byte("\n"))
	next := 0
	now := time.Now().UnixMilli()
	add := func(t *kmsg.ProduceRequestTopic, partition, count int) {
		records := make([]kmsg.Record, count)
		for i := range records {
			records[i].Value, next = events[next%len(events)], next+1
			h.count(t.Topic, partition, len(records[i].Value))
		}
		b := kafkawire.EncodeBatch(kmsg.RecordBatch{
			Attributes: codecZstd, FirstTimestamp: now, MaxTimestamp: now,
			ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		}, records...)
		b = kafkawire.Seal(encoder.EncodeAll(b[batchHeaderBytes:], bytes.Clone(b[:batchHeaderBytes])))
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(partition), Records: b})
	}
	for first := 0; h.replays[2].bytes < size; first += requestBatches {
		topics := []kmsg.ProduceRequestTopic{{Topic: busyTopic}, {Topic: quietTopic}}
		for i := range requestBatches {
			add(&topics[0], (first+i)%busyPartitions, batchEvents)
		}
		add(&topics[1], 0, 1)
		req := &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 60_000, Topics: topics}
		h.requests = append(h.requests, req)
	}
	return h, nil
}

func (h *history) count(topic string, partition, size int) {
	for i := range h.replays {
		if r := &h.replays[i]; r.topic == topic && partition < r.partitions {
			r.messages, r.bytes = r.messages+1, r.bytes+int64(size)
		}
	}
}

// write creates the topics on a server, and fills them.
func (h *history) write(addr string, pid int) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	create := &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: busyTopic, NumPartitions: busyPartitions, ReplicationFactor: 1},
		{Topic: quietTopic, NumPartitions: 1, ReplicationFactor: 1},
	}}
	if _, err := kafkawire.Ask[*kmsg.CreateTopicsResponse](conn, create); err != nil {
		return err
	}
	for _, r := range h.replays { // Kafka answers before its partitions have leaders
		for begin := time.Now(); ; time.Sleep(100 * time.Millisecond) {
			if _, err := fetchAll(addr, pid, r.topic, r.partitions); err == nil {
				break
			} else if time.Since(begin) > testkit.HangGuard {
				return err
			}
		}
	}
	for _, req := range h.requests {
		resp, err := kafkawire.Ask[*kmsg.ProduceResponse](conn, req)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					return fmt.Errorf("produce to %s/%d: error code %d", t.Topic, p.Partition, p.ErrorCode)
				}
			}
		}
	}
	return nil
}

var batchDecoder, _ = zstd.NewReader(nil) // only options can be wrong

// decompress does the work that zstd batches leave to a consumer. It returns the buffer for the next call.
func decompress(batches, buffer []byte) (_ []byte, err error) {
	for len(batches) >= batchHeaderBytes && err == nil {
		size := batchLengthEnd + int(binary.BigEndian.Uint32(batches[batchLengthEnd-4:]))
		if size > len(batches) {
			break // Kafka cuts the last one short
		}
		if batches[batchCodecAt]&codecMask == codecZstd {
			buffer, err = batchDecoder.DecodeAll(batches[batchHeaderBytes:size], buffer[:0])
		}
		batches = batches[size:]
	}
	return buffer, err
}
