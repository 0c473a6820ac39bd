package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"ayder/api/plain"
	"ayder/api/proxy"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/httpparse"
	"ayder/internal/audit"
	"ayder/internal/auth"
	"ayder/internal/record"
)

// Every node that an audited call passes writes its own line, and names the other end of its own connection. Nodes
// reach each other on the port for clients and share no secret there, so a field that named the client, or that asked
// for no line, could be anybody's. Only the restore point travels, in the response, so that the line of the node that
// the client has called is whole.

const (
	restorePointField   = "Ayder-Restore-Point: " // the time in milliseconds, and the index
	inlineSettingsBytes = 1 << 10                 // a larger body is read for its line only off the loop
)

// needsAudit reports whether r is administrative or destructive. Keys are ordinary data, and the name of a deleted one
// must not outlast its erasure in a log. Of the reads, only a backup hands out more than its role says.
func (r *route) needsAudit() bool {
	switch r.method {
	case httpparse.GET:
		return r.path == "/admin/backup"
	case httpparse.DELETE:
		return !slices.Contains(r.vars, "key")
	}
	return r.role&auth.Admin != 0
}

// auditedCall is the line of a request that has yet to end. It belongs to whichever loop has the request.
type auditedCall struct {
	audit.Line
	forwarded bool // it says that it comes from another node, which wants the restore point
}

// beginAudit runs whenever x has been authorized or refused. The first time is on its connection's loop.
func (l *loop) beginAudit(x *exchange, vars [][]byte, caller *auth.Scope) {
	if x.audit == nil {
		x.audit = newAuditedCall(x, vars)
	}
	x.audit.Token, x.audit.ForwardedTo = cmp.Or(caller.Name(), x.audit.Token), ""
}

func newAuditedCall(x *exchange, vars [][]byte) *auditedCall {
	r := x.route
	a := &auditedCall{Line: audit.Line{Client: x.conn.net.RemoteAddr(), Call: routeNames[r.id]}}
	_, a.forwarded = proxy.Forwarded(x.req)
	for i, v := range vars {
		a.Names = append(a.Names, audit.Field{Name: r.vars[i], Value: respell(v, url.PathUnescape, asItIs)})
	}
	it := httpparse.Query(x.req.Query)
	for k, v, ok := it.Next(); ok; k, v, ok = it.Next() {
		name := string(formText(k))
		// A parameter that the route does not take may be a secret.
		taken := r.params.named([]byte(name)) != pUnknown || (r.is(registry) && name == "permanent")
		if taken && !slices.ContainsFunc(a.Names, func(f audit.Field) bool { return f.Name == name }) {
			a.Names = append(a.Names, audit.Field{Name: name, Value: string(formText(v))})
		}
	}
	if x.statement != nil {
		a.Settings = x.statement.AuditSettings()
	} else if len(x.body) <= inlineSettingsBytes {
		a.Settings = audit.Settings(x.body)
	} else {
		a.Settings = audit.Unread(x.body)
	}
	return a
}

func asItIs(text string) string { return text }

// largeSettings returns those of an audited request whose body was too much for the loop. It runs on a goroutine.
func (x detachedRequest) largeSettings() []audit.Field {
	if !x.route.is(audited) || x.statement != nil || len(x.body) <= inlineSettingsBytes ||
		len(x.body) > wire.TextBytesMax {
		return nil
	}
	return audit.Settings(x.body)
}

// learnDefinition adds what the handler has read of the statement in a pipeline's JSON, if there was one.
func (x detachedRequest) learnDefinition(s *plain.Statement) {
	if x.audit == nil || x.statement != nil || s == nil {
		return
	}
	for _, f := range s.AuditSettings() {
		x.audit.Settings = append(x.audit.Settings, audit.Field{Name: "sql." + f.Name, Value: f.Value})
	}
}

// learn adds what a goroutine has found out, if the request is audited. Of several runs, the first that wrote counts.
func (a *auditedCall) learn(settings []audit.Field, before audit.RestorePoint) {
	if a == nil {
		return
	}
	if settings != nil {
		a.Settings = settings
	}
	a.Before = cmp.Or(a.Before, before)
}

func (a *auditedCall) learnEffects(effects []audit.Field) {
	if a != nil {
		a.Names = append(a.Names, effects...)
	}
}

// parked and committed are learn for a write of the hot lane.
func (a *auditedCall) parked(b *record.Batch) { a.Before = broker.RestorePointOf(b) }

func (a *auditedCall) committed(index uint64) {
	if a.Before.TimeMs > 0 && index > 0 {
		a.Before.Index = index - 1
	}
}

// appendField tells a node that has forwarded the request its restore point.
func (a *auditedCall) appendField(dst []byte) []byte {
	if !a.forwarded || a.Before.TimeMs == 0 {
		return dst
	}
	return fmt.Appendf(dst, "%s%d %d\r\n", restorePointField, a.Before.TimeMs, a.Before.Index)
}

// endAudit writes the line of an audited request, unless that has been done. e is nil after a success.
func (l *loop) endAudit(a *auditedCall, e *wire.Error) {
	if a == nil || a.Outcome != "" {
		return
	}
	switch {
	case e == nil:
		a.Outcome = audit.Done
	case a.Before.TimeMs > 0 || mayTakeEffect(e) || (e == errClientLeft && a.ForwardedTo != ""):
		a.Outcome, a.Error = audit.Unknown, e.Code
	default:
		a.Outcome, a.Error = audit.Refused, e.Code
	}
	if a.Outcome != audit.Refused || e.Status != wire.ErrRedirect.Status { // The client makes that call elsewhere.
		l.server.audit.Write(&a.Line)
	}
}

// errClientLeft ends the audit of a request that gets no response.
var errClientLeft = &wire.Error{Code: "client_left"}

func mayTakeEffect(e *wire.Error) bool {
	switch e.Code {
	case problem.LeadershipLost.Code, problem.CommitTimeout.Code, problem.ChangeFailed.Code,
		problem.EraseUnfinished.Code:
		return true
	case fmt.Sprint(e.Status): // The answer is a proxy's, which may have passed the call on before it gave up.
		return e.Status >= 500
	}
	return e.Status == 500
}

// noteTarget runs when an audited request is about to be sent.
func (r *relay) noteTarget() {
	if a := r.x.audit; a != nil && r.cluster != nil {
		a.ForwardedTo = "cluster " + r.cluster.Name
	} else if a != nil {
		a.ForwardedTo = r.to.Addr
	}
}

// auditAnswer ends the audit of a request that another node has answered, and takes that node's field out.
func (l *loop) auditAnswer(a *auditedCall, answer *proxy.Answer) {
	if front, rest, has := strings.Cut(answer.Header, restorePointField); has {
		var before audit.RestorePoint
		value, back, _ := strings.Cut(rest, "\r\n")
		_, _ = fmt.Sscan(value, &before.TimeMs, &before.Index) // What cannot be read stays unknown.
		a.learn(nil, before)
		answer.Header = front + back
	}
	if answer.Status < 400 {
		l.endAudit(a, nil)
		return
	}
	var refusal struct{ Error string }
	_ = json.Unmarshal(answer.Body, &refusal) // A proxy's page has no code.
	l.endAudit(a, &wire.Error{Status: answer.Status, Code: cmp.Or(refusal.Error, fmt.Sprint(answer.Status))})
}
