package manual

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/textproto"
	"net/url"
	"runtime/trace"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/internal/slow"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The OpenAPI document against the running server: every operation is called, as the lists below say. A call whose
// parameter is not documented is a fault of the list; an answer whose status, media type or member is not documented,
// one of the document or the server. In the end everything that is documented must have been met.

// documentCall is one call and the status that it gets. The path is as it is sent; target says which operation it is
// meant for.
type documentCall struct {
	status int
	method string
	path   string
	body   string
	header string // lines without the CRLF, separated by "; "
}

const batchType = "Content-Type: application/cloudevents-batch+json"

// eventBatch has an event without data for each id.
func eventBatch(source string, ids ...int) string {
	var events []string
	for _, id := range ids {
		events = append(events, fmt.Sprintf(`{"specversion":"1.0","id":"%d","source":%q,"type":"t"}`, id, source))
	}
	return "[" + strings.Join(events, ",") + "]"
}

// singleCalls drive one node.
var singleCalls = []documentCall{
	{201, "POST", "/broker/topics", `{"name":"t","partitions":2,"ttl_ms":0,"max_bytes":0,"mode":"sealed"}`, ""},
	{200, "POST", "/broker/topics", `{"name":"t","partitions":2}`, ""},
	{409, "POST", "/broker/topics", `{"name":"t","partitions":3}`, ""},
	{200, "GET", "/broker/topics", "", ""},
	{200, "GET", "/broker/topics?limit=1&after=a", "", ""},
	{200, "GET", "/broker/topics?consistency=leader", "", ""},
	{200, "GET", "/broker/topics?search=t&sort=-bytes&offset=0", "", ""},
	{200, "GET", "/broker/topics/t?from_ts_ms=1", "", ""},
	{200, "GET", "/broker/topics/t", "", ""},
	{200, "GET", "/broker/topics/t?consistency=leader", "", ""},
	{404, "GET", "/broker/topics/none", "", ""},
	{
		200, "POST",
		"/broker/topics/t/produce?partition=0&key=k&timing=1&ts_ms=1700000000000" +
			"&concern=sync-majority&expected_offset=0",
		"value", "X-Ayder-H-Name_b64: v",
	},
	{200, "POST", "/broker/topics/t/produce?partition=0&idempotency_key=i&timeout_ms=60000", "value", ""},
	{200, "POST", "/broker/topics/t/produce?partition=0&idempotency_key=i", "value", ""},
	{412, "POST", "/broker/topics/t/produce?partition=0&expected_offset=0", "value", ""},
	{
		200, "POST",
		"/broker/topics/t/produce-ndjson?partition=0&key=k&timing=1&ts_ms=1" +
			"&concern=async&expected_offset=2&timeout_ms=60000",
		"1\n2\n", "",
	},
	{
		200, "POST", "/broker/topics/t/produce-ndjson?partition=0&envelope=1&idempotency_key=j",
		`{"value":"\u00ff","headers":{"n":"v"}}` + "\n" + `{"value_b64":"/w==","key_b64":"/w=="}`, "",
	},
	{200, "POST", "/broker/topics/t/produce-ndjson?partition=0&envelope=1&idempotency_key=j", `{"value":"x"}`, ""},
	{400, "POST", "/broker/topics/t/produce-ndjson", "{", ""},
	{200, "POST", "/broker/topics/rows/produce-ndjson?format=csv&text_columns=a&dates=dmy", "a\n1\n", ""},
	{200, "POST", "/broker/topics/rows/produce-ndjson?format=csv&columns=a&skip_lines=1&charset=cp1252", "a\n1\n", ""},
	{
		200, "GET",
		"/broker/consume/t/g/0?offset=0&limit=10&max_bytes=100000&encoding=b64&consistency=leader&wait_ms=1", "", "",
	},
	{200, "GET", "/broker/consume/t/g/0?from_ts_ms=1&limit=1000", "", ""},
	{200, "GET", "/broker/consume/t/g/0?offset=earliest&limit=3", "", "Accept: text/event-stream; Last-Event-ID: 0"},
	{200, "GET", "/broker/consume/t/g/0?offset=0&limit=3", "", "Accept: application/x-ndjson"},
	{304, "GET", "/broker/consume/t/g/0?offset=0&limit=1", "", "If-None-Match: *"},
	{200, "GET", "/broker/consume/t/g?offset=earliest&limit=9&max_bytes=9999&encoding=b64&consistency=leader", "", ""},
	{200, "GET", "/broker/consume/t/g?offset=-1&timeout_ms=1&linearizable_timeout_ms=1", "", ""},
	{200, "GET", "/broker/consume/t/g?from_ts_ms=1&wait_ms=1&cursor=AgIDAA", "", ""},
	{200, "GET", "/broker/consume/t/g?limit=1", "", "Accept: text/event-stream; Last-Event-ID: AgIDAA"},
	{200, "GET", "/broker/consume/t/g?offset=0&limit=1", "", "Accept: application/x-ndjson"},
	{200, "GET", "/broker/consume/t/g?key=k&any_key=k&key_prefix=k&header=a:b", "", ""},
	{200, "GET", "/broker/consume/t/g/0?key=k&any_key=k&key_prefix=k&header=a:b", "", ""},
	{200, "GET", "/broker/consume/t/g?until=end", "", ""},
	{200, "GET", "/broker/consume/t/g?limit=1&synced=false", "", ""},
	{200, "GET", "/broker/consume/t/g/0?until=end", "", ""},
	{200, "GET", "/broker/consume?pattern=t*&offset=earliest&limit=1&encoding=b64", "", "Last-Event-ID: 0-0"},
	{200, "GET", "/broker/consume?pattern=t*&until=end&key=k&any_key=k&key_prefix=k&header=a:b", "", ""},
	{400, "GET", "/broker/consume?pattern=t*&compress=br", "", ""},
	{200, "GET", "/broker/consume/t/g?offset=latest&compress=gzip", "", "Ayder-Compress: gzip"},
	{200, "GET", "/broker/consume/t/g/0?offset=latest&compress=zstd", "", "Ayder-Compress: zstd"},
	{400, "GET", "/broker/consume/t/g?cursor=x", "", ""},
	{416, "GET", "/broker/consume/t/g/0?offset=999", "", ""},
	{
		200, "POST", "/broker/query?timeout_ms=30000&consistency=leader",
		`{"source":{"topic":"t","partition":0,"limit":1},"transform":{"emit_rows":5}}`, "",
	},
	{
		200, "POST", "/broker/query",
		`{"source":{"topic":"t","group":"g"},"window":{"size_ms":1000},` +
			`"aggregate":{"group_by":["f"],"measures":[{"op":"count"}]}}`,
		"",
	},
	{
		200, "POST", "/broker/join?timeout_ms=30000&consistency=leader",
		`{"left":{"topic":"t","partition":0},"right":{"topic":"t","limit":1},` +
			`"on":{"left_key":"n","right_key":"n"},"join":{"type":"full"}}`,
		"",
	},
	{200, "POST", "/broker/topics/odd/produce?partition=0", `{"n":1e999,"at":"soon"}`, ""},
	{200, "POST", "/broker/topics/odd/produce?partition=0", `{"n":1,"at":1}`, ""},
	{
		200, "POST", "/broker/query",
		`{"source":` + oddSource + `,"aggregate":{"measures":[{"op":"sum","field":"n"}]}}`, "",
	},
	{
		200, "POST", "/broker/join",
		`{"left":` + oddSource + `,"right":` + oddSource + `,"on":{"left_key":"at","right_key":"at"}}`, "",
	},
	{201, "POST", "/broker/schemas", `{"type":"avro","schema_text":"\"string\""}`, ""},
	{200, "POST", "/broker/schemas", `{"type":"avro","schema_text":"\"string\""}`, ""},
	{400, "POST", "/broker/schemas", `{"type":"avro","schema_text":"\"strings\""}`, ""},
	{
		201, "POST", "/broker/schemas",
		`{"type":"proto","schema_text":"syntax = \"proto3\"; message M {} message N {}","message":"N"}`, "",
	},
	{
		201, "POST", "/broker/schemas",
		`{"type":"proto","descriptor_set_b64":"ChoKB20ucHJvdG8iBwoFTW9uZXliBnByb3RvMw=="}`, "",
	},
	{200, "GET", "/broker/schemas?consistency=leader", "", ""},
	{200, "GET", "/broker/schemas/1?consistency=leader", "", ""},
	{200, "GET", "/broker/schemas/2", "", ""},
	{200, "GET", "/broker/schemas/3", "", ""},
	{404, "GET", "/broker/schemas/9", "", ""},
	{200, "POST", "/broker/topics/found/produce?partition=0", "\x00\x00\x00\x00\x01\x02a", ""},
	{200, "POST", "/broker/topics/found/produce?partition=0", "\x00\x00\x00\x00\x01\x7e", ""},
	{200, "POST", "/broker/search?timeout_ms=30000&consistency=leader", `{"topic":"found"}`, ""},
	{200, "POST", "/broker/search", `{"pattern":"fo*","from_ts_ms":1}`, ""},
	{200, "POST", "/broker/query", `{"source":{"pattern":"fo*","topic_field":"t"}}`, ""},
	{200, "POST", "/broker/search", `{"topic":"t","order":"oldest","value_bytes":2}`, ""},
	{200, "POST", "/broker/search", `{"topic":"t","limit":1,"filter":[{"part":"key","op":"exists"}]}`, ""},
	{
		201, "POST", "/broker/pipelines",
		`{"name":"p","query":{"source":{"topic":"t"}},"into":"rows","into_partition":1}`, "",
	},
	{
		200, "POST", "/broker/pipelines",
		`{"name":"p","query":{"source":{"topic":"t"}},"into":"rows","into_partition":1}`, "",
	},
	{409, "POST", "/broker/pipelines", `{"name":"p","query":{"source":{"topic":"t"}},"into":"rows"}`, ""},
	{
		201, "POST", "/broker/pipelines",
		`{"name":"j","join":{"left":{"topic":"t"},"right":{"topic":"rows"},` +
			`"on":{"left_key":"n","right_key":"n"}},"into":"pairs"}`,
		"",
	},
	{200, "GET", "/broker/pipelines?consistency=leader", "", ""},
	{200, "GET", "/broker/pipelines/p?consistency=leader", "", ""},
	{200, "GET", "/broker/pipelines/j", "", ""},
	{404, "GET", "/broker/pipelines/none", "", ""},
	{200, "POST", "/broker/pipelines/p/pause", "", ""},
	{200, "GET", "/broker/pipelines/p", "", ""},
	{409, "POST", "/broker/pipelines/p/resume", `{"skip_message":true}`, ""},
	{200, "POST", "/broker/pipelines/p/resume", `{"skip_message":false}`, ""},
	{409, "PUT", "/broker/pipelines/p", `{"query":{"source":{"topic":"t"}},"into":"rows"}`, ""},
	{
		200, "PUT", "/broker/pipelines/p",
		`{"name":"p","query":{"source":{"topic":"t"}},"into":"rows","into_partition":1,` +
			`"dead_letter_topic":"rows.dead","open_windows":"discard"}`, "",
	},
	{200, "GET", "/broker/pipelines/p", "", ""},
	{200, "DELETE", "/broker/pipelines/j", "", ""},
	{404, "DELETE", "/broker/pipelines/j", "", ""},
	{200, "POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":1}`, ""},
	{
		200, "POST", "/cloudevents/t?partition=1&key=k&timing=1&concern=sync-majority&timeout_ms=60000",
		`{"specversion":"1.0","id":"1","source":"/s","type":"t","dataschema":"s:1","subject":"s",` +
			`"time":"2018-04-05T17:31:00Z","data":1}`,
		"Content-Type: application/cloudevents+json",
	},
	{
		200, "POST", "/cloudevents/t?partition=1&dedupe=0", "bytes",
		"Content-Type: a/b; ce-specversion: 1.0; ce-id: 2; ce-source: /s; ce-type: t",
	},
	{200, "POST", "/cloudevents/t?partition=1&timing=1&concern=sync-majority", eventBatch("/s", 3), batchType},
	{200, "POST", "/cloudevents/t?partition=1", eventBatch("/s", 3), batchType},
	{200, "POST", "/cloudevents/t?partition=1&idempotency_key=e", eventBatch("/s", 3), batchType},
	{200, "POST", "/cloudevents/t", eventBatch("/several", 1, 2, 3, 4, 5, 6, 7, 8), batchType}, // for both partitions
	{400, "POST", "/cloudevents/t", `[{"specversion":"1.0","id":"3","source":"/s"}]`, batchType},
	{415, "POST", "/cloudevents/t", `x`, "Content-Type: application/cloudevents+avro"},
	{
		200, "GET",
		"/cloudevents/t?partition=1&offset=0&limit=10&max_bytes=100000&wait_ms=1&from_ts_ms=0&consistency=leader", "",
		"",
	},
	{200, "GET", "/cloudevents/t?partition=1&limit=1", "", "Accept: text/event-stream; Last-Event-ID: 0"},
	{200, "GET", "/feed/t?consistency=leader", "", ""},
	{200, "GET", "/feed/t?token=1-2&partition=0&cursor=_first&pageSizeHint=10&wait_ms=1&headers=_all", "", ""},
	{200, "GET", "/feed/t?token=1-2&partition=0&cursor=_first&stream=1", "", ""},
	{200, "GET", "/feed/t?n=2&cursor0=_first&event-types=a", "", ""},
	{200, "GET", "/feed/t?n=2&cursor0=_first&skip-event-types=a", "", ""},
	{
		200, "GET",
		"/feed/t/events?token=1-2&partition=0&cursor=_first&pageSizeHint=10&wait_ms=1&headers=_all&consistency=leader",
		"", "",
	},
	{200, "GET", "/feed/t/events?token=1-2&partition=0&cursor=_first&stream=1", "", ""},
	{200, "GET", "/feed/t/events?n=2&cursor0=_first&event-types=a", "", ""},
	{200, "GET", "/feed/t/events?n=2&cursor0=_first&skip-event-types=a", "", ""},
	{400, "GET", "/feed/t/events", "", ""},
	{409, "GET", "/feed/t?token=1-1&partition=0&cursor=_first", "", ""},
	{200, "POST", "/broker/topics/t/partitions", `{"partitions":4}`, ""},
	{409, "POST", "/broker/topics/t/partitions", `{"partitions":3}`, ""},
	{201, "POST", "/broker/topics", `{"name":"latest","partitions":1,"compact":true}`, ""},
	{200, "POST", "/broker/topics/latest/compaction", `{"tombstone_ms":3600}`, ""},
	{200, "POST", "/broker/topics/latest/produce?key=k&null=1", "", ""},
	{200, "GET", "/broker/consume/latest/g/0", "", ""},
	{200, "GET", "/broker/topics/latest", "", ""},
	{200, "GET", "/broker/topics", "", ""},
	{200, "POST", "/broker/retention", `{"topic":"t","partition":0,"ttl_ms":600000,"max_bytes":0}`, ""},
	{200, "POST", "/broker/retention", `{"topic":"*","ttl_ms":600000}`, ""},
	{200, "POST", "/broker/retention", `{"pattern":"t*","ttl_ms":600000}`, ""},
	{200, "GET", "/broker/retention?consistency=leader", "", ""},
	{200, "GET", "/broker/topics/t", "", ""},
	{200, "POST", "/broker/retention", `{"pattern":"t*","ttl_ms":0}`, ""},
	{200, "GET", "/broker/delete-topics?pattern=t*", "", ""},
	{200, "GET", "/broker/delete-topics?pattern=none.*", "", ""},
	{400, "POST", "/broker/delete-topics", `{"pattern":"t*","confirm":"1-0"}`, ""},
	{200, "GET", "/broker/topics/t", "", ""},
	{200, "POST", "/broker/retention", `{"topic":"*","ttl_ms":0}`, ""},
	{200, "POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":1}`, ""},
	{410, "GET", "/broker/consume/t/g/0?offset=0", "", ""},
	{410, "GET", "/feed/t?token=1-4&partition=0&cursor=1-0-0", "", ""},
	{200, "GET", "/broker/consume/t/g/0?offset=1", "", ""},
	{409, "GET", "/broker/consume/t/g/0?offset=2&history=1.1.1.otherother", "", ""},
	{409, "GET", "/cloudevents/t?offset=2&history=1.1.1.otherother", "", ""},
	{200, "POST", "/broker/commit?linger_ms=1", `{"topic":"t","group":"overtaken","partition":0,"offset":0}`, ""},
	{200, "GET", "/broker/consume/t/overtaken/0", "", ""},
	{200, "GET", "/broker/consume/t/overtaken", "", ""},
	{200, "POST", "/broker/groups/overtaken/join", `{"member":"one","topics":["t"]}`, ""},
	{200, "GET", "/broker/groups/overtaken/poll?member=one", "", ""},
	{201, "POST", "/broker/topics", `{"name":"gone","ttl_ms":86400}`, ""},
	{200, "POST", "/broker/retention", `{"topic":"gone","ttl_ms":86400}`, ""},
	{200, "DELETE", "/broker/topics/gone", "", ""},
	{404, "DELETE", "/broker/topics/gone", "", ""},
	{412, "POST", "/kv/ns/absent", "", "If-Match: *; If-None-Match: *"},
	{412, "PUT", "/kv/ns/absent", "", "If-Match: *; If-None-Match: *"},
	{412, "DELETE", "/kv/ns/absent", "", "If-Match: *; If-None-Match: *"},
	{200, "PUT", "/kv/n/k?cas=0&ttl_ms=600000&timing=1&concern=sync-majority&timeout_ms=60000", "value", ""},
	{200, "POST", "/kv/n/l?cas=0&ttl_ms=0&timing=1&concern=sync-majority&timeout_ms=60000", "value", ""},
	{200, "PUT", "/kv/n/b%FF", "value", ""},
	{200, "PATCH", "/kv/m/c?increment=2&cas=0&ttl_ms=600000&timing=1&concern=sync-majority&timeout_ms=60000", "", ""},
	{200, "PATCH", "/kv/m/c?increment=-1&idempotency_key=abcdefghijkl.1", "", "Ayder-Session: first"},
	{200, "PATCH", "/kv/m/c?increment=-1&idempotency_key=abcdefghijkl.1", "", "Ayder-Session: retry_ms=1"},
	{409, "PATCH", "/kv/m/c?increment=1&cas=1&history=1.1.0.otherother", "", ""},
	{409, "PATCH", "/kv/n/k?increment=1", "", ""},
	{412, "PATCH", "/kv/ns/absent?increment=1", "", "If-Match: *; If-None-Match: *"},
	{409, "PUT", "/kv/n/k?cas=9", "value", ""},
	{409, "PUT", "/kv/n/k?cas=1&history=1.1.0.otherother", "value", ""},
	{409, "POST", "/kv/n/k?cas=1&history=1.1.0.otherother", "value", ""},
	{409, "DELETE", "/kv/n/k?cas=1&history=1.1.0.otherother", "", ""},
	{200, "GET", "/kv/n/k?raw=1&history=1.1.0.otherother", "", `If-None-Match: "1"`},
	{200, "GET", "/kv/n/k?raw=0&consistency=leader", "", ""},
	{200, "GET", "/kv/n/k?raw=1", "", ""},
	{304, "GET", "/kv/n/k?raw=1", "", `If-None-Match: "1"`},
	{404, "GET", "/kv/n/none", "", ""},
	{200, "GET", "/kv/n/k/meta?consistency=leader", "", ""},
	{200, "GET", "/kv/n?prefix=k&after=a&limit=10&consistency=leader", "", ""},
	{200, "GET", "/kv/n?limit=1", "", ""},
	{200, "GET", "/kv/n?limit=2", "", ""},
	{200, "GET", "/kv/n?limit=1&after=b", "", ""},
	{200, "GET", "/kv/n?watch=1", "", ""},
	{200, "DELETE", "/kv/n/l?cas=1&timing=1&concern=sync-majority&timeout_ms=60000", "", ""},
	{200, "GET", "/broker/groups?limit=10&after=a&consistency=leader", "", ""},
	{200, "GET", "/broker/groups/g?consistency=leader", "", ""},
	{200, "GET", "/broker/groups?search=g&topic=t&sort=-lag&offset=0&whole_topics=1", "", ""},
	{200, "GET", "/broker/groups/g?whole_topics=1", "", ""},
	{200, "POST", "/broker/groups/g/commit?linger_ms=1", `{"offsets":[{"topic":"t","partition":0,"offset":0}]}`, ""},
	{200, "POST", "/broker/groups/g/reset", `{"topic":"t","to":"earliest","dry_run":true}`, ""},
	{200, "POST", "/broker/groups/g/reset", `{"topic":"t","partition":0,"to":"latest"}`, ""},
	{200, "POST", "/broker/groups/g/reset", `{"topic":"t","to":{"offset":0}}`, ""},
	{200, "POST", "/broker/groups/g/reset", `{"pattern":"t","to":"earliest","dry_run":true}`, ""},
	{200, "POST", "/broker/groups/m/join", `{"member":"one","topics":["t"],"session_ms":300000}`, ""},
	{200, "POST", "/broker/groups/m/join", `{"topics":["t"],"session_ms":300000}`, ""},
	{200, "POST", "/broker/groups/m/heartbeat", `{"member":"one","generation":0}`, ""},
	{
		200, "GET", "/broker/groups/m/poll?member=one&generation=1&limit=5&max_bytes=1000&encoding=b64&wait_ms=10", "",
		"",
	},
	{200, "GET", "/broker/groups/m/poll?member=one", "", ""},
	{200, "GET", "/broker/groups/m/poll?member=one&after=start", "", ""},
	{200, "POST", "/broker/groups/m/poll?member=one&after=start", `{"offsets":[]}`, ""},
	{409, "GET", "/broker/groups/m/poll?member=one&after=0", "", ""},
	{200, "GET", "/broker/groups/m/poll?member=one", "", "Accept: application/vnd.ayder.page"},
	{200, "POST", "/broker/groups/m/poll?member=one", `{"offsets":[]}`, "Accept: application/vnd.ayder.page"},
	{200, "GET", "/broker/consume/t/m/0", "", "Accept: application/vnd.ayder.page"},
	{200, "GET", "/broker/groups/m/poll?member=one&limit=1&compress=gzip", "", "Ayder-Compress: gzip"},
	{200, "POST", "/broker/groups/m/poll?member=one&limit=1&compress=gzip", `{"offsets":[]}`, "Ayder-Compress: gzip"},
	{200, "GET", "/broker/consume/t/m/0?offset=earliest&stream_ms=10", "", "Accept: application/vnd.ayder.page"},
	{200, "GET", "/broker/groups/m/poll?member=one&after=start&stream_ms=10", "", "Accept: application/vnd.ayder.page"},
	{
		200, "POST", "/broker/groups/m/poll?member=one&after=start&stream_ms=10", `{"offsets":[]}`,
		"Accept: application/vnd.ayder.page",
	},
	{
		200, "POST", "/broker/groups/m/poll?member=one&generation=1&limit=5&max_bytes=1000&encoding=b64&wait_ms=10",
		`{"offsets":[]}`, "",
	},
	{200, "POST", "/broker/groups/matching/join", `{"pattern":"t*","session_ms":300000}`, ""},
	{200, "GET", "/broker/groups/matching", "", ""},
	{200, "POST", "/broker/groups/late/join", `{"topics":["t"],"start":"latest"}`, ""},
	{200, "POST", "/broker/topics/nulls/produce?null=1", "", ""},
	{200, "POST", "/broker/groups/n/join", `{"member":"one","topics":["nulls"],"session_ms":300000}`, ""},
	{200, "GET", "/broker/groups/n/poll?member=one", "", ""},
	{200, "POST", "/broker/queues/nulls/g/take?wait_ms=30000", "", ""},
	{200, "GET", "/broker/groups?limit=1", "", ""},
	{200, "GET", "/broker/groups/m", "", ""},
	{409, "DELETE", "/broker/groups/m", "", ""},
	{409, "POST", "/broker/groups/m/heartbeat", `{"member":"nobody"}`, ""},
	{200, "POST", "/broker/groups/m/leave", `{"member":"one"}`, ""},
	{200, "DELETE", "/broker/groups/g?topic=t", "", ""},
	{200, "DELETE", "/broker/groups/g", "", ""},
	{200, "GET", "/health", "", ""},
	{200, "GET", "/ready", "", ""},
	{200, "GET", "/ready?ignore_full_disk=1", "", ""},
	{200, "GET", "/leader", "", ""},
	{200, "GET", "/metrics", "", ""},
	{200, "GET", "/metrics?totals=1", "", ""},
	{200, "GET", "/metrics_ha", "", ""},
	{200, "GET", "/metrics_ha", "", "Accept: application/json"},
	{200, "GET", "/ha/membership", "", ""},
	{
		409, "POST", "/ha/membership/add",
		`{"node_id":"n","advertise_addr":"127.0.0.1:1","http_addr":"127.0.0.1:2",` +
			`"https_addr":"127.0.0.1:3","priority":1}`,
		"",
	},
	{409, "POST", "/ha/membership/promote", `{"node_id":"n"}`, ""},
	{409, "POST", "/ha/membership/remove", `{"node_id":"n"}`, ""},
	{409, "POST", "/ha/transfer", `{"node_id":"n"}`, ""},
	{200, "GET", "/admin/timing?reset=0", "", ""},
	{200, "POST", "/broker/topics/c/produce?partition=0&durable=1&keep_headers=a", "1", ""},
	{200, "POST", "/broker/topics/c/produce-ndjson?durable=1&keep_headers=a", "1", ""},
	{200, "POST", "/broker/topics/hooks/produce?key_from=json:0&idempotency_key_from=json:1", "[1]", ""},
	{200, "POST", "/broker/topics/hooks/produce?echo=json:0&echo_if=json:1=a&ignore_params=b", "[1]", ""},
	{200, "POST", "/broker/topics/hooks/produce-ndjson?key_from=json:0&idempotency_key_from=json:0", "[1]\n[1]", ""},
	{200, "POST", "/broker/topics/hooks/produce-ndjson?echo=json:0&echo_if=json:1=a&ignore_params=b", "[1]", ""},
	{200, "GET", "/broker/consume/c/g/0?offset=-1&timeout_ms=1&linearizable_timeout_ms=1", "", ""},
	{200, "POST", "/broker/commit?timeout_ms=600000", `{"topic":"c","group":"c","partition":0,"offset":1}`, ""},
	{200, "GET", "/admin/problems?local=0", "", ""},
	{200, "GET", "/admin/host?since=1h", "", ""},
	{200, "GET", "/admin/sealed/status", "", ""},
	{200, "POST", "/admin/compact", "", ""},
	{200, "POST", "/admin/erase", `{"archives":["orders","logs.*"]}`, ""},
	{400, "POST", "/admin/erase", `{"archives":["a b"]}`, ""},
	{200, "POST", "/admin/sealed/gc", `{"max_age_ms":1,"max_bytes":1}`, ""},
	{200, "POST", "/admin/sealed/release", "", ""},
	{200, "POST", "/broker/tickets", `{"url":"/kv/n/k","method":"GET","ttl_ms":1,"end_streams":true}`, ""},
	{307, "GET", "/", "", ""},
	{200, "GET", "/openapi.json", "", ""},
	{200, "GET", "/docs", "", ""},
	{200, "GET", "/docs/errors", "", ""},
	{200, "GET", "/console", "", ""},
	{304, "GET", "/console", "", "If-None-Match: *"},
	{200, "GET", "/console/app.js", "", ""},
	{200, "GET", "/console/console.css", "", ""},
	{200, "GET", "/console/icon.svg", "", ""},
	{200, "GET", "/console/index.html", "", ""},
	{304, "GET", "/console/app.js", "", "If-None-Match: *"},
	{404, "GET", "/console/none", "", ""},
	{200, "GET", "/docs/reference", "", "Accept-Encoding: identity"},
	{304, "GET", "/openapi.json", "", "If-None-Match: *"},
	{304, "GET", "/docs", "", "If-None-Match: *"},
	{304, "GET", "/docs/errors", "", "If-None-Match: *"},
	{304, "GET", "/docs/concepts", "", "If-None-Match: *"},
	{404, "GET", "/docs/none", "", ""},
}

