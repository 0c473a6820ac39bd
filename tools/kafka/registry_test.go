package kafka

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// Confluent's serializers use a follower with a tenant's token. After the leader is killed, queries and the console's
// search decode their records by the ids alone.
func TestConfluentSerializers(t *testing.T) {
	packages := installed(t, "python")
	if _, err := os.Stat(packages + "/jsonschema"); err != nil {
		t.Skip("the serializers are not installed: remove bin/kafka/python and run tools/kafka/install.sh")
	}
	o := proc.Options{Env: []string{"RF_BEARER_TOKENS=dev:tenant@read+write+admin/acme."}}
	c, addrs := cluster.Prepare(t, 3, o), make([]string, 3)
	for i, n := range c.Nodes {
		n.Options, addrs[i] = withListener(t, n.Options)
	}
	c.Start(c.Nodes...)
	leader := c.Leader()
	follower := c.Others(leader)[0]
	output(t, "", "env", "PYTHONPATH="+packages, "python3", "-B", "drivers/registry.py",
		strings.Join(addrs, ","), "http://"+follower.Addr()+"/registry", "tenant", "acme.")
	t.Run("kafkajs", func(t *testing.T) {
		modules := installed(t, "node") + "/node_modules"
		if _, err := os.Stat(modules + "/@kafkajs/confluent-schema-registry"); err != nil {
			t.Skip("its registry client is not installed: remove bin/kafka/node and run tools/kafka/install.sh")
		}
		output(t, "", "env", "NODE_PATH="+modules, "node", "drivers/registry.cjs",
			"http://"+follower.Addr()+"/registry", "tenant", "acme.")
	})

	testkit.Must(t, leader.Server.Kill())
	client := c.Leader().Process().Connect(t)
	kinds := map[string]string{"acme.avro": "avro", "acme.proto": "proto", "acme.text": "proto", "acme.json": "json"}
	for topic, kind := range kinds {
		for path, body := range map[string]string{
			"/broker/search": fmt.Sprintf(`{"topic":%q}`, topic),
			"/broker/query": fmt.Sprintf(`{"source":{"topic":%q,"decode":{"type":%q,"encoding":"confluent"}}}`,
				topic, kind),
		} {
			r := client.MustDo(t, "POST", path, body) // a search has the record in a string
			if !strings.Contains(strings.ReplaceAll(string(r.Body), `\"`, `"`), `"to":{"city":"Oslo"`) {
				t.Errorf("%s %s: %s", path, body, r.Body)
			}
		}
	}
}
