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