// streamCalls drive Durable Streams.
var streamCalls = []documentCall{
	{201, "PUT", "/v1/stream/j", "[1,2]", "Content-Type: application/json; Stream-TTL: 3600"},
	{200, "PUT", "/v1/stream/j", "", "Content-Type: application/json; Stream-TTL: 3600"},
	{
		201, "PUT", "/v1/stream/fork", "",
		"Stream-Forked-From: /v1/stream/j; Stream-Fork-Offset: -1; Stream-Fork-Sub-Offset: 1; Stream-Closed: true",
	},
	{201, "PUT", "/v1/stream/b", "text", "Stream-Expires-At: 2999-01-01T00:00:00Z"},
	{
		200, "POST", "/v1/stream/b", "\xff",
		"Content-Type: application/octet-stream; Producer-Id: p; Producer-Epoch: 0; Producer-Seq: 0; Stream-Seq: a",
	},
	{204, "POST", "/v1/stream/b", "", "Stream-Closed: true"},
	{200, "GET", "/v1/stream/b", "", ""},
	{304, "GET", "/v1/stream/b", "", "If-None-Match: *"},
	{204, "GET", "/v1/stream/b?offset=now&live=long-poll&cursor=1", "", ""},
	{200, "GET", "/v1/stream/fork?offset=-1&live=sse", "", ""},
	{200, "GET", "/broker/streams?prefix=&after=a&limit=2", "", ""},
	{200, "GET", "/broker/streams/b?offset=0&limit=2", "", ""},
	{200, "GET", "/broker/streams/fork", "", ""},
	{204, "DELETE", "/v1/stream/j", "", ""},
}

