package manual

import (
	"strings"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// routes goes on with a node that has one of everything, and whose other cluster is down.
func (d *documentTest) routes() {
	d.call(documentCall{200, "GET", "/broker/routes", "", ""})
	r := servertest.StartRouted(d.T, 1, "shop. a", servertest.Options{Args: []string{"--tier-to", servertest.TierDir}})
	testkit.Must(d.T, r.Clusters["a"].Kill())
	d.c = testkit.Connect(d.T, r.Clusters["main"].Nodes[0].Addr())
	for _, call := range []documentCall{
		{200, "GET", "/broker/routes?check=1", "", ""},
		{503, "GET", "/broker/topics/shop.t", "", ""},
		{307, "GET", "/broker/topics/shop.t", "", "Ayder-Forward: 0"},
		{200, "POST", "/broker/topics/t/produce?partition=0", "{}", ""},
		{200, "POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":1}`, ""},
		{200, "PUT", "/broker/topics/t/tier", "", ""},
		{201, "PUT", "/broker/queues/t/g", "", ""},
		{201, "PUT", "/v1/stream/s", "", ""},
		{201, "POST", "/broker/pipelines", `{"name":"p","query":{"source":{"topic":"t"}},"into":"rows"}`, ""},
		{201, "PUT", "/broker/schedules/s", `{"cron":"0 0 29 2 *","topic":"t"}`, ""},
		{201, "PUT", "/broker/links/l", `{"remote":"a","push":"t","into":"shop.t","paused":true}`, ""},
		{200, "POST", "/broker/topics/t/link-open", `{"link":"l","history":"h","partitions":1}`, ""},
	} {
		d.call(call)
	}
	for list := range strings.FieldsSeq("topics groups queues streams pipelines schedules links runners edges tiers") {
		d.call(documentCall{200, "GET", "/broker/" + list + "?clusters=all", "", ""})
	}
}
