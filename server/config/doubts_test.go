package config

import (
	"fmt"
	"strings"
	"testing"
)

// warningsOf takes flags and variables, separated by "|".
func warningsOf(t *testing.T, settings string, env ...string) string {
	var args []string
	for s := range strings.SplitSeq(settings, "|") {
		if strings.HasPrefix(s, "AYDER_") {
			env = append(env, s)
		} else {
			args = append(args, s)
		}
	}
	c, err := resolve(args, env...)
	if err != nil {
		t.Errorf("%s: %v", settings, err)
	}
	return strings.Join(c.Warnings(), "\n")
}

func TestPlausibleSlipsAreWarnedOfUntilTheyAreMended(t *testing.T) {
	for _, tt := range []struct{ slip, want, mended string }{
		{"--commit-timeout=30", "as in 30s or 30ms", "--commit-timeout=30ms"},
		{"--compress-after=3600", "which makes 3.6s", "--compress-after=3600000"},
		{"AYDER_GROUP_RETENTION_MS=604800", "which makes 10m4.8s", "AYDER_GROUP_RETENTION_MS=604800000"},
		{"AYDER_KAFKA_JOIN_DELAY_MS=3|--kafka-listen=localhost:1", "3s or 3ms", "AYDER_IDEMPOTENCY_WINDOW_MS=60000"},
		{"--tier-to=d/t|--data-dir=d", "within data-dir", "--tier-to=dt|--data-dir=d"},
		{"--tier-to=t|--backup-to=t/b", "within tier-to", "--tier-to=s3://b/t|--backup-to=s3://b/tb"},
		{"--tier-to=t|--backup-to=b|--tier-keep-deleted=1h", "than backup-keep", "--tier-to=t|--tier-keep-deleted=1h"},
		{"--tier-to=t|--backup-to=b|--backup-key-file=k", "does not encrypt", "--backup-to=b|--backup-key-file=k"},
		{"--tier-to=t|--backup-region=r", "no effect: backup-region", "--tier-to=s3://b|--backup-region=r"},
		{"--tier-to=t|--tier-region=r", "no effect: tier-region", "--tier-to=s3://b|--tier-region=r"},
		{"--tier-to=s3://b|--tier-endpoint=http://t|--backup-region=r", "no effect: backup-region", "--tier-to=s3://b"},
		{"--tier-reread=30d", "without tier-to", "--tier-to=t|--tier-reread=1d"},
		{"--tier-keep-deleted=1h", "without tier-to", "--tier-to=t|--tier-keep-deleted=0"},
		{"--group-retention=3m", "in minutes", "--group-retention=180s"},
		{"--kafka-listen=localhost:1|AYDER_KAFKA_ADVERTISE=$(POD_IP):1", "the $(POD_IP) in it", "--log-level=WARN"},
		{"--kafka-listen=localhost:1|AYDER_KAFKA_RACK=a # zone", "the # in it", "--compress-after=OFF"},
		{"--partitions=1|--partitions=2", "more than once", "AYDER_PARTITIONS=1|--partitions=2"},
		{"--data-dir|--dev", "has no value", "--data-dir=--dev"},
		{"--backup-every=1m", "without backup-to", "--backup-every=1m|--backup-to=vault"},
		{"--backup-to=b/p|--backup-region=r", "without s3://", "--backup-to=s3://b/p|--backup-region=r"},
		{"--backup-to=s3://b|--backup-profile=p", "backup-credentials-file", "--backup-to=s3://b"},
		{"--backup-instance-role", "without backup-to", "--backup-instance-role=false"},
		{"--backup-to=data/vault", "within data-dir", "--backup-to=data-vault"},
		{"--push-public", "signing-key-file", "--push-public=false"},
		{"--kafka-rack=a", "without kafka-listen", "--kafka-rack=a|--kafka-internal-listen=localhost:1"},
		{"--loops=2|--shards=4", "no more than loops", "--loops=4|--shards=4"},
		{"--cors-origin=https://*.example.org", "matches no page", "--cors-origin=*"},
		{"--cors-origin=https://example.org:443", "matches no page", "--cors-origin=http://example.org:443"},
	} {
		if got := warningsOf(t, tt.slip); !strings.Contains(got, tt.want) {
			t.Errorf("%s: %q, want %q", tt.slip, got, tt.want)
		}
		if got := warningsOf(t, tt.mended); got != "" {
			t.Errorf("%s: %q", tt.mended, got)
		}
	}
}

func TestSlipsInAClustersSettings(t *testing.T) {
	const nodes = "node1:127.0.0.1:7000:1,node2:127.0.0.1:8000:1,node3:127.0.0.1:9000:1"
	for settings, want := range map[string]string{
		"--ha-nodes=node1:127.0.0.1:7000:8080":      "8080 is the priority of node1, and its http_port is 7001",
		"--ha-nodes=node1:127.0.0.1:7000:8080:7001": "",
		"--ha-bootstrap-leader|--ha-founder=node2":  "both nodes may create a cluster",
		"--ha-bootstrap-leader|--ha-founder=node1":  "",
	} {
		got := warningsOf(t, settings, clusterOf("node1", nodes)...)
		if !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%s: %q, want %q", settings, got, want)
		}
	}
}

func TestStrayArgumentsAreExplainedWithoutSecrets(t *testing.T) {
	for line, want := range map[string]string{
		"--auto-create false": "write --auto-create=false", "AYDER_BEARER_TOKENS=hush": `"AYDER_BEARER_TOKENS"`,
	} {
		_, err := Parse(strings.Fields(line), none)
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hush") {
			t.Errorf("%s: %s", line, got)
		}
	}
}

func TestMistypedPrefixesAreNamed(t *testing.T) {
	for _, name := range []string{"ADYER_DATA_DIR", "ayder_data_dir", "AYDER-DATA-DIR", "export AYDER_DATA_DIR"} {
		_, got := Unused([]string{name + "=x"})
		if len(got) != 1 || !strings.HasSuffix(got[0], "mean AYDER_DATA_DIR?") {
			t.Errorf("%s: %q", name, got)
		}
	}
	links, got := Unused([]string{"ORDER_PORT=1", "RYDER_PORT=tcp://h:1", "TF_LOOPS=1"})
	if links != nil || got != nil {
		t.Errorf("%q, %q", links, got)
	}
	got = UnusedByClient([]string{"AYDER_SEVER=a", "AYDER_TOKENS=b", "AYDER_TOKEN=c", "AYDER_BIN=d"})
	if fmt.Sprint(got) != "[AYDER_SEVER is ignored; did you mean AYDER_SERVER?]" {
		t.Error(got)
	}
}
