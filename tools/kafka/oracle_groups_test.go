package kafka

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/test/testkit"
)

// idOf returns a topic's id as JSON.
func (s *script) idOf(topic string) string {
	resp := s.exchange(s.request(kmsg.Metadata, 12, `{"Topics":[{"Topic":%q}]}`, topic)).(*kmsg.MetadataResponse)
	id, err := json.Marshal(resp.Topics[0].TopicID)
	testkit.Must(s.t, err)
	return string(id)
}

const unknownID = "[1,2,3]"

func (s *script) topicIDs() {
	create := func(topic string) string {
		s.exchange(s.request(kmsg.CreateTopics, 7,
			`{"TimeoutMillis":30000,"Topics":[{"Topic":%q,"NumPartitions":1,"ReplicationFactor":1}]}`, topic))
		s.until(`"ErrorCode":0`, kmsg.ListOffsets, 6, offsetAt, topic, 0, -1)
		return s.idOf(topic)
	}
	id, old := s.idOf("t"), create("anew")
	for version := int16(13); version <= 18; version++ {
		s.fetch(fmt.Sprint("fetch ", version), version, id, 0, 1)
	}
	s.fetch("fetch by id beyond the end", 18, id, 0, 10)
	s.fetch("fetch a missing partition by id", 18, id, 2, 0)
	s.fetch("fetch an unknown id", 18, unknownID, 0, 0)
	s.fetch("fetch no id", 18, "[]", 0, 0)
	s.ask("metadata by id", kmsg.Metadata, 12, `{"Topics":[{"Topic":"","TopicID":%s}]}`, old)
	s.ask("metadata of unknown ids", kmsg.Metadata, 12,
		`{"Topics":[{"TopicID":%s},{"TopicID":[4]}]}`, unknownID)
	s.ask("Java's metadata of an unknown id", kmsg.Metadata, 12, `{"Topics":[{"Topic":"","TopicID":%s}]}`, unknownID)
	s.exchange(s.request(kmsg.DeleteTopics, 6, `{"TimeoutMillis":30000,"Topics":[{"TopicID":%s}]}`, old))
	s.until(`"ErrorCode":100`, kmsg.Metadata, 12, `{"Topics":[{"TopicID":%s}]}`, old)
	s.fetch("fetch a topic that is made anew", 18, create("anew"), 0, 0)
	s.fetch("fetch it by its old id", 18, old, 0, 0)
}

