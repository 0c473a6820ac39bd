package kafka

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/bench/peers"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// differences are the fields in which Ayder may answer otherwise than Kafka, by step and path.
var differences = []struct{ field, why string }{
	{`ErrorMessage$`, "texts for people"},
	{`(Port|Dir|ClusterID|TopicID.*|ProducerID|MemberID|LeaderID)$`, "each server has its own"},
	{`LeaderEpoch$`, "Ayder's leader epochs follow the clock"},
	{`^Java's metadata of an unknown id: \.Topics`, "Ayder leaves out an error that stops Java's consumer"},
	{`^fetch.*\.NullHeader$`, "nor the difference between a null and an empty value of a header"},
	{`^commit beyond the end.*ErrorCode$`, "Kafka takes any number"},
	{`^batch (1|3|10) .*LogAppendTime$`, "to a duplicate Kafka gives its create time"},
	{`^produce a wrong count.*LogStartOffset$`, "Ayder checks a batch before it looks at the partition"},
	{`^first batch out of order.*(ErrorCode|BaseOffset)$`, "Kafka may take it, and then refuses the batch before it"},
	{`^(beat|new group).*Epoch$`, "each server numbers its epochs: it is noted when they rise"},
	{`^epoch: the second gets it`, "in Ayder a member's epoch rises whenever it gets a partition"},
	{`HeartbeatIntervalMillis$`, "Ayder asks for heartbeats more often, above all during a hand-over"},
	{`^beat: in no group.*ErrorCode$`, "a group may be gone with its last member, who must then join again"},
	{`^beat: the (first gives it up|answer was lost).*Assignment`, "Ayder repeats the assignment with each new epoch"},
	{`groups? during the pause.*State$`, "to Ayder, a static member that is away is no change"},
	{`^(list )?new groups? after`, "a group without members has no protocol, and is described as a classic one"},
	{`^offset fetch in a new group [123].*Topics`, "Ayder repeats a group's error for each partition"},
	{`^offset fetch in a new group 4`, "Ayder takes an empty member id for none"},
}

// oracleProperties make Kafka start sooner, and assign partitions within the heartbeat that makes it necessary.
const oracleProperties = `offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
group.consumer.assignment.interval.ms=0
group.consumer.assignor.offload.enable=false
`

// runKafka starts a real broker, and returns its address.
func runKafka(t *testing.T) string {
	dir := t.TempDir()
	specs, err := peers.Kafka(installed(t, "broker"), dir, 1)
	testkit.Must(t, err)
	file := filepath.Join(dir, "n1.properties")
	properties, err := os.ReadFile(file)
	testkit.Must(t, err)
	properties = append(properties, oracleProperties...)
	testkit.Must(t, os.WriteFile(file, properties, 0o600))
	specs[0].Env = append(specs[0].Env, "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1")
	real, err := peers.StartAll(t.Context(), specs, dir)
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, peers.KillAll(real)) })
	return specs[0].Addr
}

// TestAgainstKafka sends the same requests to both, and compares the answers field by field.
// It runs alone, because Kafka must start within a time limit, which it misses beside a dozen other JVMs.
func TestAgainstKafka(t *testing.T) {
	real := runKafka(t)
	o, addr := withListener(t, proc.Options{Args: []string{"--partitions", "1"}})
	proc.Run(t, o)

	now := time.Now().UnixMilli()
	theirs := play(t, real, now)
	ours := play(t, addr, now)
	all := maps.Clone(theirs)
	maps.Copy(all, ours)
	allowed := map[string]int{}
	for _, field := range slices.Sorted(maps.Keys(all)) {
		if theirs[field] == ours[field] {
			continue
		}
		i := slices.IndexFunc(differences, func(d struct{ field, why string }) bool {
			return regexp.MustCompile(d.field).MatchString(field)
		})
		if i < 0 {
			t.Errorf("%s: Kafka %s, Ayder %s", field, theirs[field], ours[field])
		} else {
			allowed[differences[i].why]++
		}
	}
	t.Logf("%d fields compared; known differences: %v", len(all), allowed)
}

