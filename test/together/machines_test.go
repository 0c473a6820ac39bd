package together

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"ayder/test/testkit"
)

func (tr *trial) restart(n *node) {
	tr.getBusy()
	tr.end(n, tr.anyEnding())
	tr.start(n)
	if tr.random.IntN(3) == 0 { // perhaps while it fetches the leader's files
		tr.getBusy()
		tr.end(n, powerCut)
		tr.start(n)
	}
}

// stayAway leaves a node down while the others write enough to reclaim space.
func (tr *trial) stayAway(n *node) {
	tr.getBusy()
	tr.end(n, tr.anyEnding())
	tr.work(150)
	tr.pass(time.Minute)
}

func (tr *trial) blackout(*node) {
	tr.getBusy()
	for _, n := range tr.nodes {
		tr.end(n, powerCut)
	}
	for _, i := range tr.random.Perm(len(tr.nodes)) {
		tr.start(tr.nodes[i])
	}
}

func (tr *trial) cutOff(n *node) {
	tr.getBusy()
	tr.event("%s is cut off", n.ID)
	tr.cluster.Isolate(n.Node)
	tr.work(40)
	tr.cluster.Heal()
}

func (tr *trial) transfer(n *node) {
	tr.getBusy()
	err := tr.anyNode().call("POST", "/ha/transfer", fmt.Sprintf(`{"node_id":%q}`, n.ID), nil)
	tr.event("%s is asked to lead: %v", n.ID, err)
}

// joinStandby adds a member that does not vote. If it is one already, it is removed for a while first.
func (tr *trial) joinStandby(*node) {
	tr.recover()
	n := tr.standby
	if slices.Contains(tr.nodes, n) {
		tr.changeMembers("remove", fmt.Sprintf(`{"node_id":%q}`, n.ID))
		tr.work(100)
		tr.pass(time.Minute)
	} else {
		tr.nodes = append(tr.nodes, n)
	}
	tr.start(n)
	tr.getBusy()
	tr.changeMembers("add",
		fmt.Sprintf(`{"node_id":%q,"advertise_addr":%q,"http_addr":%q}`, n.ID, n.RaftAddr(), n.Addr()))
	tr.recover()
}

func (tr *trial) changeMembers(call, body string) {
	tr.event("%s the standby", call)
	client := tr.cluster.NewClient(0)
	tr.await("cannot "+call+" the standby", func() error {
		r, err := client.Try("POST", "/ha/membership/"+call, []byte(body))
		if err == nil && r.Status == http.StatusNotFound { // an attempt without an answer may have removed it
			return nil
		}
		return testkit.Succeeded(r, err)
	})
}

func (tr *trial) fillDisk(n *node) {
	tr.event("%s has a full disk", n.ID)
	n.machine.Disk().SetSpace(tr.random.Int64N(segmentBytes * 3 / 4))
	tr.work(150)
}

func (tr *trial) fillMemory(n *node) {
	tr.event("%s has no memory left", n.ID)
	n.machine.SetMemoryFull(true)
	tr.work(20)
	n.machine.SetMemoryFull(false)
}

func (tr *trial) letTimePass(*node) {
	tr.getBusy()
	d := pick(tr.random, time.Minute, tr.audit(), tr.keep/2)
	tr.event("%v pass", d)
	tr.pass(d)
}
