package kafka_test

import (
	"testing"

	"ayder/server/servertest"
)

func TestDeadLettersKeepTheirOwnerThroughAPowerCut(t *testing.T) {
	t.Parallel()
	const dead = "shop.billing.dead"
	const tokens = "AYDER_BEARER_TOKENS=dev:tenant@read+write+admin/shop.:owner@read+write/shop"
	s := run(t, servertest.Options{Env: []string{tokens}})
	as := func(token string) peer {
		p := dial(t, s.kafka)
		want(t, "login", p.logIn(token), 0)
		return p
	}
	check := func(when string) {
		tenant, owner := as("tenant"), as("owner")
		want(t, when+": a creation", tenant.create(dead, 1), topicAuthorizationFailed)
		want(t, when+": a write", tenant.produce(dead, values("v")).ErrorCode, topicAuthorizationFailed)
		want(t, when+": a read", tenant.fetch(dead, 0, 0).ErrorCode, topicAuthorizationFailed)
		want(t, when+": a commit", tenant.commit("g", dead, 0), topicAuthorizationFailed)
		want(t, when+": topics", len(tenant.metadata(false).Topics), 0)
		want(t, when+": the owner's write", owner.produce(dead, values("v")).ErrorCode, 0)
		want(t, when+": the owner's read", owner.fetch(dead, 0, 0).ErrorCode, 0)
	}
	root, c := as("dev"), s.Connect(t)
	want(t, "the topic", root.create("shop", 1), 0)
	want(t, "the group", c.MustDo(t, "PUT", "/broker/queues/shop/billing", "").Status, 201)
	want(t, "its dead-letter topic", root.create(dead, 1), 0)
	check("with the group")
	want(t, "the deletion", c.MustDo(t, "DELETE", "/broker/topics/shop", "").Status, 200)
	_ = s.PowerCut()
	s.Start()
	check("without it")
}
