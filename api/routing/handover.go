package routing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/backoff"
)

// A file alone cannot hand a prefix over: the cluster that has it may refuse that file, or not have it yet, while the
// one that is to get it creates the same topics. So each cluster also keeps a record in its log, and serves a name only
// if both the file and the record give it that. For new routes, its leader takes these steps:
//
//  1. It checks that nothing exists under the prefixes that it loses, and records that it has given them up. Before
//     that, a cluster that the routes no longer mention must have done the same, because nobody will ask it again.
//  2. If it gains any, it waits until the leaders of all other clusters report step 1 for the same routes.
//  3. It records its gains.
//
// From then on no cluster needs another, even to start.

// The stages of a cluster, which its nodes report to the others.
const (
	stageReleasing = "releasing" // before step 1
	stageTaking    = "taking"    // before step 3
	stageDone      = "settled"
)

const (
	retryPauseMin = 20 * time.Millisecond
	retryPauseMax = time.Second
)

// record is what a cluster has logged about its routes.
type record struct {
	Cluster string            `json:"cluster"`
	Hash    string            `json:"hash"` // of the routes for which it has last taken step 1
	Owners  map[string]string `json:"owners"`

	table   *Table              // of Owners
	from    *engine.Definitions // which it was read from
	founder bool                // likewise; see isFounder
}

// logged returns the record as this node has applied it. A cluster that has none, or had another name, has to ask for
// everything.
func (r *Router) logged() *record {
	all, known := r.broker.Engine().Definitions(), r.record.Load()
	if known != nil && known.from == all && (known.Hash != "" || known.founder == r.isFounder()) {
		return known
	}
	read, d := &record{}, all.Find(broker.SiteKind, broker.RoutesName)
	if d == nil || json.Unmarshal(d.Body, read) != nil || read.Cluster != r.options.Self {
		if read = (&record{Owners: map[string]string{"": ""}, founder: r.isFounder()}); d == nil && read.founder {
			read.Owners[""] = Main
		}
	}
	read.table, read.from = newTable(read.Owners), all
	r.record.Store(read)
	return read
}

// isFounder reports whether Main, without a record, may go on serving all names: it is alone, or has data from before
// there were routes. An empty one may replace one that was lost, and cannot know what that had given away.
func (r *Router) isFounder() bool {
	e := r.broker.Engine()
	return len(r.View().Clusters) == 1 || e.KVKeys() > 0 || hasTopic(e)
}

// hasTopic stands apart because it allocates.
func hasTopic(e *engine.Engine) bool {
	for range e.AllTopics() {
		return true
	}
	return false
}

func (r *Router) stage(v *View) string {
	switch is := r.logged(); {
	case is.Hash != v.Hash:
		return stageReleasing
	case is.table.Hash != v.Hash:
		return stageTaking
	}
	return stageDone
}

// Run takes the steps whenever this node leads and they are due, until ctx ends. Otherwise it sleeps.
func (r *Router) Run(ctx context.Context) {
	pauses, said := backoff.Exponential{Min: retryPauseMin, Max: retryPauseMax}, ""
	for ctx.Err() == nil {
		var again <-chan time.Time
		change := r.broker.NextLeaderChange()
		if err := r.advanceHandover(ctx); err == nil || errors.Is(err, broker.ErrNotLeader) {
			pauses.Reset()
			said = ""
		} else {
			pause := pauses.Next()
			if pause == retryPauseMax && err.Error() != said { // a short wait is part of every change
				said = err.Error()
				r.options.Logger.Warn("the routes are not settled, so some names are not served", "reason", said)
			}
			again = time.After(pause)
		}
		select {
		case <-again:
		case <-change.Done():
		case <-r.reloaded:
		case <-ctx.Done():
		}
	}
}

func (r *Router) advanceHandover(ctx context.Context) error {
	return r.broker.AsLeader(func(c *broker.Call) error {
		v := r.View()
		if was := r.logged(); was.Hash != v.Hash {
			if err := r.keepsNames(v.Table).Committed(c); err != nil {
				return err
			}
			if err := r.haveReleased(ctx, v, v.dropped(was.table)); err != nil {
				return fmt.Errorf("%w; if it is gone for good, add %q to the routes", err, lostWord+" NAME")
			}
			if err := r.log(c, v, was, v.withoutGains(v.Self, was.table)); err != nil {
				return err
			}
		}
		was := r.logged()
		if was.table.Hash == v.Hash {
			return nil
		}
		if err := r.haveReleased(ctx, v, v.clusters()); err != nil {
			return err
		}
		return r.log(c, v, was, v.Table)
	})
}

// dropped returns the clusters that have had a prefix and have none in v, unless the operator has given them up. Two of
// them must not wait for each other, and need not: Main waits for both.
func (v *View) dropped(held *Table) []string {
	if !slices.Contains(v.clusters(), v.Self) {
		return nil
	}
	return slices.DeleteFunc(held.clusters(), func(name string) bool {
		return name == "" || v.Clusters[name] != nil || slices.Contains(v.lost, name)
	})
}

// haveReleased returns nil if the other clusters among these have taken step 1 for v.
func (r *Router) haveReleased(ctx context.Context, v *View, clusters []string) error {
	for _, name := range slices.DeleteFunc(clusters, func(name string) bool { return name == v.Self }) {
		c, err := r.cluster(name, 0)
		if err != nil {
			return err
		}
		if s := c.check(ctx, v.Hash); !s.released {
			return fmt.Errorf("cluster %s: %s", name, s.Reason)
		}
	}
	return nil
}

// log replaces the record, unless that or the routes have changed since the step began.
func (r *Router) log(c *broker.Call, v *View, was *record, held *Table) error {
	body, err := json.Marshal(record{Cluster: v.Self, Hash: v.Hash, Owners: held.Owners})
	if err != nil {
		return err
	}
	replace := func(old *engine.Definition) (*engine.Definition, error) {
		if old != was.from.Find(broker.SiteKind, broker.RoutesName) || r.View().Table != v.Table {
			return nil, errors.New("the routes have changed meanwhile")
		}
		return &engine.Definition{Body: body}, nil
	}
	_, _, err = c.Define(broker.SiteKind, broker.RoutesName, replace)
	return err
}
