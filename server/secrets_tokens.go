package server

import (
	"fmt"
	"time"

	"ayder/internal/auth"
	"ayder/internal/health"
	"ayder/server/config"
)

// tokenProblems are for operators alone: they would tell a tenant what to guess, and who else logs in.
func (s *secrets) tokenProblems(l *health.List) {
	tokens, now := s.tokens.Load(), s.clock.Now()
	for _, i := range tokens.FailedIssuers() {
		effect := "none of its JWTs works"
		if i.HaveKeys {
			effect = "only JWTs with a known key work"
		}
		l.Add(health.Problem{
			Kind: health.Tokens, Subject: i.Name,
			Reason: fmt.Sprintf("it cannot fetch the keys of the issuer %s, so %s: %v", i.Name, effect, i.Err),
			Advice: "check the issuer, and its line in the file of tokens; the server tries again by itself",
		})
	}
	for _, d := range tokens.Warnings() {
		if d.Harm != auth.Harmless {
			l.Add(health.Problem{
				Kind: health.Tokens, Reason: fmt.Sprintf("its token %s %s: %s", d.Token, d.Harm, d.Reason),
				Advice: "correct the tokens; the server loads their file by itself, but a variable needs a restart",
			})
		}
	}
	for _, shared := range tokens.SharedReads() {
		l.Add(health.Problem{
			Kind: health.SharedGroups,
			Reason: fmt.Sprintf("its rule %s gives every user %s, so any of them can commit offsets and take jobs "+
				"in the groups of others", shared.Rule, shared.Grant),
			Advice: "write view instead of read, and add a grant like group/user.{sub}. if users need groups",
		})
	}
	for _, e := range tokens.ExpiringBefore(now.Add(auth.ExpiryNotice)) {
		tense := "expires"
		if !now.Before(e.At) {
			tense = "has expired"
		}
		l.Add(health.Problem{
			Kind:   health.Tokens,
			Reason: fmt.Sprintf("its token %s %s on %s", e.Token, tense, e.At.UTC().Format(time.RFC1123)),
			Advice: "give its clients a new token and remove this one, or change its expires=",
		})
	}
}

// exampleTokenProblems lists the tokens from our examples, if other machines may be able to use them.
func exampleTokenProblems(tokens *auth.Tokens, c *config.Config) (found []health.Problem) {
	addr := c.OpenAddress()
	if addr == "" {
		return nil
	}
	for _, token := range tokens.Examples() {
		found = append(found, health.Problem{
			Kind: health.ExampleToken,
			Reason: fmt.Sprintf("its token %s is from Ayder's examples, so anybody who reaches %s has its rights",
				token, addr),
			Advice: "put a secret in its place (ayder token create), unless only you can reach that port, " +
				"as in a container whose ports are published on 127.0.0.1",
		})
	}
	return found
}
