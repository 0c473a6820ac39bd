// Package kafka is the front end for Kafka clients. It serves the Kafka protocol on the broker's loops, alongside HTTP.
//
// Produce and Fetch are served on the loops. Every other request gets a goroutine and a [broker.Call]; apis.go lists
// them all. A connection runs one request at a time, as it does with Kafka. The exception is Produce: the next Produce
// may start once its records have their offsets, so one sync can cover several of a client's requests.
//
// Apart from connections, the only state here is consumer group membership (coordinator.go). The leader holds it in
// memory and writes its changes to the log (coordinator_log.go), so the members outlast a failover.
//
// # Calls
//
// Clients learn these calls and versions from ApiVersions. They are listed by the role that they need.
//
//   - No login: ApiVersions 0–4, SaslHandshake 0–1, SaslAuthenticate 0–2.
//   - Any role: Metadata 0–12, DescribeCluster 0–1, DescribeConfigs 0–4, DescribeAcls 0–3,
//     ListPartitionReassignments 0.
//   - Any role, and always refused: ShareGroupHeartbeat 0–1, StreamsGroupHeartbeat 0–1.
//   - write: Produce 0–11 (refused before 3), InitProducerId 0–4.
//   - read, for records: Fetch 4–18, ListOffsets 1–7, OffsetForLeaderEpoch 0–4.
//   - read, for groups: FindCoordinator 0–4, JoinGroup 0–9, SyncGroup 0–5, Heartbeat 0–4, LeaveGroup 0–5,
//     OffsetCommit 1–9, OffsetFetch 1–9, DescribeGroups 0–5, ListGroups 0–5, ConsumerGroupHeartbeat 0–1,
//     ConsumerGroupDescribe 0–1.
//   - read, for consoles: DescribeLogDirs 0–3, DescribeProducers 0, DescribeQuorum 0.
//   - admin: CreateTopics 0–7, DeleteTopics 0–6, CreatePartitions 0–3, DeleteRecords 0–2, AlterConfigs 0–2,
//     IncrementalAlterConfigs 0–1, DeleteGroups 0–2, OffsetDelete 0.
//
// Any other request or version gets UNSUPPORTED_VERSION, if its response has a place for that, and ends its connection.
// The log says why a client is turned away, once a minute for each host and reason.
//
// DescribeAcls answers SECURITY_DISABLED, and ListPartitionReassignments finds none. DescribeLogDirs names one
// directory, with the bytes of each partition's records. DescribeQuorum describes the Raft log, which here holds the
// records too. An assignment of replicas must name existing nodes, and only sets the number of partitions. A topic
// config is described as it was set, and deleting one always succeeds. A commit's retention time is ignored. Its leader
// epoch is not stored: OffsetFetch gives that of the record before the offset, if the request names its partitions.
//
// Metadata and CreateTopics refuse to create __consumer_offsets, with INVALID_TOPIC_EXCEPTION.
//
// An unknown config, message.timestamp.type=LogAppendTime and remote.storage.enable=true get INVALID_CONFIG.
// max.message.bytes limits a batch as it is sent. A record outside a topic's limits on timestamps, of which there are
// none by default, gets its batch INVALID_TIMESTAMP. A write that misses min.insync.replicas gets
// NOT_ENOUGH_REPLICAS_AFTER_APPEND.
//
// # Connections
//
// A client is told the addresses of the listener that it came to. Requests over 64 KiB wait for room in --upload-bytes,
// which they share with HTTP. A throttled request delays those behind it on its connection, so what a group's member
// needs, commits and metadata included, is never throttled.
//
// A node that stops closes its connections, but gives a new one a second for its first request.
//
// A node names a leader only once that has confirmed that it leads and is not handing over. Otherwise it waits for the
// next leader, for the length of two elections. A node that knows no leader holds requests for metadata for the length
// of an election. Each wait takes at most 5 s. If it still knows none, it names all nodes and disconnects the client,
// which then asks another node. A node that has never had the log gives no metadata then.
//
// A follower forwards requests that create, change or delete topics to the leader's Raft port, so the nodes need not
// reach each other's advertised addresses. Its next metadata shows the change. If it cannot forward, or if the outcome
// is unknown, the client is disconnected.
//
// # Produce and Fetch
//
// A batch that may or may not be stored gets REQUEST_TIMED_OUT. In a cluster, a batch that is out of order gets
// NOT_ENOUGH_REPLICAS for two seconds, once for each connection and leader, because the batch before it may still come.
//
// A recreated topic has a new id and knows no producers. As with Kafka, an idempotent producer that goes on gets
// UNKNOWN_PRODUCER_ID or OUT_OF_ORDER_SEQUENCE_NUMBER until it resets its sequence, and a fetch by the old id gets
// UNKNOWN_TOPIC_ID. A topic's id can recur in another log if the topic was created without a Kafka listener, or before
// the leader had heard from every node.
//
// A connection has at most one fetch session (KIP-227), which ends with it (fetch_session.go). A fetch shares its bytes
// among its partitions; without room for responses it returns less, or waits. An empty batch crosses the gap that a
// repair has left at a partition's end, but only from version 11 on, because it breaks older clients.
//
// A topic's partitions have one leader epoch, which rises with each start and each election, and when the topic is made
// anew (epochs.go). Fetch and OffsetForLeaderEpoch check the one that a client sends. ListOffsets does not, since its
// answer names its own. A fetch's last fetched epoch, which only Kafka's replicas send, is ignored.
//
// The leader gives consumers with a rack to its followers in turn (KIP-392), each about once a minute at most, and
// serves them in between. Their groups and commits stay with the leader. Consumers return if their follower dies, falls
// one to two seconds behind, or knows no leader for the length of an election. A follower also sends back whatever it
// would refuse, so only the leader says that an offset is out of range or a topic unknown.
//
// # Groups
//
// After a restart or a failover, the members' sessions start afresh. A static member keeps its partitions over its own
// restart; if it misses a rebalance, it stays until its session ends. While the log takes no change of a group, its
// members get COORDINATOR_NOT_AVAILABLE and retry. A join or an assignment that fits neither the groups' share of
// memory nor a log entry (about twice --body-bytes) gets GROUP_MAX_SIZE_REACHED.
//
// A restore can expel a member (restore.go). A topic that is still being moved here is assigned to nobody
// (coordinator_arriving.go), and Metadata lists it only by its name or id.
//
// While Kafka members read a topic in a group, HTTP gets 409 group_active. While HTTP members do, a join gets
// INCONSISTENT_GROUP_PROTOCOL and a commit UNKNOWN_MEMBER_ID. A member of Kafka's other group protocol gets
// INCONSISTENT_GROUP_PROTOCOL too. A group without members is listed as classic.
//
// With group.protocol=consumer (KIP-848), a member learns of a change within a second. It loses its partitions if it
// keeps one beyond its max.poll.interval.ms after it was told to give it up. Its epoch rises only when its own
// partitions change, so it can be below the group's. A pattern matches only names within the token's prefix. The
// assignor uniform balances all of the group's partitions. The assignor range balances each topic, and assigns topics
// with the same size and subscribers alike, but a member's partitions need not be adjacent. A log's first group needs
// the leader to have heard from every node: its members wait during the leader's first minute, and then get
// UNSUPPORTED_VERSION.
//
// # Special treatment of clients
//
// This is all that is done for the sake of certain clients. Each response is one that the protocol allows, and only
// leaveUnanswered goes by a client's name. Each entry names the code, which says why, and the test that needs it. Some
// of those tests are in tools/kafka.
//
// For librdkafka:
//
//   - Produce is listed from version 0, or it would not compress (produceVersionMin, TestKcat).
//   - The partitions of an OffsetFetch that is refused for the moment get UNSTABLE_OFFSET_COMMIT and the offset -1000,
//     in the versions that it sends (needsUnstable, TestLibrdkafkaIsMadeToAskForOffsetsAgain).
//   - A batch that is out of order at a new leader first gets NOT_ENOUGH_REPLICAS (mayHaveOvertaken,
//     TestABatchMayOvertakeAnotherAtANewLeader).
//   - A repeated heartbeat waits for the election (consumerHeartbeat, TestARepeatedHeartbeatWaitsForTheElection).
//   - A client that must leave is disconnected a moment after its response (disconnectSoon,
//     TestAClientThatMustLeaveHasTimeToReadTheResponse).
//   - Up to version 2, FindCoordinator refuses a transaction as if it were not authorized (findCoordinator,
//     TestTransactionsAreRefusedClearly).
//   - A Fetch in an unlisted version gets empty records, not null (refuseAll,
//     TestAnUnlistedVersionIsRefusedForEachPartition).
//   - A consumer is sent to a follower at most once a minute (expiringSetTTL, TestRacks).
//   - OffsetFetch gives the epoch of the record before the offset, and no later one (findEpochs,
//     TestLeaderEpochsShowWhereARestoreLeftTheLog).
//
// For franz-go:
//
//   - A leader is named only once it has confirmed that it leads (askLeader, TestALeaderThatHandsOverIsNotNamed).
//   - A follower that sends a consumer back names the leader besides the error (verdict, TestRacks).
//   - A node that has never had the log lets it wait for metadata, and does not hang up (leaveUnanswered,
//     TestFranzGoFailsNoRecordAtANodeWithoutALeader).
//   - A node that stops answers a new connection's first request (closeIfDraining,
//     TestAStoppingNodeAnswersANewConnectionsFirstRequest).
//
// For one other client each:
//
//   - Java: a Fetch gets only errors that it retries (partitionCode, TestAFetchGetsOnlyErrorsThatJavaRetries).
//   - Kafka Streams: a topic that is arriving stays in its assignments (streamsProtocol,
//     TestKafkaStreamsKeepsAnArrivingTopic).
//   - MirrorMaker: deleting an unknown config succeeds (alteration, TestConfigsAreDescribedAsTheyWereSet).
//   - kafka-go: a Fetch before version 11 gets no empty batch (emptyBatchVersionMin,
//     TestProducersContinueAfterRestoreAndRepair).
//   - KafkaJS: an empty batch does not end the wait of a Fetch (tooEarly, TestProducersContinueAfterRestoreAndRepair).
//
// For several:
//
//   - A commit of the offset -1 succeeds and is ignored (offsetCommit, TestACommitOfNoOffsetChangesNothing).
//   - For a second after an election, a follower forwards Metadata (mayLackEpoch,
//     TestOnlyANewLeaderItselfNamesItsEpoch).
//   - Metadata shows the partitions of a topic that is arriving (withholdArriving,
//     TestAGroupWaitsForTheOffsetsOfAnArrivingTopic).
//   - A member that commits across a restore is expelled (checkProgress, TestANewEpochInACommitDoesNotSpareAMember).
//   - If it then finds no commit, its latest offset is the end at the restore (latestOffset,
//     TestAMemberThatIsExpelledLateBeginsAtTheRestore).
//   - Every leader epoch has an end, even one that the log does not know (endOfEpoch,
//     TestLeaderEpochsShowWhereARestoreLeftTheLog).
//   - What would be retried for ever gets an error: share groups, streams groups and unlisted requests (refuseUnlisted,
//     TestWhatIsNotSupportedIsAnsweredAndLogged).
package kafka
