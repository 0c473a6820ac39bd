package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/bench/procfs"
	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

// fetchAll reads a topic with one partition of 1 KiB messages from its start to its end, in Kafka's protocol with the
// sizes of Java's consumer. It looks at no record and keeps its buffer, so that the server is what is measured.
func fetchAll(addr string, pid int, topic string) (*result.Result, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	req := kmsg.NewPtrFetchRequest()
	req.Version = 11
	req.MaxBytes = 50 << 20
	req.Topics = []kmsg.FetchRequestTopic{
		{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}},
	}
	p := &req.Topics[0].Partitions[0]
	p.PartitionMaxBytes = 1 << 20
	watch, err := procfs.Begin(pid)
	if err != nil {
		return nil, err
	}
	r, begin := &result.Result{Workload: "fetch", Connections: 1, Pipeline: 1, MessageBytes: kib}, time.Now()
	if err := conn.SetDeadline(begin.Add(testkit.HangGuard)); err != nil {
		return nil, err
	}
	var buffer []byte
	for more := true; more; r.Requests++ {
		resp := kmsg.FetchResponse{Version: req.Version}
		if buffer, err = exchange(conn, kafkawire.Encode(req), buffer); err != nil {
			return nil, err
		}
		if err := resp.ReadFrom(buffer); err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return nil, errors.Join(err, fmt.Errorf("fetch of %s: error code %d", topic, resp.ErrorCode))
		}
		got := resp.Topics[0].Partitions[0]
		if got.ErrorCode != 0 {
			return nil, fmt.Errorf("fetch of %s: error code %d", topic, got.ErrorCode)
		}
		p.FetchOffset = max(p.FetchOffset, kafkawire.EndOf(got.RecordBatches))
		more = p.FetchOffset < got.HighWatermark
	}
	r.Messages = p.FetchOffset
	r.ElapsedS = time.Since(begin).Seconds()
	r.RequestsPerS, r.MessagesPerS = float64(r.Requests)/r.ElapsedS, float64(r.Messages)/r.ElapsedS
	return r, watch.End(r)
}

// exchange sends a request, and reads the body of its response into buffer.
func exchange(conn net.Conn, request, buffer []byte) ([]byte, error) {
	if _, err := conn.Write(request); err != nil {
		return nil, err
	}
	var head struct{ Size, CorrelationID uint32 }
	if err := binary.Read(conn, binary.BigEndian, &head); err != nil {
		return nil, err
	}
	buffer = slices.Grow(buffer[:0], int(head.Size-4))[:head.Size-4]
	_, err := io.ReadFull(conn, buffer)
	return buffer, err
}
