package api

import (
	"fmt"
	"strings"
	"testing"
)

// What --compat=c promises of durability and freshness.

func likeTheCProgram(o *settings) { o.LikeC = true }

// receiptOf is the end of an answer in which, of the four booleans, exactly the named ones are true.
func receiptOf(scope string, trueOnes ...string) string {
	text := fmt.Sprintf(`"durability_scope":%q`, scope)
	for _, name := range strings.Fields("local_fsync quorum_committed failover_safe applied_all_workers") {
		text += fmt.Sprintf(",%q:%v", name, strings.Contains(strings.Join(trueOnes, " "), name))
	}
	return text
}

var (
	inMemory     = receiptOf("memory")
	onThisNode   = receiptOf("local", "local_fsync", "applied_all_workers")
	onQuorum     = receiptOf("quorum", "local_fsync", "quorum_committed", "failover_safe", "applied_all_workers")
	onOthersOnly = receiptOf("quorum", "quorum_committed", "failover_safe", "applied_all_workers")
)

// writesOfC are all kinds of write that have a receipt, and repeats of them, for a topic t of several partitions.
var writesOfC = []string{
	"POST " + produceT + " v",
	"POST " + produceT + "&concern=sync-all v",
	"POST " + produceT + "&idempotency_key=k v",
	"POST " + produceT + "&idempotency_key=k v",
	"POST /broker/topics/t/produce-ndjson?partition=1 1\n2",
	"POST " + routedPath + "&idempotency_key=round " + keyedLines(manyKeys, 0),
	"POST " + routedPath + "&idempotency_key=round " + keyedLines(manyKeys, 0),
	"POST " + routedPath + "&idempotency_key=parts&timeout_ms=600000 " + keyedLines(manyKeys, 1),
	"POST " + routedPath + "&idempotency_key=parts&timeout_ms=600000 " + keyedLines(manyKeys, 1),
	commitOfG("", 1),
	commitOfG("", 1),
	"POST /kv/n/k v",
	"DELETE /kv/n/k",
}

func (f *fixture) answersWithoutReceipt(request string, header ...string) {
	f.t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	if m := f.expect(200, method, path, body, header...); m["local_fsync"] != nil || m["raft_index"] != nil {
		f.t.Errorf("%.100s: %v", request, m)
	}
}

// ownDiskReaches says that this node's disk has the log up to index and no more; for 0, that it keeps up.
func (f *clusterFixture) ownDiskReaches(index uint64) {
	f.rep.with(func() { f.rep.ownDisk = index })
	f.awaitLoops()
}

func TestReceiptsOfASingleNode(t *testing.T) {
	for _, loops := range []int{1, 4} {
		f := newFixture(t, "auto", likeTheCProgram, func(o *settings) { o.Loops = loops })
		f.create(8)
		for _, write := range writesOfC {
			f.answersWith(write, 200, onThisNode)
		}
		f.answersWith("POST "+produceT+"&concern=async v", 200, `"synced":true,`+onThisNode+"}")
		f.answersWithoutReceipt("DELETE /kv/n/k")
		f.answersWith(`POST /broker/topics {"name":"r","mode":"rocket"}`, 201, "")
		f.answersWith("POST /broker/topics/r/produce v", 200, receiptOf("memory", "applied_all_workers"))

		f.holdCommits()
		f.answersWith("POST "+produceT+"&timeout_ms=0 v", 200, inMemory)
		f.answersWith("POST /kv/n/k?timeout_ms=0 v", 200, inMemory)
	}
}

func TestNoReceiptsWithoutTheSwitch(t *testing.T) {
	without, optedOut := newLeader(t, "auto", 8), newLeader(t, "auto", 8, likeTheCProgram)
	without.ownDiskReaches(1) // for which neither waits
	optedOut.ownDiskReaches(1)
	for _, write := range writesOfC {
		without.answersWithoutReceipt(write)
		optedOut.answersWithoutReceipt(write, "Ayder-Compat", "off")
	}
}

func TestReceiptsOfACluster(t *testing.T) {
	for _, loops := range []int{1, 4} {
		f := newLeader(t, "auto", 8, likeTheCProgram, func(o *settings) { o.Loops = loops })
		for _, write := range writesOfC {
			f.answersWith(write, 200, onQuorum)
		}
		next := fmt.Sprintf(`"raft_index":%d,`, f.last()+1)
		f.answersWith("POST "+produceT+"&idempotency_key=new v", 200, next+onQuorum)
		f.answersWith("POST "+produceT+"&idempotency_key=new v", 200, `"raft_index":0,`+onQuorum)
		f.answersWith(`POST /broker/topics {"name":"r","mode":"rocket"}`, 201, "")
		f.answersWith("POST /broker/topics/r/produce v", 200, receiptOf("memory", "applied_all_workers"))

		f.rep.with(func() { f.rep.voters, f.rep.holders = 1, 1 })
		alone := receiptOf("quorum", "local_fsync", "quorum_committed", "applied_all_workers")
		for _, write := range writesOfC {
			f.answersWith(strings.ReplaceAll(write, "_key=", "_key=alone-"), 200, alone)
		}
	}
}

