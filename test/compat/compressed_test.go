package compat

import (
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The releases that could not read compressed data are no reason to leave it off in their directories.
func TestTheDirectoryOfAnOldReleaseIsCompressedByDefault(t *testing.T) {
	older, newer := proc.V02.Binary(t), proc.Binary(t)
	t.Parallel()
	g := runAlone(t, older)
	g.Produce("t", 0, []byte("x"))
	crashInto(g, g.Nodes[0], newer)
	var lines []byte
	for n := range 200 {
		lines = fmt.Appendf(lines, "%q\n", testkit.Counted(n, 300))
	}
	g.MustDo("POST", "/broker/topics/t/produce-ndjson?partition=0", string(lines))
	const metric = "\nayder_batch_compressed_bytes_total "
	if text := string(g.MustDo("GET", "/metrics", "").Body); !strings.Contains(text, metric) ||
		strings.Contains(text, metric+"0\n") {
		t.Error("the batch is not compressed")
	}
}