// newGroup takes two members through the hand-over of a partition. Of epochs, it notes when they change.
func (s *script) newGroup() {
	id, epochs := s.idOf("t"), map[string]int32{}
	beatIn := func(step, member string, epoch int32, more string) {
		resp := s.ask("beat: "+step, kmsg.ConsumerGroupHeartbeat, 1, `{"Group":"n","MemberID":%q,"MemberEpoch":%d%s}`,
			member, epoch, more).(*kmsg.ConsumerGroupHeartbeatResponse)
		if resp.ErrorCode == 0 {
			s.note("epoch: "+step, []int{cmp.Compare(resp.MemberEpoch, epochs[member]), int(min(resp.MemberEpoch, 0))})
			epochs[member] = resp.MemberEpoch
		}
	}
	beat := func(step, member, more string) { beatIn(step, member, epochs[member], more) }
	owns := func(partitions string) string {
		return fmt.Sprintf(`,"Topics":[{"TopicID":%s,"Partitions":[%s]}]`, id, partitions)
	}
	look := func(when string) {
		resp := s.exchange(s.request(kmsg.ConsumerGroupDescribe, 1, `{"Groups":["n"]}`))
		slices.SortFunc(resp.(*kmsg.ConsumerGroupDescribeResponse).Groups[0].Members,
			func(a, b kmsg.ConsumerGroupDescribeResponseGroupMember) int {
				return cmp.Compare(a.MemberID, b.MemberID)
			})
		s.note("new group "+when, resp)
		s.ask("list new groups "+when, kmsg.ListGroups, 5, `{"TypesFilter":["consumer"]}`)
	}
	const joining = `,"RebalanceTimeoutMillis":60000,"Topics":[],"ServerAssignor":"range"`
	const join = joining + `,"SubscribedTopicNames":["t"]`

	look("before")
	s.ask("a classic group as a new one", kmsg.ConsumerGroupDescribe, 0, `{"Groups":["g"]}`)
	beatIn("in no group", "a", 1, "")
	beatIn("no member id", "", 0, join)
	beatIn("no subscription", "a", 0, joining)
	beatIn("no timeout", "a", 0, join+`,"RebalanceTimeoutMillis":-1`)
	beatIn("partitions at the start", "a", 0, join+owns("0"))
	beatIn("an unknown assignor", "a", 0, join+`,"ServerAssignor":"fair"`)
	beatIn("a bad pattern", "a", 0, joining+`,"SubscribedTopicRegex":"("`)
	beatIn("a bad epoch", "a", -3, "")
	beatIn("a pause without an instance", "a", -2, "")

	beat("the first joins", "a", join+`,"InstanceID":"first"`) // Kafka's ranges go to static members first.
	beat("it has all", "a", owns("0,1"))
	beat("nothing is new", "a", "")
	look("with one")
	beat("the second joins", "b", join+`,"InstanceID":"host"`)
	look("with two")
	beat("the first is to give one up", "a", "")
	beat("the second must wait", "b", "")
	s.ask("commit before giving up", kmsg.OffsetCommit, 9, commit, "n", "a", epochs["a"], "t", 1, "")
	former := epochs["a"]
	beat("the first gives it up", "a", owns("0"))
	beatIn("the answer was lost", "a", former, owns("0"))
	beat("the second gets it", "b", "")
	look("when stable")

	for i, who := range [][]any{{"a", epochs["a"]}, {"a", epochs["a"] + 1}, {"b", 1}, {"nobody", 1}, {"", -1}} {
		s.ask(fmt.Sprint("commit in a new group ", i), kmsg.OffsetCommit, 9, commit, "n", who[0], who[1], "t", 2, "")
		s.ask(fmt.Sprint("offset fetch in a new group ", i), kmsg.OffsetFetch, 9, `{"Groups":[{"Group":"n",`+
			`"MemberID":%q,"MemberEpoch":%d,"Topics":[{"Topic":"t","Partitions":[0]}]}]}`, who...)
	}
	s.ask("offset fetch as nobody", kmsg.OffsetFetch, 9, `{"Groups":[{"Group":"n","MemberEpoch":-1}]}`)
	s.ask("commit in too old a version", kmsg.OffsetCommit, 8, commit, "n", "a", epochs["a"], "t", 2, "")
	s.ask("a new group as a classic one", kmsg.DescribeGroups, 5, `{"Groups":["n"]}`)
	s.ask("a classic heartbeat", kmsg.Heartbeat, 4, `{"Group":"n","MemberID":"nobody","Generation":1}`)
	s.ask("delete an offset of a new group", kmsg.OffsetDelete, 0, deleteOffset, "n")
	s.ask("delete a new group", kmsg.DeleteGroups, 2, `{"Groups":["n"]}`)
	beatIn("a stranger", "nobody", 1, "")
	beatIn("a stranger leaves", "nobody", -1, "")
	beatIn("an epoch to come", "a", epochs["a"]+1, "")

	beat("the instance is in use", "c", join+`,"InstanceID":"host"`)
	beatIn("the instance pauses", "b", -2, `,"InstanceID":"host"`)
	look("during the pause")
	beat("the instance is back", "c", join+`,"InstanceID":"host"`)
	beatIn("its former self", "b", epochs["c"], `,"InstanceID":"host"`)
	beatIn("the first leaves", "a", -1, "")
	beat("the last gets all", "c", "")
	s.ask("remove the instance", kmsg.LeaveGroup, 5, `{"Group":"n","Members":[{"InstanceID":"host"}]}`)
	look("after")
	s.ask("commit in an empty new group", kmsg.OffsetCommit, 9, commit, "n", "", -1, "t", 3, "")
	s.ask("delete an empty new group", kmsg.DeleteGroups, 2, `{"Groups":["n"]}`)
}
