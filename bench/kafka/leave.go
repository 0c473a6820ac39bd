package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	groupMembers     = 10
	sharePartitions  = 3 // of each member
	groupPartitions  = groupMembers * sharePartitions
	recordEvery      = 10 * time.Millisecond // in each partition
	calmFor          = 2 * time.Second
	rebalanceTimeMax = 2 * time.Minute
)

// measureLeaving has one member of ten leave. All settings of groups are the defaults, in the servers and in franz-go.
func measureLeaving(work string) error {
	_, ours, stop, err := startAyder(work)
	defer stop()
	if err != nil {
		return err
	}
	loads := leavingLoads("ayder", ours)
	if *jars != "" {
		theirs, stop, err := startKafka(work)
		defer stop()
		if err != nil {
			return err
		}
		loads = append(loads, leavingLoads("Kafka", theirs)...)
	}
	return takeTurns(work, "| server, protocol | longest pause in a partition | ms |", loads)
}

// pauses are the longest times between two reads of one partition.
type pauses struct{ before, others, leavers time.Duration }

func leavingLoads(server string, addrs []string) (loads []*load) {
	for _, protocol := range []struct {
		name   string
		option kgo.Opt
	}{{"consumer", kgo.ServerSideBalancer()}, {"classic with range", kgo.Balancers(kgo.RangeBalancer())}} {
		var last pauses // the first of the three rows measures for all
		row := func(name string, pause *time.Duration) {
			run := func() (ms float64, err error) {
				if pause == &last.before {
					last, err = leaveOnce(addrs, protocol.option)
				}
				return pause.Seconds() * 1000, err
			}
			loads = append(loads, &load{name: name, server: server + ", " + protocol.name, run: run})
		}
		row("before anybody leaves", &last.before)
		row("of the nine who stay", &last.others)
		row("of the one who leaves", &last.leavers)
	}
	return loads
}

// readers notes who has last read each partition, and when.
type readers struct {
	mu      sync.Mutex
	member  [groupPartitions]int
	at      [groupPartitions]time.Time
	longest [groupPartitions]time.Duration
	moved   time.Time // when a partition last got another reader
}

func (r *readers) note(member int, partition int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if r.at[partition].IsZero() || r.member[partition] != member {
		r.moved = now
	}
	r.longest[partition] = max(r.longest[partition], now.Sub(r.at[partition]))
	r.member[partition], r.at[partition] = member, now
}

// awaitCalm waits until exactly the members from first on read, and no partition has moved for a while. It returns the
// readers and the longest pauses since the last call.
func (r *readers) awaitCalm(ctx context.Context, first int) (members []int, longest []time.Duration, err error) {
	for began := time.Now(); members == nil && ctx.Err() == nil; time.Sleep(recordEvery) {
		r.mu.Lock()
		reading := slices.Compact(slices.Sorted(slices.Values(r.member[:])))
		calm := min(time.Since(began), time.Since(r.moved)) > calmFor &&
			time.Since(slices.MinFunc(r.at[:], time.Time.Compare)) < calmFor/10
		if calm && reading[0] == first && len(reading) == groupMembers-first {
			members, longest = slices.Clone(r.member[:]), slices.Clone(r.longest[:])
			clear(r.longest[:])
		}
		r.mu.Unlock()
	}
	return members, longest, ctx.Err()
}

func leaveOnce(addrs []string, protocol kgo.Opt) (p pauses, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), rebalanceTimeMax)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	name := fmt.Sprint("leave-", time.Now().UnixNano())
	producer, err := kgo.NewClient(kgo.SeedBrokers(addrs...), kgo.DefaultProduceTopic(name),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return p, err
	}
	defer producer.Close()
	if _, err := kadm.NewClient(producer).CreateTopic(ctx, groupPartitions, int16(*nodes), nil, name); err != nil {
		return p, err
	}
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(recordEvery) {
			for i := range int32(groupPartitions) {
				producer.Produce(ctx, &kgo.Record{Partition: i, Value: make([]byte, recordBytes)}, nil)
			}
		}
	})
	var r readers
	leaving, leave := context.WithCancel(ctx)
	defer leave()
	for member := range groupMembers {
		c, err := kgo.NewClient(kgo.SeedBrokers(addrs...), kgo.ConsumeTopics(name), kgo.ConsumerGroup(name), protocol)
		if err != nil {
			return p, err
		}
		stay := ctx
		if member == 0 {
			stay = leaving
		}
		running.Go(func() {
			defer c.Close()
			for stay.Err() == nil {
				c.PollFetches(stay).EachRecord(func(record *kgo.Record) { r.note(member, record.Partition) })
			}
		})
	}
	return r.measure(ctx, leave)
}

// measure has member 0 leave, once each has its share.
func (r *readers) measure(ctx context.Context, leave func()) (p pauses, err error) {
	var before []int
	for even := 0; even < 2; { // The pauses of the first calm time are those of the start.
		var longest []time.Duration
		if before, longest, err = r.awaitCalm(ctx, 0); err != nil {
			return p, fmt.Errorf("the group did not form: %w", err)
		}
		even, p.before = even+1, slices.Max(longest)
		for i, member := range slices.Sorted(slices.Values(before)) {
			if member != i/sharePartitions {
				even = 0
			}
		}
	}
	leave()
	_, longest, err := r.awaitCalm(ctx, 1)
	for i, pause := range longest {
		if before[i] == 0 {
			p.leavers = max(p.leavers, pause)
		} else {
			p.others = max(p.others, pause)
		}
	}
	return p, err
}
