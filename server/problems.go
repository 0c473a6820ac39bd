package server

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"ayder/api/proxy"
	"ayder/backup/archive"
	"ayder/internal/health"
	"ayder/internal/slow"
	"ayder/netpoll"
)

const (
	// backupGrace is how much longer than two intervals a backup may take. The alert AyderBackupOld has the same.
	backupGrace = time.Minute
	// peerConnsMax bounds the connections on which a node asks the others for their problems.
	peerConnsMax = 512
)

// problems adds what only the program around the broker knows. It does not block. Without details, it leaves out what
// is for operators alone. admin says that the token administers all names.
func (s *Server) problems(l *health.List, details, admin bool) {
	if s.store.memory.full() {
		l.Add(s.storedUse().problem())
	}
	s.idempotencyProblem(l)
	s.sessionsProblem(l)
	if p, is := connLimitProblem(s.listener.ConnLimit(), netpoll.Now()); is {
		l.Add(p)
	}
	if cl := s.store.cluster; cl != nil && cl.DiskHung() > 0 { // its commits need not wait, if the others have them
		l.Add(health.Problem{
			Kind:   health.Stalled,
			Reason: fmt.Sprintf("no write has reached its disk for %v", cl.DiskHung().Round(time.Second)),
			Advice: "check the disk (dmesg, iostat); the node stops if this lasts ten seconds",
		})
	}
	if refusals, is := s.slow.Refusals(); is {
		l.Add(overloadProblem(refusals, details))
	}
	if elections, is := s.slow.Elections(); is {
		l.Add(health.Problem{
			Kind:   health.Elections,
			Reason: "its leader has kept changing for " + wholeSeconds(elections.Covers) + ", which delays writes",
			Advice: "the nodes' logs say why; check their pauses, their disks and the network between them",
		})
	}
	if slowness, is := s.slow.Slowness(); is {
		l.Add(slowProblem(slowness))
	}
	for _, c := range s.secrets.inForce() {
		left, tense := c.NotAfter.Sub(s.o.Clock.Now()), "expires"
		if left <= 0 {
			tense = "has expired"
		}
		if left < min(expiryNotice, c.NotAfter.Sub(c.NotBefore)/3) { // a short one is renewed after two thirds
			l.Add(health.Problem{
				Kind: health.Certificate, Subject: c.use,
				Reason: fmt.Sprintf("its %s certificate %s on %s", c.use, tense, c.NotAfter.UTC().Format(time.RFC1123)),
				Advice: "renew it, or new connections will fail; the server loads the new file by itself",
			})
		}
	}
	if details {
		s.secrets.tokenProblems(l)
		s.secrets.reloadProblems(l)
	}
	if admin { // the examples are so few that this gives the token away
		for _, p := range exampleTokenProblems(s.secrets.tokens.Load(), s.secrets.c) {
			l.Add(p)
		}
	}
	if p, is := s.store.backupProblem(details); is {
		l.Add(p)
	}
	s.store.backupWarnings(l, details)
}

func overloadProblem(r slow.Series, details bool) health.Problem {
	return health.Problem{
		Kind: health.Overloaded,
		Reason: fmt.Sprintf("it has refused %d requests for overload in the last %s", r.Count, wholeSeconds(r.Covers)) +
			reasonForOperators(r.Reason, details),
		Advice: "find the clients that send too much, or that send or read slowly (ss -tn), or give it more memory",
	}
}

func slowProblem(s slow.Slowness) health.Problem {
	clause := func(sentences string) string {
		return strings.TrimSuffix(strings.ToLower(sentences[:1])+sentences[1:], ".")
	}
	return health.Problem{
		Kind: health.Slow, Subject: s.Cause.String(), Advice: clause(s.Advice),
		Reason: fmt.Sprintf("its %s are slow: %d of %d took over %v in the last %s; the main cause is %s: %s",
			s.What, s.Delayed, s.Count, s.Limit, wholeSeconds(s.Covers), s.Cause, clause(s.Meaning)),
	}
}

var backupAdvice = [...]string{
	archive.WarnEarlier: "ayder check lists the times that can be restored; remove any lifecycle rule from the bucket",
	archive.WarnAudit:   "let the server list, read and delete in its destination; it tries again by itself",
	archive.WarnNoPoint: "repair the log; until then restores get slower, and what the log has deleted does not expire",
	archive.WarnVolume:  "wait for the backup's next point; otherwise free some space, or restore onto a larger volume",
}

func (st *store) backupWarnings(l *health.List, details bool) {
	for kind := 0; st.archive != nil && kind < len(backupAdvice); kind++ {
		if reason := st.archive.Stats.Warnings[kind].Load(); reason != nil {
			l.Add(health.Problem{
				Kind: health.BackupUpkeep, Advice: backupAdvice[kind],
				Reason: "the backup needs attention" + reasonForOperators(*reason, details),
			})
		}
	}
}

// reasonForOperators keeps from a tenant what may name the backup's destination, or another cluster.
func reasonForOperators(reason string, details bool) string {
	if details {
		return ": " + reason
	}
	return "; a token without a prefix sees why"
}

func (st *store) backupProblem(details bool) (p health.Problem, is bool) {
	m := st.archiveMetrics()
	if m == nil {
		return p, false
	}
	p.Kind = health.Backup
	failure := st.archive.Stats.Failure.Load()
	switch {
	case failure != nil && failure.Final:
		p.Reason = "the backup has stopped"
		p.Advice = "restore from that destination, or restart with an empty one in --backup-to"
	case failure != nil:
		p.Reason, p.Advice = "the backup is failing", "remove the cause; the backup tries again by itself"
	case m.Age > 2*m.Every+backupGrace && m.Index < st.Synced():
		p.Reason = fmt.Sprintf("the backup is behind: it last had every write %v ago", m.Age.Round(time.Second))
		p.Advice = "wait if it has much to upload; otherwise check that its destination is reachable and fast enough"
		return p, true
	default:
		return p, false
	}
	p.Reason += reasonForOperators(failure.Reason, details)
	return p, true
}

// newPeers returns nil if this node does not forward, because its operator may not want tokens to travel between nodes.
// It is not the proxy that forwards, which a silent follower must not disturb.
func (s *Server) newPeers() *proxy.Proxy {
	c := &s.o.Config
	if forwardConns(&s.o) == 0 {
		return nil
	}
	return proxy.New(proxy.Options{
		ConnsMax: peerConnsMax, IdleTimeout: c.IdleTimeout, TLS: s.secrets.leaderTLS,
		Logger: slog.New(slog.DiscardHandler), // a failure is in the answer
	})
}