// script is a conversation with one server.
type script struct {
	t      *testing.T
	conn   net.Conn
	now    int64
	fields map[string]string // of all answers, by step and path
}

func play(t *testing.T, addr string, now int64) map[string]string {
	conn, err := net.Dial("tcp", addr)
	testkit.Must(t, err)
	defer conn.Close()
	testkit.Must(t, conn.SetDeadline(time.Now().Add(patience)))
	s := &script{t, conn, now, map[string]string{}}
	s.topics()
	s.records()
	s.topicIDs()
	s.producers()
	s.offsets()
	s.group()
	s.newGroup()
	s.deletions()
	return s.fields
}

// request makes a request of JSON, with the defaults of its outer fields.
func (s *script) request(key kmsg.Key, version int16, format string, args ...any) kmsg.Request {
	req := key.Request()
	req.SetVersion(version)
	testkit.Must(s.t, json.Unmarshal(fmt.Appendf(nil, format, args...), req))
	return req
}

func (s *script) exchange(req kmsg.Request) kmsg.Response {
	_, err := s.conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("oracle")).AppendRequest(nil, req, 1))
	testkit.Must(s.t, err)
	var size int32
	if err := binary.Read(s.conn, binary.BigEndian, &size); err != nil {
		s.t.Fatalf("%s: no answer to %T%+[2]v: %v", s.conn.RemoteAddr(), req, err)
	}
	b := make([]byte, size)
	_, err = io.ReadFull(s.conn, b)
	testkit.Must(s.t, err)
	resp := req.ResponseKind()
	if req.Key() == int16(kmsg.ApiVersions) && b[5] != 0 {
		resp.SetVersion(0)
	}
	b = b[4:]
	if resp.IsFlexible() && req.Key() != int16(kmsg.ApiVersions) {
		b = b[1:]
	}
	testkit.Must(s.t, resp.ReadFrom(b))
	return resp
}

// note flattens an answer into fields.
func (s *script) note(step string, answer any) {
	text, err := json.Marshal(answer)
	testkit.Must(s.t, err)
	d := json.NewDecoder(strings.NewReader(string(text)))
	d.UseNumber()
	var tree any
	testkit.Must(s.t, d.Decode(&tree))
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for name, member := range v {
				walk(path+"."+name, member)
			}
		case []any:
			for i, element := range v {
				walk(fmt.Sprintf("%s[%d]", path, i), element)
			}
		case nil:
		default:
			s.fields[path] = fmt.Sprintf("%q", v)
		}
	}
	walk(step+": ", tree)
}

func (s *script) ask(step string, key kmsg.Key, version int16, format string, args ...any) kmsg.Response {
	resp := s.exchange(s.request(key, version, format, args...))
	s.note(step, resp)
	return resp
}

// until repeats a request until its answer has a text: Kafka's brokers learn of a change a moment after it is made.
func (s *script) until(text string, key kmsg.Key, version int16, format string, args ...any) {
	s.t.Logf("%s: waiting for %s in %s", s.conn.RemoteAddr(), text, key.Name())
	testkit.Eventually(s.t, "an answer has "+text, func() bool {
		answer, err := json.Marshal(s.exchange(s.request(key, version, format, args...)))
		return err == nil && strings.Contains(string(answer), text)
	})
}

const offsetAt = `{"ReplicaID":-1,"Topics":[{"Topic":%q,"Partitions":[{"Partition":%d,"CurrentLeaderEpoch":-1,` +
	`"Timestamp":%d}]}]}`

