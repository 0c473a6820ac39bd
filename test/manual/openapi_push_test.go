package manual

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"ayder/test/testkit"
)

func pushFlags(t *testing.T) []string {
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(receiver.Close)
	return append(testkit.MustPushFlags(t, "r "+receiver.URL+"\n"+centreRemote(t)), "--push-public")
}

func (d *documentTest) push() {
	const endpoint = "/broker/queues/pushed/g/push"
	d.call(documentCall{200, "POST", "/broker/topics/pushed/produce", "v", ""})
	d.call(documentCall{201, "PUT", endpoint, `{"remote":"r","path":"a","content_type":"text/plain","rate":9.5}`, ""})
	testkit.Eventually(d.T, "a delivery", func() bool {
		return strings.Contains(string(d.send("GET", endpoint, "", "").Body), "last_success_ms")
	})
	for _, call := range []documentCall{
		{200, "PUT", endpoint, `{"concurrency":1,"timeout_ms":1000,"rotate_secret":true,"paused":true}`, ""},
		{200, "PUT", endpoint, `{"pass_headers":true,"unchanged_headers":["x-signature"]}`, ""},
		{200, "PUT", endpoint, `{"url":"https://receiver.invalid"}`, ""}, // paused and without jobs: never resolved
		{200, "GET", endpoint, "", ""},
		{200, "DELETE", endpoint, "", ""},
		{404, "GET", endpoint, "", ""},
	} {
		d.call(call)
	}
}
