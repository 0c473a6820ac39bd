package api

import (
	"errors"
	"fmt"

	"ayder/api/proxy"
	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/internal/jsonscan"
)

// What a client behind a load balancer gets instead of a redirect. Nothing was done, and both codes are safe to retry.
var (
	errNoMemoryToForward = problem.Overloaded.With("This node has no memory free to forward the request; try again")
	errNoConnToForward   = problem.Overloaded.With("All of this node's connections to the leader are in use; try again")
	errLeaderOutOfReach  = problem.NoLeader.With("This node cannot forward the request to the leader; try again")
)

// redirectOr is for a request that this node would forward, but cannot. A load balancer says with Ayder-Redirect: 0
// that its clients cannot reach a node's own address, and should not learn it.
func (x *exchange) redirectOr(refusal, redirect error) error {
	if string(x.req.Lookup("ayder-redirect")) == "0" {
		return refusal
	}
	return redirect
}

// whyNotSent explains a proxy.ErrNotSent. Only after no_leader is an EventSource kept reconnecting.
func (x *exchange) whyNotSent(err error) error {
	if errors.Is(err, proxy.ErrBusy) && wire.Preferred(x.req.Accept) != wire.EventsType {
		return errNoConnToForward
	}
	return errLeaderOutOfReach
}

// leaderOf returns the leader's address for x. A request that came over TLS stays on TLS or is refused, so that its
// token and messages never travel in the clear.
func (s *Server) leaderOf(x *exchange) (proxy.Target, error) {
	leader, err := s.broker.Leader(x.Stream)
	to := proxy.Target{Addr: leader.HTTPAddr, TLS: x.conn.net.Secure()}
	if to.TLS {
		to.Addr = leader.HTTPSAddr
	}
	switch {
	case err != nil || to.Addr != "":
		return to, err
	case to.TLS:
		return to, wire.ErrNoHTTPS.With("This request came over TLS, but the HTTPS port of the leader, node %s, is "+
			"unknown: give it an https_port in AYDER_HA_NODES "+
			"(id:host:raft_port:priority:http_port:https_port)", leader.ID)
	}
	return to, problem.NoLeader
}

// redirect sends a client to the leader, with the same path and query.
func (s *Server) redirect(x *exchange) error {
	to, err := s.leaderOf(x)
	if err != nil {
		return err
	}
	return redirectTo(wire.ErrRedirect, x, to)
}

func redirectTo(why *wire.Error, x *exchange, to proxy.Target) error {
	location := to.URL() + inASCII(x.req.Path)
	if x.req.Query != nil {
		location += "?" + inASCII(x.req.Query)
	}
	e := *why
	e.Header = "Location: " + location + "\r\n"
	e.Fields = `,"leader":` + string(jsonscan.AppendString(nil, []byte(to.Addr)))
	e.Fields += `,"leader_url":` + string(jsonscan.AppendString(nil, []byte(to.URL())))
	return &e
}

// inASCII makes part of a request target safe for a header field, by percent-encoding raw UTF-8.
func inASCII(part []byte) string {
	var b []byte
	for _, c := range part {
		if c < 0x80 {
			b = append(b, c)
		} else {
			b = fmt.Appendf(b, "%%%02X", c)
		}
	}
	return string(b)
}
