package console_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// questions were asked in public about Kafka or NATS. Each has its asker's terms, without the name of the product, and
// the pages that answer it. The sources are questions of stackoverflow.com, and issues on github.com.
var questions = []struct{ source, query, pages string }{
	{"33537950", "how to delete a topic", "api"},
	{"16284399", "is there a way to purge a topic", "api"},
	{"29791268", "how to change start offset for topic", "api command-line"},
	{"29647656", "strategy to avoid duplicate messages in consumer", "concepts exactly-once clients"},
	{"33677871", "is it possible to add partitions to an existing topic", "api concepts"},
	{"29511521", "is key required when sending messages", "concepts api"},
	{"39131465", "how does an offset expire for a consumer group", "concepts reference-consuming"},
	{"28586008", "delete message after consuming it", "queues concepts"},
	{"51630260", "connect to kafka running in docker", "kafka deploy"},
	{"Parsely/pykafka#601", "consume the last x messages of a topic", "command-line"},
	{"Hurence/logisland#158", "retrieve lag and offsets of a consumer", "api command-line reference-consuming"},
	{"wurstmeister/kafka-docker#532", "enable SASL authentication between broker and client", "kafka"},
	{"nats-io/nats.java#342", "increase the upper limit of a single message", "reference-producing concepts"},
	{"nats-io/jetstream#417", "does it support message delay", "queues"},
	{"nats-io/stan.js#180", "redelivering limit", "queues"},
	{"nats-io/nats-server#2477", "how to backup whole server", "repair continuous-backup"},
	{"nats-io/nats-server#2935", "keep cluster working during rolling upgrade", "upgrading cluster"},
	{"nats-io/nats-server#3517", "cluster with slow disk OOM", "operations reference-memory"},
	{"nats-io/nats-server#4308", "how nodes work in a cluster", "cluster concepts"},
	{"nats-io/nats-server#5564", "messages not deleted after max deliver attempts", "queues"},
}

// Any edit of the manual moves the ranks a little, so two questions may miss.
func TestManualSearchAnswersRealQuestions(t *testing.T) {
	p, s := newTab(t), server(t)
	p.do(chromedp.Navigate("http://" + s.Addr + "/docs"))
	missed := 0
	for _, q := range questions {
		found := p.firstResults(q.query)
		if !slices.ContainsFunc(found, func(url string) bool {
			page, _, _ := strings.Cut(strings.TrimPrefix(url, "/docs/"), "#")
			return slices.Contains(strings.Fields(q.pages), page)
		}) {
			missed++
			t.Logf("%q (%s) finds %s, and none of: %s", q.query, q.source, found, q.pages)
		}
	}
	t.Logf("%d of %d questions have a right page among the first three results", len(questions)-missed, len(questions))
	if missed > 2 {
		t.Fail()
	}

	// These have a part of a word, a title with a heading, another form of a word, and a word that no page has.
	for query, want := range map[string]string{
		"troublesh":                     "/docs/problems",
		"kafka limits":                  "/docs/reference-kafka#limits",
		"compressing":                   "/docs/reference-storage#compressed-batches",
		"compression":                   "/docs/operations#compression",
		"nonesuch maximum message size": "/docs/reference-producing#maximum-message-size",
	} {
		if found := p.firstResults(query); !slices.Contains(found, want) {
			t.Errorf("%q finds %s, and not %s", query, found, want)
		}
	}
	p.firstResults("limits nonesuch")
	p.sees("No page has: nonesuch")
	p.mustBeClean()
}

// firstResults searches the manual, and returns the addresses of up to three results.
func (p *tab) firstResults(query string) []string {
	p.Helper()
	p.run(`const input = document.querySelector('input[type=search]');
		input.value = ` + quoted(query) + `; input.dispatchEvent(new Event('input'))`)
	p.until(`document.querySelector('#results [role=status]').textContent.startsWith('Results')`)
	return strings.Fields(
		p.ask(`[...document.querySelectorAll('#results a')].slice(0, 3).map((a) => a.getAttribute('href')).join(' ')`))
}
