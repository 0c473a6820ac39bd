package docs

import "strings"

// Links to former pages and headings are out there, in bookmarks and in older copies of the manual.

// moved maps the names of former pages to the page that has their content now.
var moved = map[string]string{
	"atomic": "exactly-once", "backup": "repair", "broken-disk": "repair", "client": "command-line",
	"compaction": "api", "compression": "operations", "conditions": "queries", "faq": "concepts",
	"standby": "cluster", "workers": "queues", "writers": "exactly-once",

	"0006-tls-beside-the-loops":            "0006-tls-on-the-loops",
	"0022-wait-for-clients-that-come-back": "0022-when-a-batch-goes",
}

// divided are pages whose content has gone to several others. Each keeps only its headings, with links to the new
// places, so its addresses work on a code host too. They are not in the list of pages, and so not searched.
var divided = []*page{
	{name: "behaviour", file: "docs/behaviour.md"},
	{name: "limits", file: "docs/guide/limits.md"},
}

// renamed has the anchors that a release had for headings that have others now.
var renamed = []struct{ page, former, present string }{
	{"api", "groups", "consumer-groups-and-offsets"},
	{"api", "retention", "retention-and-purging"},
	{"api", "topics", "create-list-and-delete-topics"},
	{"cluster", "a-standby-site", "disaster-recovery-with-a-standby-site"},
	{"cluster", "grow", "add-a-node"},
	{"cluster", "new-certificates", "renew-the-mtls-certificates"},
	{"cluster", "shrink", "remove-a-node"},
	{"cluster", "upgrade", "rolling-upgrade"},
	{"cluster", "when-the-leader-fails", "failover-when-the-leader-fails"},
	{"concepts", "idempotency", "idempotency-and-deduplication"},
	{"continuous-backup", "encrypt-it", "encryption"},
	{"continuous-backup", "restore", "point-in-time-restore"},
	{"continuous-backup", "use-a-bucket", "back-up-to-s3"},
	{"continuous-backup", "watch-it", "monitoring"},
	{"install", "as-a-container", "with-docker-or-kubernetes"},
	{"kafka", "logging-in", "authentication-with-sasl"},
	{"kafka", "moving", "migrating-from-kafka"},
	{"kafka", "settings", "listeners-and-other-settings"},
	{"links", "watch-it", "monitoring"},
	{"links", "when-something-happens", "troubleshooting"},
	{"operations", "prefixes", "authentication"},
	{"operations", "tokens", "authentication"},
	{"queries", "windows-and-late-messages", "pipelines"},
	{"queues", "dead-letters", "dead-letter-queue-dlq"},
	{"queues", "delays", "delayed-messages"},
	{"queues", "settings", "redelivery-and-other-settings"},
	{"queues", "watching", "monitoring"},
	{"repair", "back-up", "make-a-backup"},
	{"testing", "liveness", "the-simulation"},
	{"upgrading", "going-back", "downgrade"},
	{"upgrading", "upgrade-a-cluster", "rolling-upgrade-of-a-cluster"},
}

// withFormerAnchors puts the page's former anchors into the headings that have replaced them.
func (p *page) withFormerAnchors(c *content) *content {
	for _, r := range renamed {
		if r.page == p.name {
			heading := ` id="` + r.present + `">`
			c.html = strings.Replace(c.html, heading, heading+`<span id="`+r.former+`"></span>`, 1)
		}
	}
	return c
}