// documentTest is one run of the calls.
type documentTest struct {
	*testing.T
	doc        *apiDocument
	c          *testkit.Client
	called     map[string]bool // operations that were answered with success, as "GET /path"
	parameters map[string]bool // parameters that were sent, as "GET /path name"
	statuses   map[string]bool // documented statuses that were met, as "GET /path 200"
}

func TestOpenAPIDocument(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{
		Env:  []string{"RF_BEARER_TOKENS=dev:reader@read:writer@write"},
		Args: append(pushFlags(t), "--tier-to", t.TempDir()),
	})
	c := s.Connect(t)
	d := newDocumentTest(t, c)
	calls := slices.Concat(singleCalls, streamCalls, writerCalls, atomicCalls, sessionCalls, registryCalls, sqlCalls)
	for _, call := range calls {
		d.call(call)
	}
	d.skips()
	d.patterns()
	d.lookups()
	d.changes()
	d.schedules(s)
	d.links()
	d.moves()
	d.tiers()
	d.queues(s)
	d.push()
	d.backup()
	d.profiles()
	d.slowLog(s)
	d.refusals()
	d.routes()
	d.token()
	d.complete()
}

// skips describes pipelines once they have skipped a message of each source, and have met a value of the wrong type.
func (d *documentTest) skips() {
	d.call(documentCall{200, "POST", "/broker/topics/bad/produce?partition=0", "{", ""})
	d.call(documentCall{200, "POST", "/broker/topics/bad/produce?partition=0", `{"n":1,"s":"1"}`, ""})
	for member, what := range map[string]string{
		"unusable": `"query":{"source":{"topic":"bad"},"filter":[{"field":"s","op":"eq","value":1}]}`,
		"right_unusable": `"join":{"left":{"topic":"bad"},"right":{"topic":"bad"},` +
			`"on":{"left_key":"n","right_key":"s"}}`,
	} {
		d.call(documentCall{201, "POST", "/broker/pipelines", `{"name":"s","into":"skips",` + what + `}`, ""})
		testkit.Eventually(d.T, member, func() bool {
			body := string(d.send("GET", "/broker/pipelines/s", "", "").Body)
			return strings.Contains(body, member) && strings.Contains(body, `"lag":0`)
		})
		d.call(documentCall{200, "GET", "/broker/pipelines", "", ""})
		d.call(documentCall{200, "GET", "/broker/pipelines/s", "", ""})
		d.call(documentCall{200, "DELETE", "/broker/pipelines/s", "", ""})
	}
	d.call(documentCall{201, "POST", "/broker/topics", `{"name":"bad-table","compact":true}`, ""})
	d.call(documentCall{201, "POST", "/broker/pipelines", `{"name":"s","into":"skips",` +
		`"query":{"source":{"pattern":"bad-*"}},"dead_letter_topic":"skips.dead"}`, ""})
	d.call(documentCall{200, "GET", "/broker/pipelines/s", "", ""})
	d.call(documentCall{200, "DELETE", "/broker/pipelines/s", "", ""})
}

