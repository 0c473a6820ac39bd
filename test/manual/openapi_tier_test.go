package manual

import (
	"fmt"
	"os"
	"path/filepath"

	"ayder/test/testkit"
)

// tiers uploads a topic, by a pattern and then by name, renames its file, removes the claim, and deletes the topic.
func (d *documentTest) tiers() {
	const path = "/broker/topics/tiered.a/tier"
	for _, call := range []documentCall{
		{200, "PUT", "/broker/topics/tiered.*/tier", `{"upload_ms":"1h","local_ms":"7d","local_bytes":"1GB"}`, ""},
		{200, "POST", "/broker/topics/tiered.a/produce?partition=0", "v", ""},
		{200, "PUT", path, "", ""},
		{200, "GET", path, "", ""},
		{200, "PUT", path, `{"upload_ms":10}`, ""},
		{200, "PUT", path, `{"local_ms":"7d","local_bytes":"1GB"}`, ""},
		{400, "PUT", path, `{"local_ms":-1}`, ""},
	} {
		d.call(call)
	}
	var status struct {
		Location string
		Last     uint64 `json:"last_upload_ms"`
	}
	testkit.Eventually(d, "an upload", func() bool {
		r := d.send("GET", path, "", "")
		return r.JSON(&status) == nil && status.Last > 0
	})
	files, _ := filepath.Glob(status.Location + "/*/*.parquet")
	testkit.Must(d, os.Rename(files[0], filepath.Join(filepath.Dir(files[0]), "0000000007-undone.parquet")))
	testkit.Must(d, os.RemoveAll(filepath.Join(status.Location, "..", "..", "_owners")))
	for _, call := range []documentCall{
		{409, "POST", path + "/prune", "", ""},
		{200, "POST", "/broker/topics/tiered.b/produce?partition=0", "v", ""},
		{200, "PUT", path, `{"local_bytes":"1B"}`, ""}, // it is paused, so its eviction is held up
		{200, "GET", "/broker/tiers", "", ""},
		{200, "GET", path, "", ""},
		{200, "GET", "/broker/topics/tiered.a", "", ""},
		{200, "PUT", path, `{"local_bytes":0}`, ""},
		{200, "POST", path + "/resume", "", ""},
		{200, "POST", path + "/prune", "", ""},
		{200, "DELETE", path, "", ""},
		{200, "DELETE", "/broker/topics/tiered.a", "", ""},
		{200, "GET", "/broker/tiers?pattern=tiered.*", "", ""},
		{200, "DELETE", "/broker/topics/tiered.*/tier", "", ""},
	} {
		d.call(call)
	}
	d.eviction()
}

// eviction leaves a topic with an evicted message, for the backup's list, and gives up another.
func (d *documentTest) eviction() {
	const path = "/broker/topics/evicted"
	d.call(documentCall{200, "POST", path + "/produce?partition=0", "v", ""})
	d.call(documentCall{200, "PUT", path + "/tier", `{"local_bytes":"1B"}`, ""})
	testkit.Eventually(d, "an eviction", func() bool {
		var status struct{ Evicted bool }
		r := d.send("GET", path+"/tier", "", "")
		return r.JSON(&status) == nil && status.Evicted
	})
	d.call(documentCall{200, "GET", path, "", ""})
	d.call(documentCall{200, "GET", "/broker/topics", "", ""})
	d.call(documentCall{409, "DELETE", path + "/tier", "", ""})

	d.call(documentCall{200, "POST", path + "/produce?partition=0", "lost", ""})
	var status struct {
		Location   string
		Partitions []struct {
			Local uint64 `json:"local_offset"`
		}
	}
	testkit.Eventually(d, "another eviction", func() bool {
		r := d.send("GET", path+"/tier", "", "")
		return r.JSON(&status) == nil && status.Partitions[0].Local == 2
	})
	files, _ := filepath.Glob(status.Location + "/*/*.parquet")
	store := filepath.Join(status.Location, "..", "..")
	testkit.Must(d, os.Rename(store, store+".unmounted"))
	d.call(documentCall{200, "POST", "/broker/search?partial=true", `{"topic":"evicted"}`, ""})
	testkit.Must(d, os.Rename(store+".unmounted", store))
	body := fmt.Sprintf(`{"file":%q}`, files[1])
	d.call(documentCall{409, "POST", path + "/tier/give-up", body, ""})
	testkit.Must(d, os.Rename(files[1], filepath.Join(filepath.Dir(files[1]), "0000000007-undone.parquet")))
	d.call(documentCall{409, "POST", path + "/tier/prune", "", ""})
	d.call(documentCall{200, "GET", "/broker/tiers", "", ""})
	d.call(documentCall{200, "GET", path + "/tier", "", ""})
	d.call(documentCall{200, "POST", path + "/tier/give-up", body, ""})
	d.call(documentCall{200, "POST", path + "/tier/prune", "", ""})
}
