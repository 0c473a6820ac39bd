package broker

import (
	"crypto/rand"

	"ayder/engine"
)

// SiteKind is the kind of the definitions that have no runner, and that no client sees. The one without a name holds
// the site id. The others belong to links, to the log epochs and to the routes.
const SiteKind = engine.EpochsKind

// RoutesName is that of the record of the routes. No other definition can have it.
const RoutesName = "/routes"

// Site returns a random id of this server's or cluster's history, which is written on first use. A backup and a clone
// keep it, and a wipe does not. Topic ids cannot tell that: after a wipe they are given out again.
func (c *Call) Site() (id string, err error) {
	site := c.Engine.Definitions().Find(SiteKind, "")
	if site == nil {
		own, cancel := c.broker.OwnCall() // the caller may be a reader
		defer cancel()
		_, site, err = own.Define(SiteKind, "", func(old *engine.Definition) (*engine.Definition, error) {
			if old != nil {
				return old, nil
			}
			return &engine.Definition{Body: []byte(rand.Text())}, nil
		})
	}
	if err != nil {
		return "", err
	}
	return string(site.Body), nil
}
