package backup

import (
	"errors"

	"ayder/aof"
	"ayder/engine"
)

// State returns what the log gives, and a reader of it that the caller must close. It fails for a damaged log.
func (o *Offline) State() (*engine.Engine, *aof.Reader, error) {
	if o.log == nil || o.state == nil {
		return nil, nil, errors.New("the log is damaged: repair it first")
	}
	return o.state, o.log.NewReader(), nil
}
