package broker

import "errors"

// ConfirmLeading returns an error unless clients may be told that this node leads: no other node can have followed it,
// and it is not handing over. Unlike Confirm, it does not depend on the call's access.
func (c *Call) ConfirmLeading() error {
	if c.broker.options.Cluster == nil {
		return nil
	}
	access := c.Access
	defer func() { c.Access = access }()
	c.Access, c.Confirmed = LeaderOnly, false
	return c.run(c.broker.owners[0], func(l *Loop) (command, error) {
		if errors.Is(l.batches.log.Admit(), ErrNotLeader) {
			return command{}, ErrNotLeader
		}
		return command{}, nil
	})
}
