//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"ayder/client"
)

// tenants are topics that are created, deleted and created again, while two groups and an event stream read them by a
// pattern.
type tenants struct {
	*site
	readers map[string]*account
	excused map[string]time.Time // messages of a topic from before this may have been deleted unread
}

var tenantTopics = []string{"tenant.steady", "tenant.a", "tenant.b", "tenant.c"}

func patterns(w *world) {
	ts := &tenants{site: w.main, readers: map[string]*account{}, excused: map[string]time.Time{}}
	ts.run("tenants", func(c *client.Client) (err error) {
		for err == nil && w.pause(time.Second/2) {
			err = ts.step(c)
		}
		return err
	})

	shared := ts.reader("the group of two")
	ts.runMany("pattern-member", 2, func(c *client.Client) (err error) {
		for loop := pick(shared.inRecords, shared.inBatches, shared.inPool); err == nil; {
			err = loop(c, client.Group{Name: "of-tenants", Pattern: "tenant.*"})
		}
		return err
	})
	ts.run("pattern-single", ts.readOnce(ts.reader("the single member")))
	stream := &eventSource{account: ts.reader("the stream"), topic: "tenant.*", filter: "&pattern=tenant.*"}
	ts.run("pattern-events", func(*client.Client) error {
		return stream.follow(pick(ts.founders...), "/broker/consume")
	})
	for _, topic := range tenantTopics {
		w.atEnd("the readers of "+topic, func() error { return ts.checkRead(topic) })
	}
}

func (ts *tenants) reader(name string) *account {
	ts.readers[name] = &account{site: ts.site, name: "patterns", got: map[*message]int{}, first: map[place]time.Time{}}
	return ts.readers[name]
}

// step mostly deletes only what has been read, so that a message that was skipped stays until the end.
func (ts *tenants) step(c *client.Client) error {
	topic := pick(tenantTopics...)
	if topic != tenantTopics[0] && oneIn(5) && (oneIn(4) || ts.checkRead(topic) == nil) {
		ts.excused[topic] = time.Now()
		return unlessUnknown(call(c, "DELETE", "/broker/topics/"+topic, "", nil))
	}
	m := ts.newMessage(10).forClient()
	_, err := c.Produce(ctx, topic, m)
	if errors.Is(err, client.ErrUnknownTopic) {
		if err = c.CreateTopic(ctx, topic, 1+rand.N(3)); err == nil {
			_, err = c.Produce(ctx, topic, ts.newMessage(10).forClient())
		}
	}
	return err
}

func unlessUnknown(err error) error {
	if errors.Is(err, client.ErrUnknownTopic) {
		return nil
	}
	return err
}

// readOnce is a member that, without a fault, gets each message soon and only once.
func (ts *tenants) readOnce(a *account) func(*client.Client) error {
	return func(c *client.Client) error {
		for r, err := range c.Consume(ctx, client.Group{Name: "single", Pattern: "tenant.*"}) {
			if err != nil {
				return err
			}
			a.handle(r.Topic, r.Position, r.Value)
			m := ts.identify(r.Value)
			if late := time.Since(m.sent); (a.got[m] > 1 || late > deliveryMax) && ts.healthySince(m.sent) {
				ts.found("%v of %s has come %d times, after %v, without a fault", m, r.Topic, a.got[m], late)
			}
		}
		return nil
	}
}

// checkRead wants every reader to have had all that a topic holds.
func (ts *tenants) checkRead(topic string) error {
	stored, err := ts.view().count(topic)
	for m := range byID(stored) {
		for name, a := range ts.readers {
			if a.got[m] == 0 && m.sent.After(ts.excused[topic]) {
				return fmt.Errorf("%s has not had %v", name, m)
			}
		}
	}
	return unlessUnknown(err)
}
