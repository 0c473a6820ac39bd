package kafka

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker/problem"
	"ayder/engine"
)

// byDefault asks for the server's number of partitions or replicas.
const byDefault = -1

// checkReplicas checks the nodes that a client assigns to a partition. They will have it, as all others will.
func checkReplicas(ids, nodes []int32) error {
	for i, id := range ids {
		if !slices.Contains(nodes, id) || slices.Contains(ids[:i], id) {
			return refuse(invalidReplicaAssignment, "replica %d is repeated, or is none of the nodes %v", id, nodes)
		}
	}
	return nil
}

func createTopics(c *call, req *kmsg.CreateTopicsRequest, resp *kmsg.CreateTopicsResponse) {
	nodes := c.cluster().replicas
	type entry = kmsg.CreateTopicsResponseTopicConfig
	described := descriptions[entry]{}
	failed := c.Confirm() // a new leader must first apply the entries which prove that configs can be stored
	for i, asked := range distinct(req.Topics, func(t kmsg.CreateTopicsRequestTopic) string { return t.Topic }) {
		r := kmsg.NewCreateTopicsResponseTopic()
		spec, err := c.topicSpec(asked, nodes)
		if err = cmp.Or(err, failed); err == nil {
			err = c.createTopic(spec, req.ValidateOnly)
		}
		r.Topic = asked.Topic
		r.ErrorCode, r.ErrorMessage = c.adminError(err)
		if err == nil {
			r.NumPartitions, r.ReplicationFactor = int32(spec.Partitions), int16(len(nodes))
			if t := c.server.broker.Engine().Topic([]byte(spec.Name)); t != nil {
				r.TopicID = topicID(t)
			}
			if i >= entriesMax { // it has its configs, but they are not described
				r.ConfigErrorCode = invalidRequest
			} else {
				r.Configs = described.of(c, spec, func(s setting) entry {
					return entry{Name: s.name, Value: &s.value, Source: int8(s.source)}
				})
			}
		}
		resp.Topics = append(resp.Topics, r)
	}
}

func (c *call) topicSpec(asked kmsg.CreateTopicsRequestTopic, nodes []int32) (engine.TopicSpec, error) {
	spec := c.server.broker.DefaultSpec(asked.Topic)
	if asked.NumPartitions != byDefault {
		spec.Partitions = uint32(asked.NumPartitions)
	}
	var assigned error
	for _, a := range asked.ReplicaAssignment {
		spec.Partitions = uint32(len(asked.ReplicaAssignment))
		assigned = cmp.Or(assigned, checkReplicas(a.Replicas, nodes))
		if uint32(a.Partition) >= spec.Partitions || asked.NumPartitions != byDefault {
			assigned = refuse(invalidReplicaAssignment, "assign the partitions from 0 on, and give -1 as their number")
		}
	}
	switch err, factor := checkTopic(&c.Request, asked.Topic), int(asked.ReplicationFactor); {
	case err != nil || assigned != nil:
		return spec, cmp.Or(err, assigned)
	case spec.Partitions < 1 || spec.Partitions > engine.TopicPartitionsMax:
		return spec, problem.BadPartitions
	case factor != byDefault && (factor < 1 || factor > len(nodes)):
		return spec, refuse(invalidReplicationFactor,
			"the replication factor is %d, but the number of nodes is %d", factor, len(nodes))
	}
	a := newAlteration(false)
	for _, config := range asked.Configs {
		a.add(edit{Name: config.Name, Value: config.Value})
	}
	spec.TTLMs, spec.MaxBytes = a.retention.TTLMs, a.retention.MaxBytes
	err := a.configure(&spec)
	return spec, err
}