// patterns deletes a topic with the confirmation of a preview.
func (d *documentTest) patterns() {
	d.call(documentCall{200, "POST", "/broker/groups/fleet/join", `{"pattern":"doomed.*","member":"m"}`, ""})
	d.call(documentCall{200, "GET", "/broker/groups", "", ""})
	d.call(documentCall{200, "POST", "/broker/groups/fleet/leave", `{"member":"m"}`, ""})
	d.call(documentCall{201, "POST", "/broker/topics", `{"name":"doomed.1"}`, ""})
	var preview struct{ Confirm string }
	r := d.send("GET", "/broker/delete-topics?pattern=doomed.*", "", "")
	testkit.Must(d, r.JSON(&preview))
	body := fmt.Sprintf(`{"pattern":"doomed.*","confirm":%q}`, preview.Confirm)
	d.call(documentCall{200, "POST", "/broker/delete-topics", body, ""})
}

// slowLog has a write arrive slowly, beside housekeeping.
func (d *documentTest) slowLog(s *servertest.Server) {
	defer s.Broker().Options().Slow.Begin(slow.Scrub).End()
	request := d.c.AppendRequest(nil, "POST", "/broker/topics/slow/produce", []byte("xy"))
	testkit.Eventually(d, "a slow write", func() bool {
		testkit.Must(d, d.c.Send(request[:len(request)-1]))
		time.Sleep(2 * slow.AfterDefault)
		testkit.Must(d, d.c.Send(request[len(request)-1:]))
		_, err := d.c.Receive("POST")
		testkit.Must(d, err)
		return strings.Contains(string(d.send("GET", "/admin/slow", "", "").Body), `"scrub"`)
	})
	// The rarer members come from an entry that is planted before the server's start, so that no stall explains it.
	const from, to = -int64(time.Second), -int64(time.Second / 2)
	recorder := s.Broker().Options().Slow.NewRecorder()
	recorder.Filled(from, to, slow.Fill{Topic: "slow", Bytes: 1 << 20})
	recorder.Record(&slow.Request{
		Route: "planted", Arrived: from, Read: from, Complete: from, Started: from, Appended: from,
		Committed: to, Answered: to, Done: to + int64(time.Millisecond),
	})
	recorder.EndTurn()
	d.call(documentCall{200, "GET", "/admin/slow", "", ""})
	d.call(documentCall{200, "GET", "/admin/history?since=1h&step=5m&totals=0", "", ""})
}

