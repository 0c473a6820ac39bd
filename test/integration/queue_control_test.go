package integration

import (
	"regexp"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
)

func TestAQueueIsControlledThroughAFollower(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, slowToElect)
	followers := c.Others(c.Leader())
	addr := followers[0].Addr()
	queue := func(want, verb string, args ...string) (receipt string) {
		t.Helper()
		out := clitest.Must(t, addr, "", append([]string{"queue", verb, "t", "g"}, args...)...)
		if !strings.Contains(out, want) {
			t.Fatalf("%s %v: %s", verb, args, out)
		}
		return regexp.MustCompile(`(\w+-){4}\w+`).FindString(out)
	}
	queue("", "take", "--wait", "1ms")
	c.MustDo("POST", "/broker/topics/t/produce-ndjson?partition=0", "0\n1\n2\n3\n")
	queue(`"count":1`, "reject", queue(`"value":"0"`, "take"), "--reason", strings.Repeat("trace\n", 5000))
	queue(`"count":1`, "release", queue(`"value":"1"`, "take"))
	queue(`"count":1`, "cancel", "0", "3")
	queue(`"paused":true`, "pause")

	c.Lead(followers[1])
	clitest.Await(t, addr, []string{"queue", "jobs", "t", "g", "--state", "dead"}, 0, "rejected: trace")
	if queue("", "take") != "" {
		t.Error("the next leader does not keep the pause")
	}
	queue(`"paused":false`, "resume")
	queue(`"attempt":1`, "take")
	queue(`"count":1`, "redrive", "0")
	queue(`"count":0`, "redrive")
	queue(`"count":3`, "purge")
}
