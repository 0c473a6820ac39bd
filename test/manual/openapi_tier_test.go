package manual

import (
	"strings"

	"ayder/test/testkit"
)

// tiers uploads a topic, by a pattern and then by name, and deletes it.
func (d *documentTest) tiers() {
	const path = "/broker/topics/tiered.a/tier"
	for _, call := range []documentCall{
		{200, "PUT", "/broker/topics/tiered.*/tier", `{"upload_ms":"1h"}`, ""},
		{200, "POST", "/broker/topics/tiered.a/produce?partition=0", "v", ""},
		{200, "PUT", path, "", ""},
		{200, "GET", path, "", ""},
		{200, "PUT", path, `{"upload_ms":10}`, ""},
		{400, "PUT", path, `{"local_ms":10}`, ""},
	} {
		d.call(call)
	}
	testkit.Eventually(d, "an upload", func() bool {
		return strings.Contains(string(d.send("GET", path, "", "").Body), `"last_upload_ms"`)
	})
	for _, call := range []documentCall{
		{200, "GET", path, "", ""},
		{200, "GET", "/broker/topics/tiered.a", "", ""},
		{200, "POST", path + "/resume", "", ""},
		{200, "POST", path + "/prune", "", ""},
		{200, "DELETE", path, "", ""},
		{200, "DELETE", "/broker/topics/tiered.a", "", ""},
		{200, "GET", "/broker/tiers?pattern=tiered.*", "", ""},
		{200, "GET", "/broker/tiers?clusters=all", "", ""},
		{200, "DELETE", "/broker/topics/tiered.*/tier", "", ""},
	} {
		d.call(call)
	}
}
