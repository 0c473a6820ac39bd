package console_test

import "testing"

// A dialog does what it says, to the thing that it names.

// A limit that a topic does not set comes from the policy for all topics, and a partition's own goes before both.
func TestRetentionPreviewKnowsAllPolicies(t *testing.T) {
	s := ownServer(t)
	post(t, s, "/broker/topics", `{"name":"t","partitions":2,"max_bytes":1073741824}`)
	post(t, s, "/broker/retention", `{"topic":"*","max_bytes":1}`)
	post(t, s, "/broker/retention", `{"topic":"t","partition":1,"max_bytes":1073741824}`)
	post(t, s, "/broker/topics/t/produce-ndjson?partition=0&envelope=1", numbered(0, 100))
	post(t, s, "/broker/topics/t/produce-ndjson?partition=1&envelope=1", numbered(0, 50))
	p := newTab(t)
	p.open(s.Addr, "dev", "#/topics/t")
	p.press("Change retention")
	p.sees("No stored message is deleted now.")
	p.fill("Keep per partition at most (MiB)", "")
	p.sees("About 100 of 150 messages")
	p.sees("at most 1 B per partition. Where this topic sets no limit, the policy for all topics applies.")
	p.sees("1 partition has limits of its own")
	p.mustBeClean()
}