func (s *script) topics() {
	s.ask("versions, too new", kmsg.ApiVersions, 99, `{}`)
	delete(s.fields, "versions, too new: .ApiKeys[0].MaxVersion")
	s.until(`"NodeID":1`, kmsg.Metadata, 12, `{"Topics":[]}`)
	s.ask("cluster", kmsg.DescribeCluster, 1, `{}`)
	const create = `{"TimeoutMillis":30000,"ValidateOnly":%t,"Topics":[{"Topic":%q,"NumPartitions":%d,` +
		`"ReplicationFactor":%d,"Configs":[{"Name":%q,"Value":%q}]}]}`
	for _, c := range [][]any{
		{"a topic", false, "t", 1, 1, "retention.ms", "86400000"},
		{"again", false, "t", 1, 1, "retention.ms", "86400000"},
		{"only validated", true, "v", -1, -1, "retention.ms", "-1"},
		{"a bad name", false, "a b", 1, 1, "retention.ms", "1"},
		{"no partitions", false, "u", 0, 1, "retention.ms", "1"},
		{"two replicas", false, "u", 1, 2, "retention.ms", "1"},
		{"a bad number", false, "u", 1, 1, "retention.ms", "soon"},
		{"an unknown config", false, "u", 1, 1, "colour", "red"},
		{"compacted", true, "u", 1, 1, "cleanup.policy", "compact"},
	} {
		s.ask(fmt.Sprint("create ", c[0]), kmsg.CreateTopics, 4, create, c[1:]...)
	}
	for i, c := range [][]any{{"t", 2}, {"t", 2}, {"t", 1}, {"u", 2}} {
		s.ask(fmt.Sprint("grow ", i), kmsg.CreatePartitions, 3,
			`{"TimeoutMillis":30000,"Topics":[{"Topic":%q,"Count":%d}]}`, c...)
	}
	for partition := range 2 {
		s.until(`"ErrorCode":0`, kmsg.ListOffsets, 6, offsetAt, "t", partition, -1)
	}
	for _, version := range []int16{0, 1, 7, 12} {
		resp := s.exchange(s.request(kmsg.Metadata, version, `{"Topics":[{"Topic":"t"}]}`)).(*kmsg.MetadataResponse)
		slices.SortFunc(resp.Topics[0].Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int {
			return int(a.Partition - b.Partition)
		})
		s.note(fmt.Sprint("metadata ", version), resp)
	}
	s.ask("metadata of a missing topic", kmsg.Metadata, 12, `{"Topics":[{"Topic":"v"}]}`)
	s.ask("metadata of a bad name", kmsg.Metadata, 12, `{"AllowAutoTopicCreation":true,"Topics":[{"Topic":"a b"}]}`)

	const alter = `{"Resources":[{"ResourceType":"TOPIC","ResourceName":%q,"Configs":[{"Name":%q,"Value":%q}]}]}`
	const describe = `{"Resources":[{"ResourceType":"TOPIC","ResourceName":%q,"ConfigNames":[%q]}]}`
	s.ask("alter", kmsg.AlterConfigs, 2, alter, "t", "retention.ms", "-1")
	s.ask("alter more", kmsg.IncrementalAlterConfigs, 1, alter, "t", "retention.bytes", "5000000000")
	s.ask("alter wrongly", kmsg.IncrementalAlterConfigs, 1, alter, "t", "retention.ms", "soon")
	s.ask("alter a missing topic", kmsg.IncrementalAlterConfigs, 1, alter, "u", "retention.ms", "1")
	s.until("5000000000", kmsg.DescribeConfigs, 4, describe, "t", "retention.bytes")
	s.ask("describe bytes", kmsg.DescribeConfigs, 4, describe, "t", "retention.bytes")
	s.ask("describe time", kmsg.DescribeConfigs, 1, describe, "t", "retention.ms")
	s.ask("describe a missing topic", kmsg.DescribeConfigs, 4, describe, "u", "retention.ms")
	s.ask("alter a tuning", kmsg.IncrementalAlterConfigs, 1, alter, "t", "segment.ms", "700000000")
	s.until("700000000", kmsg.DescribeConfigs, 4, describe, "t", "segment.ms")
	for _, name := range []string{"segment.ms", "cleanup.policy", "min.cleanable.dirty.ratio", "flush.ms"} {
		s.ask("describe "+name, kmsg.DescribeConfigs, 4, describe, "t", name)
	}
	for _, ids := range []string{"1", "2", "1,1"} {
		s.ask("create on "+ids, kmsg.CreateTopics, 4, `{"ValidateOnly":true,"Topics":[{"Topic":"u","NumPartitions":-1,`+
			`"ReplicationFactor":-1,"ReplicaAssignment":[{"Replicas":[%s]}]}]}`, ids)
	}
	s.ask("ACLs", kmsg.DescribeACLs, 3, `{"ResourceType":"ANY","Operation":"ANY","PermissionType":"ANY"}`)
	s.ask("reassignments", kmsg.ListPartitionReassignments, 0, `{"TimeoutMillis":30000}`)
	s.ask("log dirs", kmsg.DescribeLogDirs, 3, `{"Topics":[{"Topic":"t","Partitions":[0]}]}`)
}

