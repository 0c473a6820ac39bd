package manual

import (
	"encoding/json"

	"ayder/test/testkit"
)

// changes has a series of polls outlast a deleted topic and a new one.
func (d *documentTest) changes() {
	const group, header = "/broker/groups/changes/", "Ayder-Assignment: changes"
	const poll = group + "poll?member=m&after="
	d.call(documentCall{201, "POST", "/broker/topics", `{"name":"changes.old","partitions":1}`, ""})
	d.call(documentCall{200, "POST", group + "join", `{"member":"m","pattern":"changes.*","session_ms":300000}`, ""})
	d.call(documentCall{200, "POST", group + "heartbeat", `{"member":"m"}`, header})
	d.call(documentCall{200, "POST", poll + "start", `{"offsets":[]}`, header})
	var first struct{ Page string }
	testkit.Must(d, json.Unmarshal(d.send("GET", poll+"start", "", header).Body, &first))
	d.call(documentCall{200, "DELETE", "/broker/topics/changes.old", "", ""})
	d.call(documentCall{201, "POST", "/broker/topics", `{"name":"changes.new","partitions":1}`, ""})
	d.call(documentCall{200, "POST", "/broker/topics/changes.new/produce", "1", ""})
	d.call(documentCall{200, "GET", poll + first.Page + "&wait_ms=30000", "", header})
}
