package kafka

import (
	"syscall"
	"testing"

	"ayder/test/testkit"
)

// franz-go keeps the deleted topic's id, and gives its program UNKNOWN_TOPIC_ID.
func TestConsumersStartOverInATopicThatIsMadeAnew(t *testing.T) {
	t.Parallel()
	r := newRewind(t)
	all := []*driver{startDriver(t, "java", r.addr), startDriver(t, "librdkafka", r.addr)}
	r.program = all[0].program
	r.join(all, "earliest", "earliest")
	r.awaitReading()
	r.awaitCommits()
	for _, d := range all {
		testkit.Must(t, d.Signal(syscall.SIGSTOP))
	}
	_, err := r.admin.DeleteTopic(t.Context(), "t")
	testkit.Must(t, err)
	r.admin.create(1, "t")
	values := r.produceMany(r.produced + 5)
	for _, d := range all {
		testkit.Must(t, d.Signal(syscall.SIGCONT))
	}
	r.awaitValues(values)
}

func TestMembersReadOtherTopicsUntilOneHasArrived(t *testing.T) {
	t.Parallel()
	r := newRewind(t)
	step := func(name string) {
		r.server.Connect(t).MustDo(t, "POST", "/broker/topics/u/move",
			`{"step":"`+name+`","from":"old","settings":{"partitions":1,"own_retention":[{}]},"shifts":[0]}`)
	}
	step("create")
	var programs []program
	for _, name := range []string{"kafkajs", "sarama", "kafka-go"} { // These drivers take only one topic.
		programs = append(programs, start(t, append(drivers[name](t), "member", r.addr, "u", name)...))
	}
	var groups []*group
	for client := range memberDrivers {
		d := startDriver(t, client, r.addr)
		for _, protocol := range []string{classic, incremental} {
			g := d.group(t, protocol)
			g.join("a", protocol, "t,u")
			groups = append(groups, g)
		}
	}
	other := r.produce()
	for _, g := range groups {
		g.until("the other topic is read", func() bool { return g.reads[other] > 0 })
	}
	step("finish")
	r.server.Connect(t).MustProduce(t, "u", 0, []byte("arrived"))
	for _, g := range groups {
		g.until("the moved topic is read", func() bool { return g.reads["arrived"] > 0 })
	}
	for _, p := range programs {
		p.says("arrived")
	}
}
