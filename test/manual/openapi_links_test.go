package manual

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// centreRemote starts a server with the compacted topic "all", and returns its line of a remotes file.
func centreRemote(t *testing.T) string {
	centre, token := servertest.Start(t, servertest.Options{}), filepath.Join(t.TempDir(), "token")
	centre.Connect(t).MustDo(t, "POST", "/broker/topics", `{"name":"all","partitions":1,"compact":true}`)
	testkit.Must(t, os.WriteFile(token, []byte("dev"), 0o600))
	return "centre http://" + centre.Addr + " token-file=" + token
}

func (d *documentTest) links() {
	const l, topic = "/broker/links/up", "/broker/topics/linked"
	const spec = `{"remote":"unlisted","push":"linked","into":"all","key_prefix":"k","paused":true}`
	const sender = `{"link":"l","history":"h-1","partitions":1}`
	const page = `{"sender":` + sender + `,"parts":[{"to":{"next":1,"sum":1,"lost":1,"trail":"1.run-a0"}}]}`
	const compacted = `{"link":"l","history":"h-1","partitions":1,"compaction":{}}`
	d.call(documentCall{201, "POST", "/broker/topics", `{"name":"linked","partitions":1}`, ""})
	d.call(documentCall{201, "PUT", l + "2", `{"remote":"centre","pull":"all","into":"linked"}`, ""})
	testkit.Eventually(d.T, "contact, and the warning of compaction", func() bool {
		return strings.Contains(string(d.send("GET", l+"2", "", "").Body), `"warning"`)
	})
	for _, call := range []documentCall{
		{200, "GET", l + "2", "", ""},
		{201, "PUT", l, spec, ""},
		{200, "PUT", l, spec, ""},
		{200, "GET", l, "", ""},
		{200, "GET", "/broker/links", "", ""},
		{409, "POST", l + "/resume", `{"offset":0}`, ""},
		{409, "POST", l + "/resume", `{"from_ts_ms":0}`, ""},
		{200, "POST", l + "/resume", `{}`, ""},
		{200, "DELETE", l, "", ""},
		{200, "DELETE", l + "2", "", ""},
		{404, "GET", l, "", ""},
		{200, "POST", topic + "/link-read?wait_ms=1", `{}`, ""},
		{200, "POST", topic + "/link-open", sender, ""},
		{200, "POST", topic + "/link-open", compacted, ""},
		{200, "POST", topic + "/link-write", page, ""},
		{409, "POST", topic + "/link-write", page, ""},
		{200, "POST", topic + "/link-open", sender, ""},
		{200, "POST", topic + "/link-open", strings.Replace(sender, "h-1", "other-1", 1), ""},
		{200, "GET", "/broker/edges?sort=last_contact_ms&search=link&limit=1", "", ""},
		{200, "GET", "/broker/edges?after=a", "", ""},
		{200, "DELETE", topic + "/edges?name=l", "", ""},
	} {
		d.call(call)
	}
}
