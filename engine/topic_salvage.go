package engine

import (
	"fmt"

	"ayder/internal/record"
)

// topicsUpTo creates the topics up to id that are not known. The last one gets the mode.
func (v *Salvager) topicsUpTo(id uint32, mode Mode) error {
	for next := v.catalogue.topics().last + 1; next <= id; next++ {
		spec := TopicSpec{Name: fmt.Sprint("recovered-", next), Partitions: 1}
		for v.Topic([]byte(spec.Name)) != nil {
			spec.Name += "-"
		}
		if next == id {
			spec.Mode = mode
		}
		if err := v.addTopic(next, spec, v.index-1, 0); err != nil {
			return err
		}
		v.unnamed = append(v.unnamed, next)
	}
	return nil
}

func (v *Salvager) prepareCreate(sec *section) error {
	spec, err := readSpec(sec.Body)
	if err != nil || sec.Stream.Topic <= v.catalogue.topics().last {
		return err
	}
	if old := v.Topic([]byte(spec.Name)); old != nil { // its deletion is missing
		v.deleteTopic(old, v.index)
	}
	return v.topicsUpTo(sec.Stream.Topic-1, Sealed)
}

// partition returns the partition of a stream, made if need be; nil if its topic was deleted.
func (v *Salvager) partition(s record.Stream, mode Mode) (*Partition, error) {
	err := v.topicsUpTo(s.Topic, mode)
	if t := v.catalogue.get(s.Topic); t != nil {
		err = v.growTopic(t, s.Partition+1, 0)
	}
	return v.catalogue.partition(s), err
}

// preparePartition creates the topic and the partition that a section names, if they are missing.
func (v *Salvager) preparePartition(sec *section) error {
	mode := Sealed
	if sec.Type == record.SectionBoot { // only a rocket topic has ranges
		mode = Rocket
	}
	_, err := v.partition(sec.Stream, mode)
	return err
}

func (v *Salvager) giveUpTopicNames() {
	for _, id := range v.unnamed {
		if t := v.TopicByID(id); t != nil {
			v.reportLoss("the name and settings of a topic; its messages are kept in %s", t.Name())
		}
	}
}
