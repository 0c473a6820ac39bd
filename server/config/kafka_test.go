package config

import (
	"os"
	"strings"
	"testing"
)

func TestKafkaAddresses(t *testing.T) {
	host, _ := os.Hostname()
	const cluster = "--ha-enabled --ha-node-id a --ha-nodes a:192.0.2.1:7000:1 "
	for args, want := range map[string]string{
		"":                              "",
		"--kafka-listen 127.0.0.1:9092": "127.0.0.1:9092",
		"--dev --kafka-listen :9092":    host + ":9092",
		cluster + "--dev --kafka-listen 0.0.0.0:9092":         "192.0.2.1:9092",
		"--kafka-listen [::1]:9092 --kafka-advertise front:1": "front:1",
		"--kafka-listen :9092":                                "error: loopback only",
		"--kafka-listen 127.0.0.1:0":                          "error: cannot be 0",
		"--kafka-advertise front:1":                           "error: needs kafka-listen",
		"--kafka-listen [::1]:9092 --kafka-advertise :9092":   "error: that clients can connect to",
		"--kafka-tls-listen 127.0.0.1:9093":                   "error: needs tls-cert",
		"--kafka-internal-listen :9094":                       "error: kafka-internal-listen: without tokens",
		"--kafka-internal-advertise front:1":                  "error: needs kafka-internal-listen",
	} {
		c, err := Parse(strings.Fields(args), func(string) string { return "" })
		if err == nil {
			err = c.Resolve()
		}
		fault, fails := strings.CutPrefix(want, "error: ")
		if fails != (err != nil) || (fails && !strings.Contains(err.Error(), fault)) ||
			(!fails && c.Kafka.Advertise != want) {
			t.Errorf("%s: advertises %q, %v; want %s", args, c.Kafka.Advertise, err, want)
		}
	}
}
