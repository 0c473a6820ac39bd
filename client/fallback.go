package client

import (
	"errors"
	"time"
)

// errUnknownParameter is how an older server refuses what it lacks, such as a history from before a downgrade.
const errUnknownParameter Code = "unknown_parameter"

// fallback is a time in which requests leave a parameter out. It ends, because the server may be upgraded.
type fallback struct{ until time.Time }

func (f *fallback) active() bool { return time.Now().Before(f.until) }

// beginAfter reports whether err may be the refusal of that parameter. The request is then worth making without it.
func (f *fallback) beginAfter(err error) bool {
	refused := errors.Is(err, errUnknownParameter) && !f.active()
	if refused {
		f.until = time.Now().Add(upgradeEvery)
	}
	return refused
}
