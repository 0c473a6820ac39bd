package together

import (
	"fmt"
	"os"
	"regexp"
	"strings"

	"ayder/test/testkit"
)

// busy matches the error of a request that a server asks its client to repeat.
var busy = regexp.MustCompile(`: (429|503) `)

// checkRestored serves a restored directory. It must match the model, and with thenWrite keep a write through a kill.
func (tr *trial) checkRestored(kind string, from *node, dir string, index uint64, thenWrite bool) {
	what := fmt.Sprintf("the server restored from %s (%s) at index %d", from.ID, kind, index)
	tr.spare.LoadDir(os.DirFS(dir))
	tr.startSpare(what)
	tr.await(what+" stays busy", func() error {
		err := tr.compare(tr.spare.Addr, index)
		if err != nil && !busy.MatchString(err.Error()) {
			tr.fatalf("%s differs from the model: %v", what, err)
		}
		return err
	})
	if thenWrite {
		tr.checkWriteSurvives(what)
	}
	tr.killSpare(what)
	tr.counts.add("restores compared: "+kind, 1)
}

// checkWriteSurvives uses the namespace of a survivor's last write, whose index this one takes.
func (tr *trial) checkWriteSurvives(what string) {
	key, value := "/kv/"+tr.load.writers[0].name("kv")+"/"+survivorsKey, "written after the restore"
	tr.await(what+" takes no write", func() error {
		return testkit.Succeeded(testkit.Ask(tr.spare.Addr, "PUT", key, []byte(value)))
	})
	tr.killSpare(what)
	tr.startSpare(what)
	if r, err := testkit.Ask(tr.spare.Addr, "GET", key+"?raw=1", nil); string(r.Body) != value {
		tr.fatalf("%s has lost an acknowledged write in a kill: %.60s, %v", what, &r, err)
	}
	tr.counts.add("writes to a restored server that survived a kill", 1)
}

func (tr *trial) startSpare(what string) {
	tr.must(what+" does not start", tr.spare.Launch())
	tr.await(what+" is not ready", func() error {
		return testkit.Succeeded(testkit.Ask(tr.spare.Addr, "GET", "/ready", nil))
	})
}

func (tr *trial) killSpare(what string) {
	for line := range strings.Lines(tr.spare.Log()) {
		if strings.Contains(line, "level=ERROR") {
			tr.fatalf("%s logs an error: %s", what, line)
		}
	}
	tr.must("the kill of "+what, tr.spare.Kill())
}