// batch encodes records with kmsg. change may be nil.
func (s *script) batch(change func(*kmsg.RecordBatch), records ...kmsg.Record) []byte {
	b := kmsg.RecordBatch{
		Magic: 2, PartitionLeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		FirstTimestamp: s.now, MaxTimestamp: s.now,
		NumRecords: int32(len(records)), LastOffsetDelta: int32(len(records) - 1),
	}
	for i, r := range records {
		r.OffsetDelta = int32(i)
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records, b.MaxTimestamp = r.AppendTo(b.Records), max(b.MaxTimestamp, s.now+r.TimestampDelta64)
	}
	if change != nil {
		change(&b)
	}
	b.Length = int32(len(b.AppendTo(nil)) - 12)
	b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b.AppendTo(nil)
}

func (s *script) produce(step string, version int16, acks int, topic string, partition int, batch []byte) {
	records, err := json.Marshal(batch)
	testkit.Must(s.t, err)
	s.ask(step, kmsg.Produce, version, `{"Acks":%d,"TimeoutMillis":30000,"Topics":[{"Topic":%q,"Partitions":[`+
		`{"Partition":%d,"Records":%s}]}]}`, acks, topic, partition, records)
}

// fetch notes the records of the answer in place of its batches, which Ayder cuts anew. From version 13 on, topic is an
// id.
// fetchSession reads at the ends of the topic t. Only whether there is a session is compared, and not its id.
func (s *script) fetchSession() {
	var id int32
	fetch := func(step string, version int16, epoch int, rest string) {
		resp := s.exchange(s.request(kmsg.Fetch, version, `{"MaxWaitMillis":10,"MinBytes":1,"SessionID":%d,`+
			`"SessionEpoch":%d%s}`, id, epoch, rest)).(*kmsg.FetchResponse)
		id = max(id, resp.SessionID)
		resp.SessionID = min(resp.SessionID, 1)
		s.note("session: "+step, resp)
	}
	at := func(partition, offset int) string {
		return fmt.Sprintf(`,"Topics":[{"Topic":"t","Partitions":[{"Partition":%d,"FetchOffset":%d,`+
			`"CurrentLeaderEpoch":-1,"LastFetchedEpoch":-1,"PartitionMaxBytes":100000,"HighWatermark":%d}]}]`,
			partition, offset, math.MaxInt64)
	}
	fetch("begin", 12, 0, at(0, 9))
	fetch("no news", 12, 1, "")
	fetch("another partition", 12, 2, at(1, 0))
	fetch("beyond the end", 12, 3, at(0, 10))
	fetch("the error again", 12, 4, "")
	fetch("the end of the error", 12, 5, at(0, 9))
	fetch("forget", 12, 6, at(0, 10)+`,"ForgottenTopics":[{"Topic":"t","Partitions":[0]}]`)
	fetch("a wrong epoch", 12, 9, "")
	fetch("ids in place of names", 13, 7, "")
	fetch("end", 12, -1, "")
	fetch("after the end", 12, 7, "")
}

