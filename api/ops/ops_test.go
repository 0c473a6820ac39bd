package ops

import (
	"strings"
	"testing"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

const everyKind = `{"idempotency_key":"k","ops":[
	{"produce":{"topic":"t","partition":1,"key":"a","value":{"n":1},"headers":{"h":"1"},"writer":"w","to":"2"}},
	{"put":{"namespace":"n","key_b64":"/w==","value_b64":"","cas":0,"ttl_ms":5}},
	{"delete":{"namespace":"n","key":"d"}}, {"check":{"namespace":"n","key":"c","cas":3}},
	{"commit":{"topic":"t","group":"g","partition":0,"offset":1,"member":"m","generation":2}},
	{"ack":{"topic":"t","group":"g","receipt":"1-0-0-0-1"}}]}`

// Whatever Read accepts, the broker encodes without another look.
func FuzzRead(f *testing.F) {
	if _, err := Read([]byte(everyKind), false); err != nil {
		f.Fatal(err)
	}
	for _, seed := range []string{everyKind, everyKind[:200], `{"ops":[null,1]}`, `{"ops":null}`, "\xef\xbb\xbf{}"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		a, err := Read(body, false)
		if err != nil {
			if in, ok := err.(*problem.InOp); ok && in.Index >= broker.AtomicOpsMax {
				t.Error(err)
			}
			return
		}
		clear(body)
		for _, op := range a.Ops {
			switch _, _, valid := engine.SplitKVKey(op.Key.Full); {
			case valid != (op.Kind == broker.OpPut || op.Kind == broker.OpDelete || op.Kind == broker.OpCheck),
				op.Kind == broker.OpCommit && (op.Partition == nil || !engine.ValidGroup(op.Group)),
				op.Kind == broker.OpProduce && op.Stamp == nil, len(op.Value) > engine.KVValueBytesMax:
				t.Errorf("%+v", op)
			}
		}
	})
}

func BenchmarkRead(b *testing.B) {
	body := []byte(strings.ReplaceAll(`{"ops":[{"produce":{"topic":"t","partition":1,"value":"V"}},`+
		`{"produce":{"topic":"t","partition":2,"value":"V"}},{"put":{"namespace":"n","key":"k","value":"V"}}]}`,
		"V", strings.Repeat("v", 100)))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Read(body, false); err != nil {
			b.Fatal(err)
		}
	}
}