func TestReceiptsOfUncommittedWrites(t *testing.T) {
	f := newLeader(t, "auto", 1, likeTheCProgram)
	f.manual()
	c, r := f.dial()
	fmt.Fprint(c, post(produceT+"&concern=async", "v"))
	f.await(1)
	f.sync(1)
	expect(t, r, fmt.Sprintf(`200 "raft_index":%d,%s`, f.last(), receiptOf("local", "local_fsync")))
	f.answersWith("POST "+produceT+"&timeout_ms=0 v", 200, `"raft_index":0,`+inMemory)
	f.answersWith("POST "+produceT+"&timeout_ms=1&idempotency_key=k v", 200, inMemory)
	f.answersWith("POST "+produceT+"&timeout_ms=1&idempotency_key=k v", 200, inMemory)
}

func TestReceiptWaitsForTheLeadersDisk(t *testing.T) {
	for _, loops := range []int{1, 4} {
		f := newLeader(t, "auto", 8, likeTheCProgram, func(o *settings) { o.Loops = loops })
		for _, write := range writesOfC {
			if strings.Contains(write, "parts") { // it waits once for each loop
				continue
			}
			f.ownDiskReaches(max(1, f.last()-1)) // so a repeat finds its first try committed, but not on this disk
			method, rest, _ := strings.Cut(write, " ")
			path, body, _ := strings.Cut(rest, " ")
			c, r := f.dial()
			fmt.Fprint(c, method+strings.TrimPrefix(post(path, body), "POST"))
			waitFor(t, "a wait after the commit of "+path, func() bool {
				return f.rep.proposed() == 0 && f.trailing() == 1 && f.parked() == 1
			})
			f.ownDiskReaches(0)
			expect(t, r, "200 "+onQuorum)
		}
	}
}

func TestReceiptOfALeaderWhoseDiskStaysBehind(t *testing.T) {
	f := newLeader(t, "auto", 8, likeTheCProgram, func(o *settings) { o.Loops = 4 })
	f.ownDiskReaches(f.last())
	for _, path := range []string{produceT + "&idempotency_key=one", routedPath + "&idempotency_key=parts"} {
		waitFor(t, "a commit before the timeout", func() bool {
			_, text, _ := f.raw("POST", path+"&timeout_ms=20", keyedLines(manyKeys, 0))
			if strings.Contains(string(text), `"local_fsync":true`) {
				t.Fatalf("%s", text)
			}
			return strings.Contains(string(text), onOthersOnly)
		})
	}

	// Raft calls a batch synced once it is committed, whichever disks have it.
	f.manual()
	c, r := f.dial()
	fmt.Fprint(c, post(produceT+"&concern=async", "v"))
	f.await(1)
	f.sync(1)
	f.commit(1)
	f.awaitLoops()
	f.depose("n2")
	f.broker.EndTerm()
	expect(t, r, "200 "+onOthersOnly)
}

func TestLinearizableReadOnAFollowerLikeC(t *testing.T) {
	leader := newLeader(t, "auto", 1, likeTheCProgram)
	follower := newForwarder(t, "auto", leader.addr, likeTheCProgram) // which never gets a message
	follower.foreign(newOtherNode(1).create(t, "t", 1))
	without := newForwarder(t, "auto", leader.addr)
	without.foreign(newOtherNode(1).create(t, "t", 1))
	follower.endReuse() // a connection would see its own writes anyway
	follower.answersWith("POST "+produceT+" v", 200, onQuorum)
	leader.answersWith("POST /broker/topics/new/produce?partition=0 v", 200, "")

	const fresh, stale = `"count":1`, `"count":0`
	for _, read := range []string{"GET /broker/consume/t/g/0?offset=0", "GET /broker/consume/t/g?offset=earliest"} {
		follower.answersWith(read, 200, stale)
		follower.answersWith(read+"&linearizable_timeout_ms=600000", 200, fresh)
		follower.answersWith(read+"&linearizable_timeout_ms=0", 200, fresh)
		follower.answersWith(read+"&timeout_ms=600000", 200, fresh)
		follower.answersWith(read+"&linearizable_timeout_ms=600000", 200, stale, "Ayder-Compat", "off")
		without.answersWith(read+"&linearizable_timeout_ms=600000", 200, stale)
	}
	follower.answersWith("GET /broker/consume/new/g/0?linearizable_timeout_ms=600000", 200, fresh)

	follower.depose("")
	follower.answersWith("GET /broker/consume/t/g/0?linearizable_timeout_ms=1", 503, "no_leader")
}