// profiles meets a trace that is under way by starting one itself: the server runs in this process.
func (d *documentTest) profiles() {
	d.call(documentCall{200, "GET", "/debug/pprof", "", ""})
	d.call(documentCall{200, "GET", "/debug/pprof/heap?gc=1", "", ""})
	d.call(documentCall{200, "GET", "/debug/pprof/threadcreate?debug=1", "", ""})
	d.call(documentCall{400, "GET", "/debug/pprof/heap?seconds=1", "", ""})
	d.call(documentCall{400, "GET", "/debug/pprof/heap?seconds=0", "", ""})
	if trace.Start(io.Discard) == nil {
		defer trace.Stop()
	}
	d.call(documentCall{409, "GET", "/debug/pprof/trace", "", ""})
}

// backup asks for a file of the log, whose name only the server knows.
func (d *documentTest) backup() {
	d.call(documentCall{200, "GET", "/admin/backup", "", ""})
	list := struct{ Pieces []aof.Piece }{}
	r := d.send("GET", "/admin/backup", "", "")
	if err := r.JSON(&list); err != nil || len(list.Pieces) == 0 {
		d.Fatalf("%v %v", r, err)
	}
	file := "/admin/backup/" + list.Pieces[0].Name + "@" + list.Pieces[0].ID
	d.call(documentCall{200, "GET", file + "?offset=8&max_bytes=100", "", ""})
	d.call(documentCall{416, "GET", file + "?offset=1000000000", "", ""})
	d.call(documentCall{410, "GET", file + "0", "", ""})
	d.call(documentCall{400, "GET", "/admin/backup/..@1x", "", ""})
}

