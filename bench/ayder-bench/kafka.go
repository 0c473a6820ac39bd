package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"strings"
	"time"
)

// kafkaAPI is a kind of request in one version. These versions have no tagged fields; see kafka.apache.org/protocol.
type kafkaAPI struct{ key, version int }

var (
	kafkaProduce      = kafkaAPI{0, 7}
	kafkaAPIVersions  = kafkaAPI{18, 0}
	kafkaCreateTopics = kafkaAPI{19, 4}
)

const kafkaTopicExists = 36 // an error code

// kafkaBytes builds a request field by field.
type kafkaBytes []byte

func (b kafkaBytes) int8(v int) kafkaBytes    { return append(b, byte(v)) }
func (b kafkaBytes) int16(v int) kafkaBytes   { return binary.BigEndian.AppendUint16(b, uint16(v)) }
func (b kafkaBytes) int32(v int) kafkaBytes   { return binary.BigEndian.AppendUint32(b, uint32(v)) }
func (b kafkaBytes) int64(v int64) kafkaBytes { return binary.BigEndian.AppendUint64(b, uint64(v)) }
func (b kafkaBytes) varint(v int) kafkaBytes  { return binary.AppendVarint(b, int64(v)) }

func (b kafkaBytes) string(s string) kafkaBytes   { return append(b.int16(len(s)), s...) }
func (b kafkaBytes) bytes(p []byte) kafkaBytes    { return append(b.int32(len(p)), p...) }
func (b kafkaBytes) varbytes(p []byte) kafkaBytes { return append(b.varint(len(p)), p...) }

// request frames a body. Answers come in order, so the correlation id is always 0.
func (a kafkaAPI) request(body []byte) []byte {
	header := kafkaBytes{}.int16(a.key).int16(a.version).int32(0).string("ayder-bench")
	return kafkaBytes{}.bytes(append(header, body...))
}

// kafkaBatch is an uncompressed record batch that holds value count times.
func kafkaBatch(value []byte, count int, nowMs int64) []byte {
	b := kafkaBytes{}.int16(0).int32(count - 1).int64(nowMs).int64(nowMs) // attributes, last offset, timestamps
	b = b.int64(-1).int16(-1).int32(-1).int32(count)                      // no producer id, epoch or sequence
	for i := range count {
		// Attributes, time and offset within the batch, no key, the value, no headers.
		b = b.varbytes(kafkaBytes{}.int8(0).varint(0).varint(i).varint(-1).varbytes(value).varint(0))
	}
	crc := crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))
	header := kafkaBytes{}.int32(-1).int8(2).int32(int(crc)) // no leader epoch, format 2
	return kafkaBytes{}.int64(0).bytes(append(header, b...))
}

// kafkaDialect repeats one Produce to partition 0 with acks=all, the default of Kafka's own producer. Whether the
// broker syncs before it answers is a setting of the topic (-kafka-config).
type kafkaDialect struct {
	topic    string
	messages int
	produce  []byte
}

func newKafkaDialect(c *config) (*kafkaDialect, error) {
	messages, ok := map[string]int{"produce": 1, "ndjson": c.lines}[c.workload]
	if !ok || c.partitions > 1 {
		return nil, errors.New("the kafka target has produce and ndjson (a batch of -lines records), on one partition")
	}
	body := kafkaBytes{}.int16(-1).int16(-1).int32(int(drainMax.Milliseconds())) // no transaction, acks=all, timeout
	body = body.int32(1).string(c.topic).int32(1).int32(0)                       // one topic, one partition: 0
	body = body.bytes(kafkaBatch(c.message(), messages, time.Now().UnixMilli()))
	return &kafkaDialect{topic: c.topic, messages: messages, produce: kafkaProduce.request(body)}, nil
}

// greet asks for the versions, as every client does. Waiting for the answer also keeps hundreds of new connections
// from overflowing the broker's short listen queue.
func (d *kafkaDialect) greet(s io.ReadWriter, _ int) error {
	_, err := kafkaExchange(s, kafkaAPIVersions.request(nil))
	return err
}

