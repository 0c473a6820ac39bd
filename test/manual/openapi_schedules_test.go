package manual

import (
	"strings"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

func (d *documentTest) schedules(server *servertest.Server) {
	const s = "/broker/schedules/pulse"
	const spec = `{"cron":"@every 1s","zone":"UTC","topic":"beat","partition":0,"key":"k","headers":{"a":"b"},"value":1`
	d.call(documentCall{201, "PUT", s, spec + "}", ""})
	testkit.Eventually(d.T, "a tick", func() bool {
		server.Pass(time.Second)
		return strings.Contains(string(d.send("GET", s, "", "").Body), "last_success_ms")
	})
	for _, call := range []documentCall{
		{200, "GET", "/broker/schedules", "", ""},
		{200, "PUT", s, spec + `,"paused":true}`, ""},
		{200, "GET", s, "", ""},
		{200, "POST", s + "/run", "", ""},
		{200, "GET", "/broker/schedules?limit=1&after=a", "", ""},
		{200, "GET", "/broker/runners", "", ""},
		{200, "PUT", s, `{"cron":"* * * ? * 1-7","topic":"beat","skip_if_busy":"w"}`, ""},
		{409, "POST", s + "/run", "{}", ""},
	} {
		d.call(call)
	}
	testkit.Eventually(d.T, "a skipped tick", func() bool {
		server.Pass(time.Second)
		return strings.Contains(string(d.send("GET", s, "", "").Body), `"skipped":`)
	})
	for _, call := range []documentCall{
		{200, "GET", s, "", ""},
		{200, "GET", "/broker/schedules", "", ""},
		{200, "GET", "/broker/runners", "", ""},
		{200, "DELETE", s, "", ""},
		{404, "GET", s, "", ""},
	} {
		d.call(call)
	}
}
