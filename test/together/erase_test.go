package together

import "regexp"

var markPattern = regexp.MustCompile(`\(v\d+\.\d+\)`)

// erase has a node rewrite its files without what is deleted, and reports whether it says that nothing of that is left.
func (tr *trial) erase(n *node) bool {
	var answer struct{ Complete bool }
	err := n.call("POST", "/admin/erase", "", &answer)
	tr.event("%s has erased: %+v, %v", n.ID, answer, err)
	return err == nil && answer.Complete
}

// eraseUnderLoad wants nothing in the node's log that was deleted before the call.
func (tr *trial) eraseUnderLoad(n *node) {
	tr.recover()
	dead := map[string]bool{}
	for _, w := range tr.load.writers {
		w.now.noteDead(dead)
	}
	tr.getBusy()
	if !tr.erase(n) || tr.mixedTimes {
		return
	}
	for _, p := range tr.contents(n, 0).Pieces {
		content := make([]byte, p.Size)
		for at := 0; at < len(content); {
			got, err := n.Read(tr.ctx, &p, content[at:], int64(at))
			if err != nil || got == 0 { // it has left the log meanwhile
				break
			}
			at += got
		}
		for _, mark := range markPattern.FindAll(content, -1) {
			if dead[string(mark)] {
				tr.fatalf("%s has erased, and still has %s in %s", n.ID, mark, p.Name)
			}
		}
	}
	tr.counts.add("erasures checked", 1)
}
