package kafka

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/metrics"
)

func newStats() *metrics.KafkaStats {
	var requests []string
	for _, a := range apis {
		requests = append(requests, a.key.Name())
	}
	return metrics.NewKafkaStats(listenerNames, requests)
}

// Stats returns the totals of each loop, which any goroutine may read.
func (s *Server) Stats() (all []*metrics.KafkaStats) {
	for _, l := range s.loops {
		all = append(all, l.stats)
	}
	return all
}

// count counts a request that has been served, with the first error code of its response.
func (c *conn) count(h header, code int16) {
	request := slices.IndexFunc(apis, func(a api) bool { return a.key == h.key })
	c.loop.stats.Observe(request, code, c.loop.net.Now()-h.began)
}

// firstError returns the first error code in a response, or 0.
func firstError(resp kmsg.Response) int16 {
	produced, ok := resp.(*kmsg.ProduceResponse)
	if !ok {
		return firstErrorIn(reflect.ValueOf(resp).Elem())
	}
	for i := range produced.Topics { // Reflection would be too slow for this one.
		for _, p := range produced.Topics[i].Partitions {
			if p.ErrorCode != 0 {
				return p.ErrorCode
			}
		}
	}
	return 0
}

// firstErrorIn searches a struct. Each kind of response has its codes at other depths, but kmsg names them all alike.
func firstErrorIn(v reflect.Value) (code int16) {
	for i := 0; i < v.NumField() && code == 0; i++ {
		switch f := v.Field(i); {
		case f.Kind() == reflect.Int16 && f.Int() != 0 && v.Type().Field(i).Name == "ErrorCode":
			code = int16(f.Int())
		case isStructs(f):
			for j := 0; j < f.Len() && code == 0; j++ {
				code = firstErrorIn(f.Index(j))
			}
		}
	}
	return code
}

func isStructs(v reflect.Value) bool {
	return v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct
}
