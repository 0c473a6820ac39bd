package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// Commands and statuses of Apache Iggy's binary protocol, as of server 0.8.
const (
	iggyLogin        = 38
	iggyCreateToken  = 42
	iggyDeleteToken  = 43
	iggyTokenLogin   = 44
	iggySend         = 101
	iggyCreateStream = 202
	iggyCreateTopic  = 302

	iggyStreamExists iggyStatus = 1012
	iggyTopicExists  iggyStatus = 2013
)

const (
	iggyHeadBytes   = 8  // of an answer: its status, and the size of its body
	iggyHeaderBytes = 64 // of a message
)

// iggyStatus is a refusal.
type iggyStatus uint32

func (s iggyStatus) Error() string { return fmt.Sprint("status ", uint32(s)) }

// iggyBytes builds a request field by field.
type iggyBytes []byte

func (b iggyBytes) uint8(v int) iggyBytes   { return append(b, byte(v)) }
func (b iggyBytes) uint32(v int) iggyBytes  { return binary.LittleEndian.AppendUint32(b, uint32(v)) }
func (b iggyBytes) zeros(n int) iggyBytes   { return append(b, make([]byte, n)...) }
func (b iggyBytes) name(s string) iggyBytes { return append(b.uint8(len(s)), s...) }

// id refers to a stream or topic by its name.
func (b iggyBytes) id(name string) iggyBytes { return b.uint8(2).name(name) }

func iggyRequest(command int, body []byte) []byte {
	return append(iggyBytes{}.uint32(4+len(body)).uint32(command), body...)
}

// iggyBatch holds value count times, for partition 0 of a topic in the stream of the same name.
func iggyBatch(topic string, value []byte, count int) []byte {
	to := iggyBytes{}.id(topic).id(topic).uint8(2).uint8(4).uint32(0).uint32(count) // 2: by partition, 4 bytes long
	b := append(iggyBytes{}.uint32(len(to)), to...)
	for i := range count { // the index says where each message ends
		b = b.zeros(4).uint32((i + 1) * (iggyHeaderBytes + len(value))).zeros(8)
	}
	for range count { // the server fills in checksum, id, offset and time
		b = append(b.zeros(iggyHeaderBytes-12).uint32(len(value)).zeros(8), value...)
	}
	return b
}

// iggyDialect repeats one send. Whether the server syncs before it answers is a setting of the server.
type iggyDialect struct {
	messages int
	send     []byte
	login    []byte // made by prepare
}

func newIggyDialect(c *config) (*iggyDialect, error) {
	messages, ok := map[string]int{"produce": 1, "ndjson": c.lines}[c.workload]
	if !ok || c.partitions > 1 {
		return nil, errors.New("the iggy target has produce and ndjson (a batch of -lines messages), on one partition")
	}
	if max(len(c.topic), len(c.token)) > 255 || !strings.Contains(c.token, ":") {
		return nil, errors.New("the iggy target needs -token USER:PASSWORD, and names of at most 255 bytes")
	}
	send := iggyRequest(iggySend, iggyBatch(c.topic, payload(c.size), messages))
	return &iggyDialect{messages: messages, send: send}, nil
}

// prepare makes the stream and the topic if they are missing, and an access token. Checking a password is slow by
// design, so hundreds of connections log in with the token instead.
func (d *iggyDialect) prepare(c *config) error {
	s, err := net.DialTimeout("tcp", c.addr, handshakeMax)
	if err != nil {
		return err
	}
	defer s.Close()
	if err := s.SetDeadline(time.Now().Add(setupMax)); err != nil {
		return err
	}
	user, password, _ := strings.Cut(c.token, ":")
	if _, err := iggyExchange(s, iggyRequest(iggyLogin, iggyBytes{}.name(user).name(password).zeros(8))); err != nil {
		return fmt.Errorf("log in: %w", err)
	}
	_, err = iggyExchange(s, iggyRequest(iggyCreateStream, iggyBytes{}.name(c.topic)))
	if err != nil && err != iggyStreamExists {
		return fmt.Errorf("create stream: %w", err)
	}
	// One partition, no compression, the server's limits of age and size, one replica.
	topic := iggyBytes{}.id(c.topic).uint32(1).uint8(1).zeros(16).uint8(1).name(c.topic)
	if _, err := iggyExchange(s, iggyRequest(iggyCreateTopic, topic)); err != nil && err != iggyTopicExists {
		return fmt.Errorf("create topic: %w", err)
	}
	name := iggyBytes{}.name("ayder-bench")
	_, _ = iggyExchange(s, iggyRequest(iggyDeleteToken, name)) // an earlier run's; if it stays, the next call fails
	token, err := iggyExchange(s, iggyRequest(iggyCreateToken, name.zeros(8)))
	if err != nil {
		return fmt.Errorf("create token: %w", err)
	}
	d.login = iggyRequest(iggyTokenLogin, token)
	return nil
}

func (d *iggyDialect) greet(s io.ReadWriter, _ int) error {
	_, err := iggyExchange(s, d.login)
	return err
}

func (d *iggyDialect) perRequest() int { return d.messages }

func (d *iggyDialect) request(dst []byte, _ int) []byte { return append(dst, d.send...) }

// reply expects no body, because neither a send nor a refusal has one.
func (d *iggyDialect) reply(buf []byte) (reply, error) {
	if len(buf) < iggyHeadBytes {
		return reply{need: iggyHeadBytes}, nil
	}
	if binary.LittleEndian.Uint32(buf[4:]) != 0 {
		return reply{}, errNotIggy
	}
	if status := iggyStatus(binary.LittleEndian.Uint32(buf)); status != 0 {
		return reply{used: iggyHeadBytes, failure: status.Error()}, nil
	}
	return reply{used: iggyHeadBytes}, nil
}

// iggyExchange returns the body of the answer.
func iggyExchange(s io.ReadWriter, request []byte) ([]byte, error) {
	if _, err := s.Write(request); err != nil {
		return nil, err
	}
	head := make([]byte, iggyHeadBytes)
	if _, err := io.ReadFull(s, head); err != nil {
		return nil, err
	}
	status, size := iggyStatus(binary.LittleEndian.Uint32(head)), binary.LittleEndian.Uint32(head[4:])
	if size > replyBytesMax {
		return nil, errNotIggy
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(s, body); err != nil || status == 0 {
		return body, err
	}
	return nil, status
}
