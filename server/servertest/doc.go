// Package servertest runs real nodes inside a test's own process. A node is ready in milliseconds, and everything
// around it is the test's to control:
//
//   - Its disk is an aoftest.MemFS, which can fill up, fail, lose power, and count the bytes read and written.
//   - Its wall clock runs as usual until the test lets time pass (Server.Pass), which takes microseconds. Meanwhile
//     its background work, such as reclaiming space, runs a hundred times as often as in the product.
//   - Raft's connections run over a simnet.Network, which the test can cut and slow down.
//   - Raft's timeouts are two seconds longer while a leader runs and reaches a majority, so a busy machine causes no
//     election. Starts, and failovers after the test has ended a leader or cut it off, take a fraction of a second.
//   - Its continuous backup can go to a second disk in memory (BackupDir), or to any store (Server.SetBackupStore).
//     Other files that its settings name, such as those of tokens, are the real machine's.
//
// Clients use real loopback sockets and the real backends. So do requests that a follower forwards to the leader, which
// a cut therefore does not stop. A process's own affairs need package proc: signals, exit codes, limits, memory, and
// writes to the disk through io_uring.
//
// A week in a quiet server's life looks like this:
//
//	s := servertest.Start(t, servertest.Options{})
//	c := s.Connect(t)
//	for i := range 7 * 24 * 60 {
//		c.MustProduce(t, "sensor", 0, testkit.Counted(i, 100))
//		s.Pass(time.Minute)
//	}
//	written := s.Disk().Traffic().WrittenBytes
//
// A Cluster gets most of its methods from the Fixture of ayder/test/testkit/cluster. A leader is cut off like this:
//
//	c := servertest.StartCluster(t, 3, servertest.Options{})
//	old := c.Leader()
//	c.Isolate(old)
//	c.Machine(c.Leader(old)).Connect(t).MustProduce(t, "t", 0, []byte("x")) // to the leader among the others
//	c.Heal()
//	c.MustAllHold("t", 0, [][]byte{[]byte("x")})
//
// Nodes have small segments and take only small bodies (testkit.SmallLog), unless Options.Args says otherwise. Clients
// send the token "dev". After a node has started again, connect again.
//
// A test that fails shows the last lines of each node's log, names a file with the rest, and shows the seed of its
// disks and network. Set AYDER_TEST_SEED to use that seed again.
package servertest