func (s *script) fetch(step string, version int16, topic string, partition int, offset int64) {
	if version < 13 {
		topic = fmt.Sprintf(`"Topic":%q`, topic)
	} else {
		topic = `"TopicID":` + topic
	}
	resp := s.exchange(s.request(kmsg.Fetch, version, `{"MaxWaitMillis":10,"MinBytes":1,"Topics":[{%s,`+
		`"Partitions":[{"Partition":%d,"FetchOffset":%d,"CurrentLeaderEpoch":-1,"LastFetchedEpoch":-1,`+
		`"PartitionMaxBytes":100000,"HighWatermark":%d}]}]}`,
		topic, partition, offset, math.MaxInt64)).(*kmsg.FetchResponse)
	p := &resp.Topics[0].Partitions[0]
	for data := p.RecordBatches; len(data) > 0; {
		var b kmsg.RecordBatch
		testkit.Must(s.t, b.ReadFrom(data))
		for data = data[12+b.Length:]; len(b.Records) > 0; {
			size, n := binary.Varint(b.Records)
			var r kmsg.Record
			testkit.Must(s.t, r.ReadFrom(b.Records[:n+int(size)]))
			b.Records = b.Records[n+int(size):]
			if at := b.FirstOffset + int64(r.OffsetDelta); at >= offset {
				s.note(fmt.Sprint(step, ", record ", at), map[string]any{
					"Key": r.Key, "Value": r.Value, "Headers": fmt.Sprintf("%q", r.Headers),
					"Time": b.FirstTimestamp + r.TimestampDelta64, "Attributes": b.Attributes,
					"NullHeader": slices.ContainsFunc(r.Headers, func(h kmsg.Header) bool { return h.Value == nil }),
				})
			}
		}
	}
	p.RecordBatches = nil
	s.note(step, resp)
}

func (s *script) records() {
	headers := []kmsg.Header{{Key: "h", Value: []byte("1")}, {Key: "h"}}
	good := s.batch(nil,
		kmsg.Record{Key: []byte("k"), Value: []byte{0, 0xff}, TimestampDelta64: 10},
		kmsg.Record{Key: []byte{}, TimestampDelta64: 30, Headers: headers},
		kmsg.Record{Value: []byte{}, TimestampDelta64: 20})
	for _, version := range []int16{3, 8, 11} {
		s.produce(fmt.Sprint("produce ", version), version, -1, "t", 0, good)
	}
	s.produce("produce with acks=2", 11, 2, "t", 0, good)
	s.produce("produce to a missing topic", 11, 1, "u", 0, good)
	s.produce("produce to a missing partition", 11, 1, "t", 2, good)
	s.produce("produce a wrong CRC", 11, 1, "t", 0, append(slices.Clone(good[:len(good)-1]), 2))
	s.produce("produce two batches", 11, 1, "t", 0, slices.Concat(good, good))
	s.produce("produce a wrong count", 11, 1, "t", 0,
		s.batch(func(b *kmsg.RecordBatch) { b.NumRecords = 2 }, kmsg.Record{}))
	for _, version := range []int16{4, 11, 12} {
		s.fetch(fmt.Sprint("fetch ", version), version, "t", 0, 1)
	}
	s.fetch("fetch at the end", 12, "t", 0, 9)
	s.fetch("fetch beyond it", 12, "t", 0, 10)
	s.fetch("fetch a missing topic", 12, "u", 0, 0)
	s.fetch("fetch a missing partition", 12, "t", 2, 0)
	s.ask("fetch in a session", kmsg.Fetch, 12, `{"SessionID":5,"SessionEpoch":3}`)
	s.fetchSession()
	for i, at := range []int64{-2, -1, 0, s.now + 10, s.now + 15, s.now + 31, math.MaxInt64} {
		s.ask(fmt.Sprint("list offsets ", i), kmsg.ListOffsets, 6, offsetAt, "t", 0, at)
	}
	s.ask("list offsets of the highest time", kmsg.ListOffsets, 7, offsetAt, "t", 0, -3)
	s.ask("list offsets of no highest time", kmsg.ListOffsets, 7, offsetAt, "t", 1, -3)
	s.ask("list offsets of the highest time too early", kmsg.ListOffsets, 6, offsetAt, "t", 0, -3)
	s.ask("list offsets of nothing", kmsg.ListOffsets, 1, offsetAt, "t", 1, s.now)
	s.ask("list offsets of a missing topic", kmsg.ListOffsets, 6, offsetAt, "u", 0, -1)
	present := s.exchange(s.request(kmsg.Metadata, 12, `{"Topics":[{"Topic":"t"}]}`)).(*kmsg.MetadataResponse)
	s.ask("epoch", kmsg.OffsetForLeaderEpoch, 4,
		`{"ReplicaID":-1,"Topics":[{"Topic":"t","Partitions":[{"CurrentLeaderEpoch":-1,"LeaderEpoch":%d}]}]}`,
		present.Topics[0].Partitions[0].LeaderEpoch)
}

