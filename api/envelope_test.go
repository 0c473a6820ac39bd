package api

import (
	"encoding/json"
	"strings"
	"testing"
)

// messageLines are the messages of a topic's first partition, exactly as a consumer gets them.
func (f *fixture) messageLines(topic, query string) (lines string) {
	f.t.Helper()
	var page struct{ Messages []json.RawMessage }
	f.decode(&page, "GET", "/broker/consume/"+topic+"/g/0"+query, "")
	for _, m := range page.Messages {
		lines += string(m) + "\n"
	}
	return lines
}

func TestConsumedMessagesAreEnvelopes(t *testing.T) {
	f := newFixture(t, "auto")
	f.call("POST", "/broker/topics/t/produce?partition=0&ts_ms=1", `{"a": "é"}`)
	f.call("POST", "/broker/topics/t/produce?partition=0&ts_ms=2&key=", "")
	f.call("POST", "/broker/topics/t/produce?partition=0&ts_ms=3&key=%ff", "\x00\xfe",
		"X-Ayder-H-Bytes", "\xfd", "X-Ayder-H-Text_b64", "YQ==")
	want := f.messageLines("t", "")
	if !strings.Contains(want, `{"Bytes_b64":"/Q==","Text_b64":"YQ=="}`) {
		t.Fatal(want)
	}
	for topic, query := range map[string]string{"text": "", "bytes": "?encoding=b64"} {
		f.produceEnveloped(topic, 0, f.messageLines("t", query))
		if got := f.messageLines(topic, ""); got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
		stored := func(topic string) uint64 { return f.broker.Engine().Topic([]byte(topic)).Partition(0).Bytes() }
		if stored(topic) != stored("t") {
			t.Errorf("%d bytes became %d", stored("t"), stored(topic))
		}
	}
}

func TestEnvelopesOfOtherTools(t *testing.T) {
	f := newFixture(t, "auto")
	const kcat = `{"topic":"x","partition":3,"offset":9,"tstype":"create","ts":17,"broker":1,`
	f.produceEnveloped("t", 0,
		kcat+`"headers":["a","1","b",null],"key":"k","payload":"{\"n\":1}"}`,
		kcat+`"key":null,"payload":null}`,
		`{"value":"a","value_b64":"YQ==","key":"","key_b64":"","ts_ms":5}`)
	want := `{"offset":0,"partition":0,"value":"{\"n\":1}","key":"k","ts_ms":17,"headers":{"a":"1","b":""}}
{"offset":1,"partition":0,"value":null,"null":true,"key":null,"ts_ms":17}
{"offset":2,"partition":0,"value":"a","key":"","ts_ms":5}
`
	if got := f.messageLines("t", ""); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	for line, why := range map[string]string{
		`{"value":"","value_b64":"YQ=="}`:            "differ",
		`{"value":1,"ts":1700000000}`:                "cannot be mixed",
		`{"value":1,"payload":"1"}`:                  "cannot be mixed",
		`{"payload":"","headers":["a"]}`:             "alternating",
		`{"payload":"","headers":["a","1","a","2"]}`: "two values",
		`{"value":1,"header_pairs":[["a"]]}`:         "and a value",
		`{"value":1,"header_pairs":[["a","!"]]}`:     "not base64",
	} {
		f.refused("POST", "/broker/topics/t/produce-ndjson?envelope=1", line).want(t, line, 400, "bad_ndjson", why)
	}
}
