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

// fetchAll reads a topic of 1 KiB messages from the start of each partition to its end, in Kafka's protocol with the
// sizes of Java's consumer. It looks at no record and keeps its buffer, so that the server is what is measured.
func fetchAll(addr string, pid int, topic string, partitions int) (*result.Result, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	req := kmsg.NewPtrFetchRequest()
	req.Version = 11
	req.MaxBytes = 50 << 20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic}}
	queue := &req.Topics[0].Partitions
	for i := range partitions {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.PartitionMaxBytes = int32(i), 1<<20
		*queue = append(*queue, p)
	}
	watch, err := procfs.Begin(pid)
	if err != nil {
		return nil, err
	}
	r, begin := &result.Result{Workload: "fetch", Connections: 1, Pipeline: 1, MessageBytes: kib}, time.Now()
	if err := conn.SetDeadline(begin.Add(testkit.HangGuard)); err != nil {
		return nil, err
	}
	var records []byte
	for buffer := []byte(nil); len(*queue) > 0; r.Requests++ {
		resp := kmsg.FetchResponse{Version: req.Version}
		if buffer, err = exchange(conn, kafkawire.Encode(req), buffer); err != nil {
			return nil, err
		}
		if err := resp.ReadFrom(buffer); err != nil || len(resp.Topics) != 1 {
			return nil, errors.Join(err, fmt.Errorf("fetch of %s: error code %d", topic, resp.ErrorCode))
		}
		for _, got := range resp.Topics[0].Partitions {
			i := slices.IndexFunc(*queue, func(p kmsg.FetchRequestTopicPartition) bool {
				return p.Partition == got.Partition
			})
			if got.ErrorCode != 0 || i < 0 {
				return nil, fmt.Errorf("fetch of %s/%d: error code %d", topic, got.Partition, got.ErrorCode)
			}
			if records, err = decompress(got.RecordBatches, records); err != nil {
				return nil, err
			}
			// As with Java's consumer, a partition that was served goes to the end of the queue.
			p, end := (*queue)[i], kafkawire.EndOf(got.RecordBatches)
			if end > p.FetchOffset || p.FetchOffset >= got.HighWatermark {
				r.Messages += max(end-p.FetchOffset, 0)
				p.FetchOffset = max(end, p.FetchOffset)
				*queue = slices.Delete(*queue, i, i+1)
				if p.FetchOffset < got.HighWatermark {
					*queue = append(*queue, p)
				}
			}
		}
	}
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
