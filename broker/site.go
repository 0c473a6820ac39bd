package broker

import (
	"crypto/rand"

	"ayder/engine"
)

// siteKind is the kind of the one definition that has no runner. Its body is the site id.
const siteKind = "site"

// Site returns a random id of this server's or cluster's history, which is written on first use. A backup and a clone
// keep it, and a wipe does not. Topic ids cannot tell that: after a wipe they are given out again.
func (c Copier) Site() (id string, err error) {
	site := c.Engine.Definitions().Find(siteKind, "")
	if site == nil {
		own, cancel := c.broker.OwnCall() // the caller may be a reader
		defer cancel()
		_, site, err = own.Define(siteKind, "", func(old *engine.Definition) (*engine.Definition, error) {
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
