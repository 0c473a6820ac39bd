package server

import (
	"ayder/aof/repair"
	"ayder/api/plain"
	"ayder/internal/metrics"
)

// observe adds to a sample of the metrics what the broker does not know: the log, the sockets and the certificates.
func (s *Server) observe(m *metrics.Sample) {
	log, dir := s.store.log, s.o.Config.DataDir
	m.Log = metrics.Log{
		LastIndex: log.LastIndex(), DurableIndex: log.Durable(), DiskBytes: uint64(log.DiskBytes()),
		Failed: log.Err() != nil, Damaged: len(log.Damaged()), Refilled: log.Stats().Refilled.Load(),
	}
	m.Log.ColdBytes, m.Log.ColdPlainBytes = log.Compressed()
	m.Log.ExpandedBytes = log.Expanded().ExpandedBytes
	m.Log.CacheHits = s.broker.Cache().Stats().Hits
	stats := log.Stats()
	m.Log.Writes, m.Log.AppendedBytes = stats.Commits.Load(), stats.AppendedBytes.Load()+stats.PaddingBytes.Load()
	m.Log.WriteWindow, m.Log.CommitWindow = log.Window().Size(), s.store.window().Size()
	m.Log.RestFactor, m.Log.FetchWindowBytes = log.RestFactor(), log.FetchWindowBytes()
	m.Log.FreeingBytes = uint64(log.FreeingBytes())
	for task, usage := range log.Housekeeping() {
		m.Log.Housekeeping[task] = metrics.TaskBytes(usage)
	}
	s.store.maintenance.Observe(m)
	m.Log.FreeBytes, m.Log.SizeBytes = s.o.FS.Space(dir)
	if _, bytes, err := repair.QuarantineUsage(s.o.FS, dir); err == nil { // a partial sum would mislead
		m.Log.AsideBytes = uint64(bytes)
	}

	m.Push, m.Backup = s.secrets.push.Counters(), s.store.archiveMetrics()
	m.Backend, m.BackendReason = s.listener.Backend(), s.listener.Reason()
	limit := s.listener.ConnLimit()
	m.Network.ConnsMax, m.Network.ConnsRefused = uint64(limit.Max), uint64(limit.Refused)
	for _, l := range s.listener.Loops() {
		st := l.Stats()
		m.Network.Conns += uint64(st.Conns)
		m.Network.ConnsAccepted += uint64(st.Accepted)
		m.Network.BytesReceived += uint64(st.BytesIn)
		m.Network.BytesSent += uint64(st.BytesOut)
	}
	m.MemoryBudget, m.MemoryFull = s.o.Config.MemoryLimit, s.store.memoryFull()
	m.MemoryStored, m.MemoryStoredMax = s.storedBytes(), s.store.memory.limit
	m.MemoryHeld = s.heldByLabel()
	m.JobBytes, m.JobBytesMax = s.store.engine.JobBytes(), s.store.engine.Config().JobBytesMax
	sessions := s.store.engine.Sessions()
	m.Sessions, m.SessionsEvicted = sessions.Count, sessions.Evicted
	m.Idempotency = s.idempotencyMetrics()
	m.Certificates = s.secrets.certificates()
	if router := s.secrets.router; router != nil {
		m.Routing = router.Metrics()
	}
	if s.kafka != nil {
		m.Kafka = s.kafka.Stats()
	}
}

// self is the node-local information that /metrics_ha adds to the cluster's status.
func (s *Server) self() plain.Self {
	c := &s.o.Config
	s.store.log.CheckDirectory() // whoever asks this goes on to ask whether the node is ready
	self := plain.Self{Version: s.o.Version, DiskFull: s.store.log.Full(), Damaged: len(s.store.log.Damaged())}
	self.DiskFree, self.DiskSize = s.o.FS.Space(c.DataDir)
	if c.HA != nil {
		self.AdvertiseAddr = c.HA.Self().RaftAddr()
	}
	return self
}
