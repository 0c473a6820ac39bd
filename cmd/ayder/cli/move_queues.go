package cli

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"ayder/internal/backoff"
)

const (
	moveJobsWait       = 2 * time.Second // for workers to finish the jobs that came just before the topic closed
	moveJobsPoll       = 100 * time.Millisecond
	moveQueuePassesMax = 5
)

// moveQueue is a queue group of a topic.
type moveQueue struct {
	Group      string
	Unfinished uint64
	Settings   map[string]any
}

func (q moveQueue) hasJobs() bool { return q.Unfinished > 0 }

// mustPause reports that new jobs would overtake those that stay behind.
func (q moveQueue) mustPause() bool { return q.Settings["ordered"] == true && q.hasJobs() }

func (q moveQueue) hasSameCopy(o moveQueue) bool {
	return q.Group == o.Group && q.mustPause() == o.mustPause() && reflect.DeepEqual(q.Settings, o.Settings)
}

// awaitJobs gives workers a moment before it stops the move, because that leaves both topics closed.
func (m *mover) awaitJobs() error {
	end := time.Now().Add(moveJobsWait)
	for !m.leave && slices.ContainsFunc(m.from.Queues, moveQueue.hasJobs) && time.Now().Before(end) {
		backoff.Sleep(m.ctx, moveJobsPoll)
		if err := m.refresh(&m.from); err != nil {
			return err
		}
	}
	return m.checkNothingStays()
}

// settleQueues copies the queue groups until the last look at the old topic finds them unchanged. Unlike messages and
// commits, they can change while it is closed.
func (m *mover) settleQueues() error {
	notes := len(m.notes)
	for range moveQueuePassesMax {
		copied := m.from.Queues
		if err := m.copyQueues(); err != nil {
			return err
		}
		if err := m.checkFinal(); err != nil || slices.EqualFunc(copied, m.from.Queues, moveQueue.hasSameCopy) {
			return err
		}
		m.notes = m.notes[:notes]
		if err := m.refresh(&m.to); err != nil {
			return err
		}
	}
	return fmt.Errorf("the queue groups of topic %s keep changing", m.from.name)
}

// copyQueues makes each queue group anew, behind all that was copied. Its unfinished jobs remain the old group's.
func (m *mover) copyQueues() error {
	for _, q := range m.from.Queues {
		settings := maps.Clone(q.Settings)
		dead, _ := settings["dead_letter_topic"].(string)
		if shared, err := m.sharesCluster(dead); err != nil {
			return err
		} else if !shared {
			delete(settings, "dead_letter_topic")
			if dead != "" {
				m.note("queue group %s gets a dead-letter topic of its own: %s is in another cluster", q.Group, dead)
			}
		}
		if q.mustPause() {
			settings["paused"] = true
			m.note("queue group %s is paused, to keep its order: resume it once the old one has finished", q.Group)
		}
		if err := m.makeQueue(q.Group, settings); err != nil {
			return fmt.Errorf("queue group %s: %w", q.Group, err)
		}
	}
	for _, q := range m.to.Queues { // It was deleted since it was copied, or a worker has come early.
		if !slices.ContainsFunc(m.from.Queues, func(old moveQueue) bool { return old.Group == q.Group }) {
			m.note("queue group %s is only in the new topic: delete it there, unless it is wanted", q.Group)
		}
	}
	return nil
}

// makeQueue goes without a dispatch that the new cluster does not know yet. That changes only the order of jobs,
// whereas a failure would leave both topics closed.
func (m *mover) makeQueue(group string, settings map[string]any) error {
	err := m.step(&m.to, "queue", map[string]any{"queue": group, "queue_settings": settings})
	dispatch, code := settings["dispatch"], refusal(err).Code
	if dispatch == nil || (code != "unknown_field" && code != "not_upgraded") {
		return err
	}
	m.note("queue group %s has lost its dispatch: upgrade the new cluster, and run ayder queue set %s %s --dispatch %v",
		group, m.to.name, group, dispatch)
	delete(settings, "dispatch")
	return m.makeQueue(group, settings)
}

// sharesCluster reports whether a topic of that name would be in the new topic's cluster.
func (m *mover) sharesCluster(topic string) (bool, error) {
	if topic == "" {
		return false, nil
	}
	var r routing
	err := m.to.client.fetch(m.ctx, getCall("/broker/routes", nil), &r)
	return r.owner(topic) == r.owner(m.to.name), err
}
