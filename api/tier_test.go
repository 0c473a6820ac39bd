package api

import (
	"log/slog"

	"ayder/backup/objstore"
	"ayder/internal/clock"
	"ayder/tier"
)

// idleTiers accepts rules. The fixtures do not start its runner, so nothing asks its store.
func idleTiers() *tier.Service {
	return tier.New(tier.Options{
		Store: struct{ objstore.Store }{}, Clock: clock.System{}, Logger: slog.New(slog.DiscardHandler),
	})
}