func (d *kafkaDialect) perRequest() int { return d.messages }

func (d *kafkaDialect) request(dst []byte, _ int) []byte { return append(dst, d.produce...) }

func (d *kafkaDialect) reply(buf []byte) (reply, error) {
	if len(buf) < 4 {
		return reply{}, nil
	}
	// Before the error code: size, correlation id, number of topics, name, number of partitions, partition.
	// Behind it: offset, time of the append, start of the log, throttle time.
	codeAt := 4 + 4 + 4 + 2 + len(d.topic) + 4 + 4
	total := codeAt + 2 + 8 + 8 + 8 + 4
	if binary.BigEndian.Uint32(buf) != uint32(total-4) {
		return reply{}, errNotKafka
	}
	if len(buf) < total {
		return reply{need: total}, nil
	}
	if code := int16(binary.BigEndian.Uint16(buf[codeAt:])); code != 0 {
		return reply{used: total, failure: fmt.Sprint("error code ", code)}, nil
	}
	return reply{used: total}, nil
}

// kafkaLeader makes the topic if it is missing, and finds the broker that accepts a write. Unlike metadata, that also
// shows that the followers are fetching.
func (c *config) kafkaLeader() (string, error) {
	d, err := newKafkaDialect(c)
	if err != nil {
		return "", err
	}
	if err := c.createKafkaTopic(); err != nil {
		return "", fmt.Errorf("create topic: %w", err)
	}
	var refusals []string
	for _, n := range c.nodes {
		answer, err := kafkaAsk(n.addr, d.produce)
		if err != nil {
			return "", err
		}
		r, err := d.reply(answer)
		if err != nil || r.failure == "" {
			return n.addr, err
		}
		refusals = append(refusals, r.failure)
	}
	return "", fmt.Errorf("%w: %q", errNoLeader, refusals)
}

// createKafkaTopic asks for one partition with a replica on every node.
func (c *config) createKafkaTopic() error {
	settings := strings.Fields(c.kafkaConfig)
	body := kafkaBytes{}.int32(1).string(c.topic).int32(1).int16(len(c.nodes))
	body = body.int32(0).int32(len(settings)) // Kafka places the replicas
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		body = body.string(name).string(value)
	}
	body = body.int32(int(setupMax.Milliseconds())).int8(0) // not a dry run
	answer, err := kafkaAsk(c.nodes[0].addr, kafkaCreateTopics.request(body))
	if err != nil {
		return err
	}
	codeAt := 4 + 4 + 4 + 4 + 2 + len(c.topic) // size, correlation id, throttle time, number of topics, name
	messageAt := codeAt + 2 + 2
	if len(answer) < messageAt {
		return errNotKafka
	}
	if code := int16(binary.BigEndian.Uint16(answer[codeAt:])); code != 0 && code != kafkaTopicExists {
		return fmt.Errorf("error code %d: %s", code, answer[messageAt:])
	}
	return nil
}

// kafkaAsk does one request on a connection of its own.
func kafkaAsk(addr string, request []byte) ([]byte, error) {
	s, err := net.DialTimeout("tcp", addr, handshakeMax)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	if err := s.SetDeadline(time.Now().Add(setupMax)); err != nil {
		return nil, err
	}
	return kafkaExchange(s, request)
}

// kafkaExchange returns the whole answer, with the size in front.
func kafkaExchange(s io.ReadWriter, request []byte) ([]byte, error) {
	if _, err := s.Write(request); err != nil {
		return nil, err
	}
	answer := make([]byte, 4)
	if _, err := io.ReadFull(s, answer); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(answer)
	if size > replyBytesMax {
		return nil, errNotKafka
	}
	answer = append(answer, make([]byte, size)...)
	_, err := io.ReadFull(s, answer[4:])
	return answer, err
}