func (s *script) producers() {
	s.until(`"ErrorCode":0`, kmsg.InitProducerID, 4, `{}`)
	id := s.ask("producer id", kmsg.InitProducerID, 4, `{}`).(*kmsg.InitProducerIDResponse).ProducerID
	send := func(step string, id int64, epoch int16, sequence int32) {
		s.produce(step, 11, -1, "t", 1, s.batch(func(b *kmsg.RecordBatch) {
			b.ProducerID = id
			b.ProducerEpoch = epoch
			b.FirstSequence = sequence
		}, kmsg.Record{}, kmsg.Record{}))
	}
	for i, sequence := range []int32{0, 0, 2, 0, 6, 4, 6, 8, 10, 0, 2, 3} {
		send(fmt.Sprintf("batch %d with sequence %d", i, sequence), id, 0, sequence)
	}
	send("a new epoch that goes on", id, 1, 12)
	send("a new epoch", id, 1, 0)
	send("the old epoch", id, 0, 12)
	s.fetch("fetch what they stored", 12, "t", 1, 0)
	send("first batch out of order", id+1, 0, 4)
}

const commit = `{"Group":%q,"MemberID":%q,"Generation":%d,"Topics":[{"Topic":%q,"Partitions":[{"Offset":%d,` +
	`"LeaderEpoch":-1,"Metadata":%q}]}]}`

const deleteOffset = `{"Group":%q,"Topics":[{"Topic":"t","Partitions":[{"Partition":0}]}]}`

func (s *script) offsets() {
	s.until(`"NodeID":1`, kmsg.FindCoordinator, 3, `{"CoordinatorKey":"g"}`)
	s.until(`"ErrorCode":0`, kmsg.OffsetFetch, 7, `{"Group":"g"}`)
	s.ask("coordinator", kmsg.FindCoordinator, 0, `{"CoordinatorKey":"g"}`)
	s.ask("coordinators", kmsg.FindCoordinator, 4, `{"CoordinatorKeys":["g"]}`)
	const asked = `"Group":"alone","Topics":[{"Topic":"t","Partitions":[0,1]}]`
	s.ask("offset fetch before", kmsg.OffsetFetch, 7, `{`+asked+`}`)
	s.ask("commit", kmsg.OffsetCommit, 8, commit, "alone", "", -1, "t", 5, "")
	s.ask("commit backward", kmsg.OffsetCommit, 2, commit, "alone", "", -1, "t", 2, "")
	s.ask("commit to a missing topic", kmsg.OffsetCommit, 8, commit, "alone", "", -1, "u", 2, "")
	s.ask("offset fetch 1", kmsg.OffsetFetch, 1, `{`+asked+`}`)
	s.ask("offset fetch 8", kmsg.OffsetFetch, 8, `{"Groups":[{`+asked+`}]}`)
	s.ask("offset fetch of all", kmsg.OffsetFetch, 7, `{"Group":"alone"}`)
	s.ask("commit a note", kmsg.OffsetCommit, 8, commit, "alone", "", -1, "t", 3, "note")
	s.ask("offset fetch of a note", kmsg.OffsetFetch, 7, `{"Group":"alone"}`)
	s.ask("commit a long note", kmsg.OffsetCommit, 8, commit, "alone", "", -1, "t", 3, strings.Repeat("n", 4097))
	s.ask("delete an offset", kmsg.OffsetDelete, 0, deleteOffset, "alone")
	s.ask("offset fetch of a deleted one", kmsg.OffsetFetch, 7, `{`+asked+`}`)
	s.ask("delete an offset of no group", kmsg.OffsetDelete, 0, deleteOffset, "nobody")
	s.ask("commit again", kmsg.OffsetCommit, 8, commit, "alone", "", -1, "t", 3, "")
	s.ask("commit beyond the end", kmsg.OffsetCommit, 8, commit, "alone", "", -1, "t", 99, "")
	for i := range 2 {
		s.ask(fmt.Sprint("delete offsets ", i), kmsg.DeleteGroups, 2, `{"Groups":["alone"]}`)
	}
	s.ask("offset fetch after", kmsg.OffsetFetch, 7, `{`+asked+`}`)
}

