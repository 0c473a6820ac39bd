package together

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"ayder/test/testkit"
)

// errUnreadable marks a request that has failed, as against an answer that is wrong.
var errUnreadable = errors.New("cannot be read")

// comparison reads all that one writer owns from one server.
type comparison struct {
	*trial
	client *testkit.Client
	writer *writer
	model  *model
}

// compare returns the first difference between a server and the model as of an index.
func (tr *trial) compare(addr string, index uint64) error {
	client, err := testkit.Dial(addr)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnreadable, err)
	}
	defer client.Close()
	for _, w := range tr.load.writers {
		c := comparison{tr, client, w, w.history.asOf(index)}
		if c.model == nil {
			tr.counts.add("models not compared, because a write's index is not known", 1)
			continue
		}
		for _, part := range []func() error{c.topics, c.values, c.group, c.queue} {
			if err := part(); err != nil {
				return err
			}
		}
		tr.counts.add("models compared", 1)
	}
	return nil
}

func (c comparison) get(target string, v any) error {
	if err := c.client.Call("GET", target, nil, v); err != nil {
		return fmt.Errorf("%w: %w", errUnreadable, err)
	}
	return nil
}

func (c comparison) topics() error {
	var list struct{ Topics []struct{ Topic string } }
	if err := c.get("/broker/topics?limit=1000", &list); err != nil {
		return err
	}
	for _, t := range list.Topics {
		if name, own := strings.CutPrefix(t.Topic, c.writer.name("")); own && c.model.topics[name] == nil {
			return fmt.Errorf("topic %s should not exist", t.Topic)
		}
	}
	for name, t := range c.model.topics {
		for i := range t.partitions {
			if err := c.partition(c.writer.name(name), i, t.policy, &t.partitions[i]); err != nil {
				return fmt.Errorf("%s/%d: %w", c.writer.name(name), i, err)
			}
		}
	}
	return nil
}

func (c comparison) bounds(topic string, i int) (floor, next int, err error) {
	var described struct {
		Partitions []struct {
			Floor int `json:"earliest_offset"`
			Next  int `json:"next_offset"`
		} `json:"partition_list"`
	}
	if err := c.get("/broker/topics/"+topic, &described); err != nil {
		return 0, 0, err
	}
	if i >= len(described.Partitions) {
		return 0, 0, errors.New("the partition is lost")
	}
	return described.Partitions[i].Floor, described.Partitions[i].Next, nil
}

func (c comparison) partition(topic string, i int, policy policy, p *partition) error {
	floor, next, err := c.bounds(topic, i)
	switch highest := c.model.highestFloor(policy, p); {
	case err != nil:
		return err
	case next != len(p.messages):
		return fmt.Errorf("it ends at offset %d, want %d", next, len(p.messages))
	case floor > highest:
		return fmt.Errorf("messages are lost: it begins at offset %d, want at most %d", floor, highest)
	case floor < p.floor:
		return fmt.Errorf("deleted messages are back: it begins at offset %d, want %d", floor, p.floor)
	}
	var changed error
	seen := map[int]bool{}
	_, err = c.client.Each(topic, i, uint64(floor), func(got *testkit.Message) error {
		at := int(got.Offset)
		if at >= next || string(got.ValueB64) != p.messages[at].value() || string(got.KeyB64) != p.messages[at].key {
			changed = fmt.Errorf("offset %d has changed to %q, %.30q", at, got.KeyB64, got.ValueB64)
		}
		seen[at] = true
		return changed
	})
	if changed != nil {
		return changed
	}
	if policy.hasRetention() && (err != nil || len(seen) < next-floor) {
		if now, _, _ := c.bounds(topic, i); now > floor { // retention has moved on meanwhile
			return c.partition(topic, i, policy, p)
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUnreadable, err)
	}
	c.counts.add("messages compared", len(seen))
	if policy.compacts() {
		return c.holes(policy, p, seen)
	}
	if len(seen) < next-floor {
		return fmt.Errorf("%d of the messages from offset %d to %d are lost", next-floor-len(seen), floor, next-1)
	}
	return nil
}

// holes judges what is missing from a compacted partition.
func (c comparison) holes(policy policy, p *partition, seen map[int]bool) error {
	newestSeen := map[string]int{}
	for at := range seen {
		newestSeen[p.messages[at].key] = max(at, newestSeen[p.messages[at].key])
	}
	for key, at := range p.newest() {
		switch older, some := newestSeen[key]; {
		case seen[at]:
		case !p.messages[at].null:
			return fmt.Errorf("offset %d is lost, the newest message of key %s", at, key)
		case policy == keepsTombstones:
			return fmt.Errorf("the tombstone at offset %d has expired before its time", at)
		case some && !p.messages[older].null && !c.mixedTimes:
			return fmt.Errorf("key %s is back: offset %d is there, and its tombstone at %d is not", key, older, at)
		default:
			c.counts.add("tombstones seen gone", 1)
		}
	}
	return nil
}

func (c comparison) values() error {
	namespace := "/kv/" + c.writer.name("kv")
	var list struct{ Keys []struct{ Key string } }
	if err := c.get(namespace+"?limit=1000", &list); err != nil {
		return err
	}
	for _, k := range list.Keys {
		if _, there := c.model.values[k.Key]; !there {
			return fmt.Errorf("%s/%s should not exist", namespace, k.Key)
		}
	}
	for key, want := range c.model.values {
		r, err := c.client.Get(namespace + "/" + key + "?raw=1")
		if err := testkit.Succeeded(r, err); err != nil && r.Status != http.StatusNotFound {
			return fmt.Errorf("%s/%s %w: %w", namespace, key, errUnreadable, err)
		}
		if string(r.Body) != want.value() {
			return fmt.Errorf("%s/%s is %.60s, want the value %s", namespace, key, &r, want.mark())
		}
	}
	c.counts.add("values compared", len(c.model.values))
	return nil
}

func (c comparison) group() error {
	if c.model.committed == 0 {
		return nil
	}
	type commit struct {
		Partition int
		Offset    int `json:"committed_offset"`
	}
	var group struct{ Partitions []commit }
	if err := c.get("/broker/groups/"+c.writer.name("group"), &group); err != nil {
		return err
	}
	if want := (commit{1, c.model.committed}); !slices.Contains(group.Partitions, want) {
		return fmt.Errorf("%s has committed %+v, want %+v", c.writer.name("group"), group.Partitions, want)
	}
	return nil
}

func (c comparison) queue() error {
	if !c.model.hasQueue {
		return nil
	}
	var queue struct{ Totals struct{ Acked, Expired int } }
	if err := c.get("/broker/queues/"+c.writer.name("jobs")+"/q", &queue); err != nil {
		return err
	}
	if want := len(c.model.finished); queue.Totals.Acked != want || queue.Totals.Expired > 0 {
		return fmt.Errorf("the queue of %s has %+v, want %d acked", c.writer.name("jobs"), queue.Totals, want)
	}
	return nil
}
