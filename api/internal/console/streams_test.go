package console_test

import (
	"fmt"
	"testing"
)

// toStream creates a stream or appends to it.
func toStream(t *testing.T, s node, method, path, contentType, body string) {
	t.Helper()
	c := s.Connect(t)
	c.Header += "Content-Type: " + contentType + "\r\n"
	r, err := c.Do(method, "/v1/stream/"+path, []byte(body))
	if err != nil || r.Status >= 300 {
		t.Fatalf("%s: %v %v", path, r, err)
	}
}

func TestStreams(t *testing.T) {
	p, s := newTab(t), server(t)
	const path = "chat/a%20b%3F"
	toStream(t, s, "PUT", path, "application/json", `{"id":9007199254740993}`)
	for i := range 50 {
		toStream(t, s, "PUT", fmt.Sprint("bytes/", i), "application/octet-stream", "\xff\xfe")
		toStream(t, s, "POST", path, "application/json", fmt.Sprint(i))
	}
	p.open(s.Addr, "dev", "#/streams/bytes/7")
	p.sees("ff fe")
	p.press("Streams")
	p.press("Next page")
	p.column("Streams", 3, "51")
	p.fill("Path begins with", "bytes/49")
	p.column("Streams", 0, "bytes/49")
	p.fill("Path begins with", "chat/")
	p.press("chat/a b?")
	p.sees("50 of 51 appends")
	p.openFirst()
	p.sees("id: 9007199254740993")
	p.press("Last")
	p.sees("1 of 51 appends")
	toStream(t, s, "POST", path, "application/json", `"meanwhile"`)
	p.sees("meanwhile")
	p.press("Delete")
	p.fill("Type chat/a b? to confirm", "chat/a b?")
	p.press("Delete the stream")
	p.sees("Stream chat/a b? is deleted.")

	const stray = "../../broker/topics/orders" // A browser would resolve the dots, and delete the topic.
	post(t, s, "/broker/topics", `{"name":"orders"}`)
	p.view("#/streams/" + stray)
	p.sees("A stream's path must be")
	p.hold("/broker/streams/")
	p.press("Delete")
	p.release()
	if p.ask(`document.querySelector("dialog")`) != "null" {
		t.Error("it offers to delete what it could not read as a stream")
	}
	mustSay(t, s, "/broker/topics/orders", `"ok":true`)
	p.mustBeClean()
}
