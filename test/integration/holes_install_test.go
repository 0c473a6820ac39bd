package integration

import (
	"bytes"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The leader still has the entries that the node has missed. With those, the node would keep a value whose tombstone
// nobody else has, and which comes back when that one copy is damaged.
func TestAKeyStaysDeletedWhenANodeThatWasAddedAgainIsRefilled(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	const key = "the-deleted-key"
	c := startThree(t, keepingTheLeader)
	k, away := newKeyTable(t, c.MustDo), c.Follower()
	k.put(key, "v")
	k.remove(key)
	k.put("stays", "v")
	k.mustMatch(c.Machine(away))
	c.Stop(away)
	c.change("remove", away)
	for _, n := range c.Others(away) {
		testkit.Eventually(t, n.ID+" drops the tombstone", func() bool {
			for _, other := range c.Others(away) {
				erase(t, c.Machine(other))
			}
			c.Pass(tombstoneTime)
			return k.mustMatch(c.Machine(n))[key] == 0
		})
	}
	c.Begin(away)
	c.change("add", away)
	k.put("later", "v")
	k.mustMatch(c.Machine(away))
	c.change("promote", away)
	c.Stop(away)
	disk := c.Machine(away).Disk()
	for _, path := range filesLike(c.Machine(away), "0*.aof") {
		if data, _ := disk.Get(path); bytes.Contains(data, []byte(key)) {
			data[bytes.LastIndex(data, []byte(key))] ^= 1
			disk.Put(path, data)
		}
	}
	c.Start(away)
	k.mustMatch(c.Machine(away))
}

// loseFront removes a stopped node's segments and their sidecars, up to the one that holds a text.
func loseFront(s *servertest.Server, text string) {
	for _, path := range filesLike(s, "0*.aof") {
		data, _ := s.Disk().Get(path)
		s.Disk().Delete(path)
		s.Disk().Delete(strings.TrimSuffix(path, "aof") + "idx")
		if bytes.Contains(data, []byte(text)) {
			return
		}
	}
}

// The topic's settings have changed since the lost file, as if compaction had been turned on only then.
func TestAnInstallDoesNotTakeALostFileForHoles(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	c := startThree(t, keepingTheLeader)
	k, away := newKeyTable(t, c.MustDo), c.Follower()
	k.put("first", secret)
	k.pin()
	k.pin()
	k.set(`{"dirty_ratio":0.4}`)
	k.put("second", "1")
	k.mustMatch(c.Machine(away))
	c.Stop(away)
	loseFront(c.Machine(away), secret)
	k.put("second", "2")
	k.put("second", "3")
	for _, n := range c.Others(away) {
		erase(t, c.Machine(n))
	}
	c.powerCut(c.Others(away)...) // or the entries would still be in their memory
	c.Start(c.Nodes...)
	c.WaitLog(away, "the leader's files are installed")
	k.mustMatch(c.Machine(away))
}
