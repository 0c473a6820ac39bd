package api

import (
	"strings"
	"testing"
)

func TestTraceContextIsKept(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		conn, r := f.dial()
		for _, c := range []struct{ topic, route, fields, want string }{
			{"a", "produce?", "", `{"traceparent":"p"}`},
			{"b", "produce?keep_headers=TraceParent&", "traceparent: q\r\n", `{"traceparent":"p"}`},
			{"c", "produce-ndjson?", "TraceState: a\r\ntracestate: b\r\n", `{"traceparent":"p","tracestate":"a,b"}`},
			{"d", "produce?", "tracestate: a\r\nX-Ayder-H-traceparent: own\r\n", `{"traceparent":"own"}`},
		} {
			request := post("/broker/topics/"+c.topic+"/"+c.route+"partition=0", "1")
			request = strings.Replace(request, "Host", "Traceparent: p\r\n"+c.fields+"Host", 1)
			if _, err := conn.Write([]byte(request)); err != nil {
				t.Fatal(err)
			}
			answer(t, r, "POST")
			f.answersWith("GET /broker/consume/"+c.topic+"/g/0", 200, c.want)
		}
	})
}

func TestTraceContextNeverMakesABatchTooLarge(t *testing.T) {
	const path = "/broker/topics/t/produce-ndjson?partition=0"
	f, body := newFixture(t, "auto"), strings.Repeat("1\n", 50_000)
	fields := []string{"traceparent", "p", "tracestate", strings.Repeat("s", 500), "X-Ayder-H-Own", "1"}
	f.expect(200, "POST", path, body, fields...)
	f.answersWith("GET /broker/consume/t/g/0?limit=1", 200, `"headers":{"Own":"1"}`)
	f.expect(413, "POST", path+"&keep_headers=traceparent", body, fields...)
	f.expect(200, "POST", path+"&format=csv", strings.Repeat("a", 250)+"\n"+body[:2*28_000], fields...)
}