func (s *script) group() {
	subscription, err := json.Marshal((&kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}).AppendTo(nil))
	testkit.Must(s.t, err)
	join := func(step, member string, sessionMs int, protocol string) string {
		return s.ask(step, kmsg.JoinGroup, 9, `{"Group":"g","MemberID":%q,"SessionTimeoutMillis":%d,`+
			`"RebalanceTimeoutMillis":60000,"ProtocolType":"consumer","Protocols":[{"Name":%q,"Metadata":%s}]}`,
			member, sessionMs, protocol, subscription).(*kmsg.JoinGroupResponse).MemberID
	}
	look := func(when string) {
		s.ask("describe "+when, kmsg.DescribeGroups, 5, `{"Groups":["g"]}`)
		s.ask("list "+when, kmsg.ListGroups, 5, `{}`)
	}
	look("before")
	join("join briefly", "", 10, "range")
	join("join as a stranger", "nobody", 60_000, "range")
	id := join("join without an id", "", 60_000, "range")
	join("join", id, 60_000, "range")
	look("before the sync")
	const member = `{"Group":"g","MemberID":%q,"Generation":%d}`
	s.ask("heartbeat before the sync", kmsg.Heartbeat, 4, member, id, 1)
	s.ask("commit before the sync", kmsg.OffsetCommit, 8, commit, "g", id, 1, "t", 1, "")
	s.ask("sync", kmsg.SyncGroup, 5, `{"Group":"g","MemberID":%q,"Generation":1,"ProtocolType":"consumer",`+
		`"Protocol":"range","GroupAssignment":[{"MemberID":%[1]q,"MemberAssignment":"AQID"}]}`, id)
	look("when stable")
	join("join with another protocol", "", 60_000, "sticky")
	for i, who := range [][]any{{id, 1}, {id, 2}, {"nobody", 1}, {"", -1}} {
		s.ask(fmt.Sprint("heartbeat ", i), kmsg.Heartbeat, 4, member, who...)
		s.ask(fmt.Sprint("sync ", i), kmsg.SyncGroup, 3, member, who...)
		s.ask(fmt.Sprint("commit ", i), kmsg.OffsetCommit, 8, commit, "g", who[0], who[1], "t", 1, "")
	}
	s.ask("delete an offset that is in use", kmsg.OffsetDelete, 0, deleteOffset, "g")
	s.ask("delete a live group", kmsg.DeleteGroups, 2, `{"Groups":["g"]}`)
	join("join again as the leader", id, 60_000, "range")
	s.ask("leave", kmsg.LeaveGroup, 5, `{"Group":"g","Members":[{"MemberID":%q},{"MemberID":"nobody"}]}`, id)
	s.ask("leave again", kmsg.LeaveGroup, 1, `{"Group":"g","MemberID":%q}`, id)
	look("after")
}

func (s *script) deletions() {
	for _, offset := range []int{4, 2, 99, -1} {
		s.ask(fmt.Sprint("delete records ", offset), kmsg.DeleteRecords, 2,
			`{"TimeoutMillis":30000,"Topics":[{"Topic":"t","Partitions":[{"Offset":%d}]}]}`, offset)
		s.ask(fmt.Sprint("list offsets after ", offset), kmsg.ListOffsets, 6, offsetAt, "t", 0, -2)
	}
	s.fetch("fetch what is deleted", 12, "t", 0, 3)
	s.ask("delete the topic", kmsg.DeleteTopics, 6, `{"TimeoutMillis":30000,"Topics":[{"Topic":"t"}]}`)
	s.ask("delete it again", kmsg.DeleteTopics, 3, `{"TimeoutMillis":30000,"TopicNames":["t"]}`)
}
