package manual

import (
	"strings"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// queues makes the calls of queue groups, whose receipts only the server knows.
func (d *documentTest) queues(server *servertest.Server) {
	const q = "/broker/queues/jobs/g"
	const twoKeys = `{"key":"ann","value":1}` + "\n" + `{"key":"bob","value":2}`
	for _, call := range []documentCall{
		{200, "POST", "/broker/topics/keys/produce-ndjson?envelope=1", twoKeys, ""},
		{200, "POST", "/broker/topics/keys/produce-ndjson?envelope=1&route=key&idempotency_key=j", twoKeys, ""},
		{200, "POST", "/broker/topics/keys/produce-ndjson?envelope=1&route=key&idempotency_key=j", twoKeys, ""},
		{200, "POST", "/broker/topics/keys/produce?deliver_at_ms=1798221600", "v", ""},
		{200, "POST", "/broker/topics/jobs/produce?partition=0&deliver_at_ms=1&key=k", "v", "X-Ayder-H-Name_b64: v"},
		{200, "POST", "/broker/topics/jobs/produce?partition=0&delay_ms=0", "v", ""},
		{200, "POST", "/broker/topics/jobs/produce-ndjson?partition=0&deliver_at_ms=1", "1\n2\n3\n4\n5\n", ""},
		{200, "POST", "/broker/topics/jobs/produce-ndjson?partition=0&delay_ms=3600000", "1\n", ""},
		{201, "PUT", q, `{"lease_ms":600000,"max_attempts":3,"backoff_ms":600000,"start":"earliest"}`, ""},
		{200, "PUT", q, `{"max_in_flight":2,"ordered":true,"dead_letter_topic":"letters"}`, ""},
		{201, "POST", "/broker/topics", `{"name":"letters","mode":"rocket"}`, ""},
		{201, "POST", "/broker/topics", `{"name":"brief","retain":"unfinished"}`, ""},
		{200, "POST", "/broker/retention", `{"topic":"brief","retain":"unfinished"}`, ""},
		{200, "GET", "/broker/topics/brief", "", ""},
		{200, "GET", "/broker/topics", "", ""},
		{200, "POST", q + "/take?limit=1&wait_ms=1&lease_ms=600000&max_bytes=1000", "", ""},
	} {
		d.call(call)
	}
	for _, verdict := range []string{
		"release?delay_ms=0&", "extend?lease_ms=1&", "ack?", "nack?delay_ms=600000&reason&", "reject?reason&",
	} {
		var got struct{ Messages []struct{ Receipt string } }
		r := d.send("POST", q+"/take?wait_ms=30000", "", "")
		if err := r.JSON(&got); err != nil || len(got.Messages) != 1 {
			d.Fatal(&r, err)
		}
		receipt := got.Messages[0].Receipt
		verb, _, _ := strings.Cut(verdict, "?")
		d.call(documentCall{200, "POST", q + "/" + verdict + "receipt=" + receipt, "", ""})
		d.call(documentCall{409, "POST", q + "/" + verb, `{"receipts":["1-1-1-1-1"]}`, ""})
	}
	testkit.Eventually(d.T, "a dead letter that cannot be written", func() bool {
		return strings.Contains(string(d.send("GET", q, "", "").Body), "dead_letter_error")
	})
	for _, call := range []documentCall{
		{200, "POST", "/broker/queues/jobs/other/take?encoding=b64", "", ""},
		{200, "POST", q + "/take", "", ""},
		{409, "POST", q + "/take?ack=1-1-1-1-1&linger_ms=1", "", ""},
		{200, "GET", "/broker/consume/jobs/g/0", "", ""},
		{200, "POST", "/broker/groups/reader/join", `{"member":"one","topics":["jobs"],"session_ms":300000}`, ""},
		{200, "GET", "/broker/groups/reader/poll?member=one", "", ""},
		{200, "GET", q + "?consistency=leader", "", ""},
		{200, "GET", "/broker/queues?limit=1&after=a&consistency=leader", "", ""},
		{200, "POST", "/broker/queues/missing/g/take?wait_ms=1", "", ""},
		{200, "GET", q + "/jobs?limit=1&after=0-0-0&consistency=leader", "", ""},
		{200, "PUT", q, `{"start":"latest","dead_letter_topic":"jobs.g.dead"}`, ""},
	} {
		d.call(call)
	}
	testkit.Eventually(d.T, "the dead letter", func() bool {
		server.Pass(time.Second) // the pause after a failed attempt
		return strings.Contains(string(d.send("GET", q, "", "").Body), `"dead_letters":1`)
	})
	for _, call := range []documentCall{
		{200, "GET", q + "/jobs?state=dead", "", ""},
		{200, "POST", q + "/redrive", `{"offset":0}`, ""},
		{200, "POST", q + "/redrive", "", ""},
		{200, "POST", q + "/cancel", `{"topic":"jobs","partition":0,"offset":7}`, ""},
		{200, "POST", q + "/pause", "", ""},
		{200, "POST", q + "/resume", "", ""},
		{200, "POST", q + "/purge", "", ""},
		{200, "DELETE", q, "", ""},
		{404, "GET", q, "", ""},
	} {
		d.call(call)
	}
}
