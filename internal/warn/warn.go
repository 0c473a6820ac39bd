// Package warn tells the operator why clients and other nodes are turned away.
//
// Whoever is refused tries again, often many times a second, and anybody who reaches a port can be refused. So the log
// gets few lines, and a flood of one kind does not hide another.
package warn

import (
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	period         = time.Minute
	hostsMax       = 8   // that are logged in a period, for each kind
	kindsMax       = 32  // in a period
	reasonBytesMax = 300 // a reason may quote what the client has sent
)

// Refusals remembers what was logged lately. The zero value is ready, and any goroutine may use it.
type Refusals struct {
	mu    sync.Mutex
	began time.Time           // of the period
	hosts map[string][]source // by kind
}

type source struct{ host, token string }

// Log logs why the peer at remote was refused, unless its host was logged for that kind of refusal in this period.
// remote is empty if it is not known.
func (l *Refusals) Log(to *slog.Logger, message, remote, kind, reason string) {
	l.LogToken(to, message, remote, "", kind, reason)
}

// LogToken is Log with the name of the client's token, unless that is empty. Behind a load balancer all clients have
// one host, so each token counts as a host of its own.
func (l *Refusals) LogToken(to *slog.Logger, message, remote, token, kind, reason string) {
	host, _, err := net.SplitHostPort(remote)
	if err != nil {
		host = remote
	}
	if !l.isNew(source{host, token}, kind) {
		return
	}
	var fields []any
	if remote != "" {
		fields = append(fields, "peer", remote)
	}
	fields = append(fields, "reason", reason[:min(len(reason), reasonBytesMax)])
	if token != "" {
		fields = append(fields, "token", token)
	}
	to.Warn(message, fields...)
}

func (l *Refusals) isNew(host source, kind string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hosts == nil || time.Since(l.began) >= period {
		l.began, l.hosts = time.Now(), map[string][]source{}
	}
	hosts := l.hosts[kind]
	if slices.Contains(hosts, host) || len(hosts) == hostsMax || (hosts == nil && len(l.hosts) == kindsMax) {
		return false
	}
	l.hosts[kind] = append(hosts, host)
	return true
}