// leaderCalls and followerCalls are what three nodes answer otherwise than one does.
var (
	leaderCalls = []documentCall{
		{201, "POST", "/broker/topics", `{"name":"t","partitions":2}`, ""},
		{200, "POST", "/broker/topics/t/produce?partition=0&concern=sync-all", "value", ""},
		{200, "POST", "/broker/topics/t/produce-ndjson?partition=0&concern=sync-all", "1\n", ""},
		{200, "POST", "/cloudevents/t?partition=1&concern=sync-all", eventBatch("/s", 1, 1), batchType},
		{200, "PUT", "/kv/n/k?concern=sync-all", "value", ""},
		{201, "POST", "/broker/schemas", `{"type":"avro","schema_text":"\"string\""}`, ""},
		{201, "POST", "/broker/pipelines", `{"name":"p","query":{"source":{"topic":"t"}},"into":"rows"}`, ""},
		{200, "POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":1}`, ""},
		{200, "GET", "/metrics_ha", "", "Accept: application/json"},
		{200, "GET", "/ha/membership", "", ""},
		{201, "PUT", "/broker/queues/t/g", "", ""},
	}
	followerCalls = []documentCall{
		{200, "GET", "/broker/retention", "", ""},
		{200, "GET", "/broker/queues", "", ""},
		{200, "GET", "/broker/queues/t/g", "", ""},
		{200, "GET", "/broker/topics", "", ""},
		{200, "GET", "/broker/topics/t", "", ""},
		{200, "GET", "/broker/consume/t/g/0?offset=0", "", ""},
		{200, "GET", "/broker/consume/t/g", "", ""},
		{200, "GET", "/feed/t", "", ""},
		{200, "GET", "/cloudevents/t", "", ""},
		{200, "GET", "/feed/t/events?n=2&cursor0=_first", "", ""},
		{200, "POST", "/broker/query", `{"source":{"topic":"t"}}`, ""},
		{
			200, "POST", "/broker/join",
			`{"left":{"topic":"t"},"right":{"topic":"t"},"on":{"left_key":"n","right_key":"n"}}`, "",
		},
		{200, "GET", "/broker/schemas", "", ""},
		{200, "GET", "/broker/schemas/1", "", ""},
		{200, "GET", "/broker/pipelines", "", ""},
		{200, "GET", "/broker/pipelines/p", "", ""},
		{200, "GET", "/broker/groups", "", ""},
		{200, "GET", "/broker/groups/g", "", ""},
		{200, "GET", "/kv/n/k", "", ""},
		{200, "GET", "/kv/n/k/meta", "", ""},
		{200, "GET", "/kv/n", "", ""},
		{200, "GET", "/metrics_ha", "", "Accept: application/json"},
		{200, "GET", "/ready", "", ""},
		{503, "GET", "/leader", "", ""},
	}
)

// memberCalls add and remove a node that never starts.
func memberCalls(addr string) []documentCall {
	return []documentCall{
		{200, "POST", "/ha/membership/add", `{"node_id":"nobody","advertise_addr":"` + addr + `","priority":1}`, ""},
		{409, "POST", "/ha/membership/promote", `{"node_id":"nobody"}`, ""},
		{200, "POST", "/ha/membership/remove", `{"node_id":"nobody"}`, ""},
		{404, "POST", "/ha/membership/remove", `{"node_id":"nobody"}`, ""},
	}
}

func TestOpenAPIDocumentOfACluster(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := servertest.StartCluster(t, 3, servertest.Options{
		// The calls cannot be repeated after an election, so the nodes are patient.
		Args: []string{"--raft-heartbeat-ms=2000", "--raft-election-ms=2000", "--raft-lease-ms=1500"},
		Env:  []string{"RF_HA_FORWARD=0"},
	})
	leader := c.Leader()
	d := newDocumentTest(t, c.Machine(leader).Connect(t))
	for _, call := range slices.Concat(leaderCalls, memberCalls(testkit.MustFreeAddr(t))) {
		d.call(call)
	}
	d.slowLog(c.Machine(leader))
	follower := c.Others(leader)[0]
	testkit.Eventually(t, "the follower has what the leader has", func() bool {
		s, err := c.Status(leader)
		f, errF := c.Status(follower)
		return err == nil && errF == nil && f.Applied >= s.Applied
	})
	d.c = c.Machine(follower).Connect(t)
	for _, call := range followerCalls {
		d.call(call)
	}
	d.redirects()
	for _, member := range []string{
		"Page.role", "QueryResult.role", "JoinResult.role", "KVValue.role", "Produced.acked_nodes",
		"ProducedMany.acked_nodes", "KVChanged.acked_nodes", "Error.leader", "Peer.match_index",
		"ClusterStatus.leader_changes", "SlowEntry.stages.followers_us",
	} {
		if !d.doc.seen[member] {
			t.Errorf("the member %s was never seen", member)
		}
	}
}

// redirects wants the redirects that are documented, and no others.
func (d *documentTest) redirects() {
	d.each(func(name, method string, op map[string]any) {
		path := samplePath(name[len(method)+1:])
		if path == "/" { // it leads to the console, not to the leader
			return
		}
		if d.parametersOf(op)["query consistency"] != nil {
			path += "?consistency=leader"
		}
		responses := op["responses"].(map[string]any)
		if _, documented := responses["307"]; !documented {
			if r := d.send(method, path, "", ""); r.Status == 307 {
				d.Errorf("%s: 307 is not documented", name)
			}
			return
		}
		r := d.send(method, path, "", "")
		d.judge(documentCall{status: 307, method: method, path: path}, name, op, r)
		if to := r.Header.Get("Location"); !strings.HasPrefix(to, "http://") || !strings.HasSuffix(to, path) {
			d.Errorf("%s: Location is %q", name, to)
		}
	})
}

func newDocumentTest(t *testing.T, c *testkit.Client) *documentTest {
	t.Helper()
	r, err := c.Get("/openapi.json")
	if err != nil || r.Status != 200 {
		t.Fatalf("%d %v", r.Status, err)
	}
	doc, err := parseDocument(r.Body)
	testkit.Must(t, err)
	return &documentTest{t, doc, c, map[string]bool{}, map[string]bool{}, map[string]bool{}}
}

// operation finds what is documented about a path.
func (d *documentTest) operation(method, path string) (name string, op map[string]any) {
	segments := strings.Split(path, "/")
	for _, template := range slices.Sorted(maps.Keys(d.doc.at("paths"))) {
		want := strings.Split(template, "/")
		rest := strings.HasSuffix(template, "...}")
		if len(want) != len(segments) && (!rest || len(want) > len(segments)) {
			continue
		}
		fits := true
		for i, w := range want {
			fits = fits && (w == segments[i] || strings.HasPrefix(w, "{"))
		}
		if op = d.doc.at("paths", template, strings.ToLower(method)); fits && op != nil {
			return method + " " + template, op
		}
	}
	return "", nil
}

// call makes a call and judges the answer.
func (d *documentTest) call(q documentCall) {
	d.Helper()
	path, query, _ := strings.Cut(q.path, "?")
	name, op := d.operation(q.method, path)
	if op == nil {
		d.Errorf("%s %s is not documented", q.method, path)
		return
	}
	if strings.Contains(query, "consistency=leader") { // the same calls take all three
		q.header = strings.TrimSuffix("Ayder-Min-Batch-Id: 1; "+q.header, "; ")
		q.path, query = q.path+"&max_age_ms=1000", query+"&max_age_ms=1000"
	}
	d.noteParameters(name, op, query, q.header)
	d.judge(q, name, op, d.send(q.method, q.path, q.body, q.header))
}

func (d *documentTest) send(method, path, body, header string) testkit.Response {
	d.Helper()
	before := d.c.Header
	if header != "" {
		d.c.Header += strings.ReplaceAll(header, "; ", "\r\n") + "\r\n"
	}
	if strings.Contains(path, "watch=1") {
		r := d.watch(path)
		d.c.Header = before
		return r
	}
	r, err := d.c.Do(method, path, []byte(body))
	d.c.Header = before
	if err != nil {
		d.Fatalf("%s %s: %v", method, path, err)
	}
	if strings.EqualFold(r.Header.Get("Connection"), "close") {
		c, err := testkit.Dial(d.c.Conn.RemoteAddr().String())
		if err != nil {
			d.Fatal(err)
		}
		d.c.Close()
		d.c = c
	}
	return r
}

// watch asks for a stream that does not end by itself, and looks at its head.
func (d *documentTest) watch(path string) testkit.Response {
	ctx, cancel := context.WithCancel(d.Context())
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+d.c.Conn.RemoteAddr().String()+path, nil)
	if err != nil {
		d.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer dev")
	r, err := http.DefaultClient.Do(req)
	if err != nil {
		d.Fatal(err)
	}
	defer r.Body.Close()
	return testkit.Response{Status: r.StatusCode, Header: textproto.MIMEHeader(r.Header), Body: []byte("a stream")}
}

// parametersOf lists what is documented of an operation, by "in" and name.
func (d *documentTest) parametersOf(op map[string]any) map[string]map[string]any {
	all := map[string]map[string]any{}
	list, _ := op["parameters"].([]any)
	for _, p := range list {
		m, _ := d.doc.resolve(p.(map[string]any), "")
		all[m["in"].(string)+" "+m["name"].(string)] = m
	}
	return all
}

// noteParameters notes which documented parameters a call has.
func (d *documentTest) noteParameters(name string, op map[string]any, query, header string) {
	documented := d.parametersOf(op)
	values, err := url.ParseQuery(query)
	if err != nil {
		d.Fatal(err)
	}
	for p := range values {
		if documented["query "+p] == nil {
			d.Errorf("%s: the parameter %s is not documented", name, p)
		}
		d.parameters[name+" query "+p] = true
	}
	for line := range strings.SplitSeq(header, "; ") {
		field, _, _ := strings.Cut(line, ":")
		d.parameters[name+" header "+field] = true
	}
}

// judge looks at an answer's status, media type and body.
func (d *documentTest) judge(q documentCall, name string, op map[string]any, r testkit.Response) {
	d.Helper()
	if r.Status != q.status {
		d.Errorf("%s %s: %d, want %d: %.300s", q.method, q.path, r.Status, q.status, r.Body)
		return
	}
	responses := op["responses"].(map[string]any)
	key := fmt.Sprint(r.Status)
	if responses[key] == nil {
		if key = "default"; r.Status < 400 || responses[key] == nil {
			d.Errorf("%s: status %d is not documented", name, r.Status)
			return
		}
	}
	d.statuses[name+" "+key] = true
	d.called[name] = d.called[name] || r.Status < 400
	response, _ := d.doc.resolve(responses[key].(map[string]any), "")
	content, _ := response["content"].(map[string]any)
	media, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	about, documented := content[media].(map[string]any)
	if len(r.Body) > 0 && !documented {
		d.Errorf("%s: %d comes as %q, documented are %v", name, r.Status, media, slices.Sorted(maps.Keys(content)))
		return
	}
	schema, _ := about["schema"].(map[string]any)
	if (media != "application/json" && !strings.Contains(media, "schemaregistry")) ||
		len(r.Body) == 0 || len(schema) == 0 {
		return
	}
	var value any
	if err := json.Unmarshal(r.Body, &value); err != nil {
		d.Errorf("%s: %v", name, err)
		return
	}
	for _, fault := range d.doc.check(schema, value, name+" "+key) {
		d.Errorf("%s %s: %s\n%.500s", q.method, q.path, fault, r.Body)
	}
}

// complete complains about what is documented and was not met.
func (d *documentTest) complete() {
	d.each(func(name, _ string, op map[string]any) {
		for status := range op["responses"].(map[string]any) {
			if !d.statuses[name+" "+status] && !elsewhere(name+" "+status) {
				d.Errorf("%s: the status %s was never met", name, status)
			}
		}
		for p := range d.parametersOf(op) {
			if !strings.HasPrefix(p, "path ") && !d.parameters[name+" "+p] {
				d.Errorf("%s: the parameter %s was never sent", name, p)
			}
		}
	})
	for _, member := range d.doc.unseen() {
		if !elsewhere(member) {
			d.Errorf("the member %s was never seen", member)
		}
	}
}

// each visits every documented operation; path is one that a call has used.
func (d *documentTest) each(visit func(name, method string, op map[string]any)) {
	for _, template := range slices.Sorted(maps.Keys(d.doc.at("paths"))) {
		for method := range d.doc.at("paths", template) {
			method = strings.ToUpper(method)
			visit(method+" "+template, method, d.doc.at("paths", template, strings.ToLower(method)))
		}
	}
}

// elsewhere reports whether other tests meet something: those of a cluster, of its faults, of a disk's.
func elsewhere(what string) bool {
	return slices.ContainsFunc(clusterOnly, func(suffix string) bool {
		return strings.HasSuffix(what, suffix) || strings.HasPrefix(what, suffix)
	})
}

// clusterOnly is what a single healthy node does not show.
var clusterOnly = []string{
	" 307", "GET /ready 503", " default", "POST /ha/", "Member", "Peer.", ".acked_nodes", "Error.committed",
	"Error.leader", "Page.role", ".role", "Readiness.reason", "GET /leader 503",
	"BackupList.incomplete", "ClusterStatus.leader_changes", "ClusterStatus.cluster_id", "Error.uncertain",
	".batching_us", ".own_disk_us", ".followers_us", "SlowEntry.follower",
	"HistoryPeriod.quota", "HistoryPeriod.steal", ".findings[].advice", // these depend on the host
	"} 200.cluster", "Shown.cluster", // these share their schemas with the items of lists
	".deleted_topics",                     // this takes a read that is held up, as in package api
	".expiring",                           // this takes a bucket with a lifecycle rule, as in package tier
	"/prune 200.warning",                  // this takes a restored log
	".late", ".at_risk", ".skipped_at_ms", // these take hours of a failing tier store, as in package integration
	"/tier 200.deleted", ".tiers[].partitions", // the list and the status share a schema
}

// oddSource has a number that no sum holds, and a time that is none.
const oddSource = `{"topic":"odd","decode":{"time_fields":["at"]}}`
