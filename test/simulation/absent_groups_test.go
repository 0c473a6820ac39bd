//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"ayder/client"
)

// absentGroup has joined with a pattern and left. Then a topic appears, and loses messages that it has never read.
type absentGroup struct {
	*site
	name  string
	began time.Time
}

type absentDescription struct {
	Patterns   []string
	Partitions []struct {
		Partition int
		Lag, Lost uint64
	}
}

func absentGroups(w *world) {
	s, rounds := w.main, 0
	s.restartAtFork(s.run("absent-groups", func(c *client.Client) error {
		for w.pause(time.Second) {
			rounds++
			g := &absentGroup{s, fmt.Sprint(lossyGroup, "-absent-", rounds, "-"), time.Now()}
			if err := g.round(c); err != nil {
				return err
			}
			w.did("absent-groups")
		}
		return nil
	}))
}

func (g *absentGroup) path() string { return "/broker/groups/" + g.name }

func (g *absentGroup) join(c *client.Client) error {
	return call(c, "POST", g.path()+"/join", fmt.Sprintf(`{"member":"m","pattern":"%s*"}`, g.name), nil)
}

func (g *absentGroup) round(c *client.Client) error {
	// A leader that has never heard from some node does not know that it may store the pattern.
	var d absentDescription
	describe := func() error { return call(c, "GET", g.path()+"?consistency=leader", "", &d) }
	leave := func() error { return call(c, "POST", g.path()+"/leave", `{"member":"m"}`, nil) }
	if err := firstError(func() error { return g.join(c) }, describe, leave); err != nil || d.Patterns == nil {
		return err
	}
	g.pause(time.Second)
	topic := g.name + "device"
	if err := c.CreateTopic(ctx, topic, 1+rand.N(2)); err != nil {
		return err
	}
	var last client.Position
	for range 1 + rand.N(4) {
		var err error
		if last, err = c.Produce(ctx, topic, client.Message{Key: []byte("k"), Value: []byte("1")}); err != nil {
			return err
		}
	}
	lost := rand.N(last.Offset + 2)
	cut := fmt.Sprintf(`{"topic":%q,"partition":%d,"before_offset":%d}`, topic, last.Partition, lost)
	g.do("POST", "/broker/delete-before", cut)
	g.pause(2 * time.Second)
	g.await("a description of "+g.name, func() error {
		d = absentDescription{}
		if err := describe(); err != nil {
			return err
		}
		return g.check(&d, last, lost)
	})
	err := call(c, "DELETE", g.path(), "", nil)
	return errors.Join(err, unlessUnknown(call(c, "DELETE", "/broker/topics/"+topic, "", nil)))
}

// check wants the topic's one partition with messages, of which the first are lost and the rest are the lag.
func (g *absentGroup) check(d *absentDescription, last client.Position, lost uint64) error {
	if g.forkedSince(g.began) || g.had(slices.Concat(damageFaults, []string{"full-memory"})...) {
		return nil
	}
	if len(d.Partitions) != 1 || d.Partitions[0].Lost != lost || d.Partitions[0].Lag != last.Offset+1-lost {
		return fmt.Errorf("the group has %+v, although %d messages up to %+v are deleted", *d, lost, last)
	}
	return nil
}
