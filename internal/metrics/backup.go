package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Backup is how the continuous backup is doing.
type Backup struct {
	Age, Every             time.Duration
	Index, Requests, Bytes uint64
	Failing                bool
}

func backupFamily(name, help string, typ prometheus.ValueType, read func(*Backup) float64) family {
	return labelled("backup_"+name, help, func(s *Sample, out *series) {
		if s.Backup != nil {
			out.add(typ, read(s.Backup))
		}
	})
}
