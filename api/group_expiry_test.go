package api

import (
	"fmt"
	"testing"
)

func TestEveryUseKeepsAGroup(t *testing.T) {
	for _, loops := range []int{1, 4} {
		f := newFixture(t, "auto", func(o *settings) { o.Loops = loops })
		call := func(method, path, body string) map[string]any {
			t.Helper()
			status, m := f.call(method, path, body)
			if status != 200 {
				t.Fatal(path, status, m)
			}
			return m
		}
		commit := func(group string) {
			call("POST", "/broker/commit", `{"topic":"t","group":"`+group+`","partition":0,"offset":1}`)
		}
		f.create(2)
		call("POST", "/broker/topics/t/produce-ndjson?partition=0", "{}\n{}")
		groups := []string{
			"unused", "page", "other", "topic", "cursor", "query", "commit", "reset", "visit", "stream", "wait",
		}
		for _, group := range groups {
			commit(group)
		}
		stream, r := f.dial()
		fmt.Fprint(stream, "GET /broker/consume/t/stream/0 HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer dev\r\n"+
			"Accept: text/event-stream\r\n\r\n")
		if line, err := r.ReadString('\n'); line != "HTTP/1.1 200 OK\r\n" {
			t.Fatal(line, err)
		}
		waiting, _ := f.dial()
		fmt.Fprint(waiting, get("/broker/consume/t/wait/0?offset=2&wait_ms=30000"))
		f.awaitWaiting(1)
		cursor := call("GET", "/broker/consume/t/cursor", "")["cursor"]
		for range 3 { // together longer than the retention
			call("GET", "/broker/consume/t/page/0", "")
			call("GET", "/broker/consume/t/other/1", "")
			call("GET", "/broker/consume/t/topic", "")
			call("GET", fmt.Sprint("/broker/consume/t/cursor?cursor=", cursor), "")
			call("POST", "/broker/query", `{"source":{"topic":"t","group":"query","offsets":{"0":2}}}`)
			commit("commit")
			call("POST", "/broker/groups/reset/reset", `{"topic":"t","to":"earliest"}`)
			call("POST", "/broker/groups/visit/join", `{"member":"m","topics":["t"]}`)
			call("POST", "/broker/groups/visit/leave", `{"member":"m"}`)
			for range 15 {
				if err := f.broker.SweepGroups(); err != nil {
					t.Fatal(err)
				}
			}
		}
		if f.waiting() == 0 { // the machine is so slow that the long poll has ended
			groups = groups[:len(groups)-1]
		}
		for _, group := range groups {
			if status, _ := f.call("GET", "/broker/groups/"+group, ""); (status == 404) != (group == "unused") {
				t.Errorf("%d loops, group %s: %d", loops, group, status)
			}
		}
	}
}
