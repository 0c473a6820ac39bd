package main

import (
	"fmt"
	"slices"
	"strings"
)

// kind is a type of client. There are equally many of each kind.
type kind struct {
	name string
	open func(c *client) workload
	work []string // what its clients must have done besides taking steps; see client.countWork
}

// workload is what a client does.
type workload interface {
	// step does one thing, and returns what was wrong with the answers. After an error the client has ended.
	step() error
	// audit compares everything that the client owns with what it knows. It is called when all clients have come to
	// their ends, and again after a kill, a restart and a restore.
	audit() error
}

var kinds = []kind{
	{"log", newLogClient, nil},
	{"filter", newQueryClient, nil},
	{"events", newEventClient, nil},
	{"churn", newChurner, nil},
	{"wait", newWaiter, nil},
	{"kv", newKvClient, nil},
	{"follow", newFollower, nil},
	{"whole", newWholeReader, wholeWork},
	{"group", newGroupClient, nil},
	{"pipe", newPipelineClient, nil},
	{"schedule", newScheduleClient, nil},
	{"link", newLinkClient, nil},
	{"writer", newWriterClient, nil},
	{"atomic", newAtomicClient, nil},
	{"expire", newExpirer, nil},
	{"queue", newQueueClient, queueWork},
	{"push", newPushClient, pushWork},
	{"stream", newDurableClient, durableWork},
	{"kafka", newKafkaClient, kafkaWork},
	{"compact", newCompactClient, nil},
	{"erase", newEraser, nil},
	{"look", newStatusClient, nil},
}

func names(list []kind) string {
	var all []string
	for _, k := range list {
		all = append(all, k.name)
	}
	return strings.Join(all, ",")
}

func kindNames() string { return names(kinds) }

func chooseKinds(only string) ([]kind, error) {
	if only == "" {
		return kinds, nil
	}
	var chosen []kind
	for name := range strings.SplitSeq(only, ",") {
		i := slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown kind %q: there are %s", name, kindNames())
		}
		chosen = append(chosen, kinds[i])
	}
	return chosen, nil
}
