package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/test/testkit/kafkawire"
)

// The parts of a request that are not left to kmsg: its header, the counts of a Produce, the topics of a member.
func FuzzRequest(f *testing.F) {
	for version := range int16(12) {
		f.Add(kafkawire.Encode(&kmsg.ProduceRequest{
			Version: max(version, produceVersionMin),
			Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{
				{Records: kafkawire.EncodeBatch(kmsg.RecordBatch{}, kmsg.Record{Value: []byte("a")})}, {Partition: 1},
			}}},
		})[sizeBytes:])
	}
	join := joining("", "t")
	join.Version = VersionMax(join)
	f.Add(kafkawire.Encode(join)[sizeBytes:])
	f.Fuzz(func(t *testing.T, request []byte) {
		if len(request) < headerBytesMin || findAPI(readHeader(request)) == nil {
			return
		}
		req := kmsg.RequestForKey(int16(readHeader(request).key))
		_, body, ok := splitRequest(request, req)
		switch req := req.(type) {
		case *kmsg.ProduceRequest:
			plausible := plausibleProduce(body, req.IsFlexible())
			if ok && req.ReadFrom(body) == nil && !plausible && len(body) < produceEntriesMax {
				t.Fatal("a Produce that kmsg decodes is not plausible")
			}
		case *kmsg.JoinGroupRequest:
			if ok && req.ReadFrom(body) == nil && len(subscribed(req, "")) > len(body) {
				t.Fatal("more topics than bytes")
			}
		}
	})
}
