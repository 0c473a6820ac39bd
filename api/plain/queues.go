package plain

import "ayder/internal/metrics"

// observeQueues adds the queue groups. There are none yet.
func observeQueues(*Request, *metrics.Sample) error { return nil }