func (c *call) createTopic(spec engine.TopicSpec, validateOnly bool) error {
	exists := problem.TopicExists.With("topic %q already exists", spec.Name)
	switch _, err := c.Topic(spec.Name); {
	case err == nil:
		return exists
	case codeOf(err) != unknownTopicOrPartition:
		return err
	case spec.Name == offsetsTopic:
		return c.unsupported(errOffsetsTopic)
	case validateOnly:
		return c.server.broker.CheckHome("topic", spec.Name)
	}
	_, created, err := c.CreateTopic(spec)
	if err == nil && !created {
		return exists
	}
	return err
}

func deleteTopics(c *call, req *kmsg.DeleteTopicsRequest, resp *kmsg.DeleteTopicsResponse) {
	for _, name := range req.TopicNames {
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
	}
	for _, asked := range req.Topics {
		r := kmsg.DeleteTopicsResponseTopic{Topic: asked.Topic, TopicID: asked.TopicID}
		var t *engine.Topic
		var err error
		if asked.Topic != nil {
			t, err = c.topic(*asked.Topic)
		} else if err = c.CheckRole(); err == nil {
			t, err = c.topicByID(asked.TopicID)
		}
		if err == nil {
			r.Topic = new(t.Name())
			r.TopicID = topicID(t)
			err = c.DeleteTopic(t.Name())
		}
		r.ErrorCode, r.ErrorMessage = c.adminError(err)
		resp.Topics = append(resp.Topics, r)
	}
}

func createPartitions(c *call, req *kmsg.CreatePartitionsRequest, resp *kmsg.CreatePartitionsResponse) {
	type part = kmsg.CreatePartitionsRequestTopic
	nodes, most := c.cluster().replicas, map[string]int32{}
	for _, asked := range req.Topics { // A topic that is repeated costs one entry in the log.
		most[asked.Topic] = max(most[asked.Topic], asked.Count)
	}
	for _, asked := range distinct(req.Topics, func(t part) string { return t.Topic }) {
		asked.Count = most[asked.Topic]
		t, err := c.topic(asked.Topic)
		for _, a := range asked.Assignment {
			err = cmp.Or(err, checkReplicas(a.Replicas, nodes))
		}
		switch {
		case err != nil:
		case asked.Count <= int32(t.Partitions()):
			err = problem.FewerPartitions.With("topic %q already has %d partitions", t.Name(), t.Partitions())
		case asked.Count > engine.TopicPartitionsMax:
			err = problem.BadPartitions
		case !req.ValidateOnly:
			err = c.GrowTopic(asked.Topic, uint32(asked.Count))
		}
		r := kmsg.CreatePartitionsResponseTopic{Topic: asked.Topic}
		r.ErrorCode, r.ErrorMessage = c.adminError(err)
		resp.Topics = append(resp.Topics, r)
	}
}

func deleteRecords(c *call, req *kmsg.DeleteRecordsRequest, resp *kmsg.DeleteRecordsResponse) {
	failed, highest := c.Confirm(), map[topicPartition]uint64{}
	for _, t := range req.Topics { // A partition that is repeated costs one entry in the log.
		for _, asked := range t.Partitions {
			at := topicPartition{t.Topic, asked.Partition}
			highest[at] = max(highest[at], uint64(asked.Offset))
		}
	}
	for _, t := range req.Topics {
		topic, find := kmsg.DeleteRecordsResponseTopic{Topic: t.Topic}, c.partitions(t.Topic, failed)
		for _, asked := range t.Partitions {
			at := topicPartition{t.Topic, asked.Partition}
			before, first := highest[at]
			delete(highest, at)
			if !first {
				continue
			}
			r := kmsg.DeleteRecordsResponseTopicPartition{Partition: asked.Partition, LowWatermark: none}
			p, err := find(asked.Partition)
			if err == nil {
				if int64(before) == latest {
					before = p.Next()
				}
				_, _, err = c.DeleteBefore(t.Topic, uint32(asked.Partition), before)
			}
			r.ErrorCode = codeOf(err)
			if err == nil {
				r.LowWatermark = int64(p.Floor())
			}
			topic.Partitions = append(topic.Partitions, r)
		}
		resp.Topics = append(resp.Topics, topic)
	}
}
