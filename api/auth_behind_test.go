package api

import (
	"bufio"
	"fmt"
	"net/http"
	"testing"
	"time"

	"ayder/api/wire"
	"ayder/test/testkit"
)

func TestAStreamWithAJWTKeepsItsMaxAge(t *testing.T) {
	issuer, tokens := acceptingJWTs(t, "dev@read+write+admin\n", "read")
	f, other := newClusterFixture(t, "auto", tokens), newOtherNode(1)
	f.foreign(other.create(t, "t", 2))
	c, r := f.dial()
	fmt.Fprintf(c, "GET /broker/consume/t/g/0?max_age_ms=1h HTTP/1.1\r\nHost: x\r\nAccept: %s\r\n"+
		"Authorization: Bearer %s\r\n\r\n", wire.LinesType, issuer.Sign("ann", nil))
	resp, err := http.ReadResponse(r, nil)
	testkit.Must(t, err)
	patient := &live{t: t, conn: c, resp: resp, r: bufio.NewReader(resp.Body)}
	f.fallBehind("", time.Minute)
	f.foreign(other.produce(t, "t", "v", ""))
	patient.message(0)
	f.fallBehind("", 2*time.Hour)
	patient.ended("no_leader")
}
