package kafka

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/test/testkit/kafkawire"
)

// The parts of a request that are not left to kmsg: its header, the counts of a Produce, the topics of a member.
func FuzzRequest(f *testing.F) {
	for version := range int16(12) {
		f.Add(kafkawire.Encode(&kmsg.ProduceRequest{
			Version: version,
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
			plausible := plausibleProduce(body, req)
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

// The refusal is made by reflection, which would panic at a field of an unexpected type.
func TestEveryRequestCanBeRefused(t *testing.T) {
	var fill func(v reflect.Value)
	fill = func(v reflect.Value) {
		for _, f := range v.Fields() {
			if f.Kind() == reflect.Slice && f.CanSet() {
				f.Set(reflect.MakeSlice(f.Type(), 1, 1))
				if isStructs(f) {
					fill(f.Index(0))
				}
			}
		}
	}
	for key := range int16(kmsg.MaxKey + 1) {
		req := kmsg.RequestForKey(key)
		for version := int16(0); req != nil && version <= req.MaxVersion(); version++ {
			fill(reflect.ValueOf(req).Elem())
			req.SetVersion(version)
			resp := refusalOf(kmsg.RequestForKey(key), kafkawire.Encode(req)[sizeBytes:])
			if resp != nil && (resp.GetVersion() != version || firstError(resp) != unsupportedVersion) {
				t.Errorf("version %d of %s: %+v", version, kmsg.NameForKey(key), resp)
			}
		}
	}
}
