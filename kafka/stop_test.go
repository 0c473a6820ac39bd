package kafka_test

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/kafka"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// franz-go fails its records if a new connection ends before the response to ApiVersions, or to the request after it.
func TestAStoppingNodeAnswersANewConnectionsFirstRequest(t *testing.T) {
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		s := run(t, o)
		silent, fresh := dial(t, s.kafka), dial(t, s.kafka)
		greeted, used := dial(t, s.kafka), dial(t, s.kafka)
		ask[kmsg.Response](greeted, &kmsg.ApiVersionsRequest{})
		used.metadata(false)
		began, stopped := time.Now(), make(chan error, 1)
		go func() { stopped <- s.Stop() }()
		used.wantEnd("a connection that has had a response")

		_, greeting := try[kmsg.Response](fresh, &kmsg.ApiVersionsRequest{})
		_, first := try[kmsg.Response](fresh, &kmsg.MetadataRequest{})
		_, fetch := try[kmsg.Response](greeted, fetching("t", 0, 0, 600_000))
		if time.Since(began) < kafka.FirstRequestWait { // or else the machine was too slow
			testkit.Must(t, errors.Join(greeting, first, fetch))
		}
		for what, p := range map[string]peer{"fresh": fresh, "greeted": greeted, "silent": silent} {
			p.wantEnd(what)
			testkit.Must(t, p.Close())
		}
		testkit.Must(t, errors.Join(used.Close(), <-stopped))
	})
}
