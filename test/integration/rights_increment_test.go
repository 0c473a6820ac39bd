package integration

import (
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The role write includes no other, so it must not show what others have stored.
func TestATokenThatMayOnlyWriteLearnsNoValueByAnIncrement(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Env: []string{"AYDER_BEARER_TOKENS=dev:sender@write"}})
	root, sender := s.Connect(t), s.Connect(t)
	sender.Header = strings.Replace(sender.Header, "Bearer dev", "Bearer sender", 1)
	const code = "48291375"
	root.MustDo(t, "PUT", "/kv/login-codes/ann", code)
	for _, q := range [][2]string{
		{"GET", ""},
		{"PATCH", "?increment=9223372036854775807"}, // changes nothing, and so leaves no trace
		{"PATCH", "?increment=0"},
	} {
		r, err := sender.Do(q[0], "/kv/login-codes/ann"+q[1], nil)
		testkit.Must(t, err)
		if bodyHas(r, code) {
			t.Errorf("%s %s: %s", q[0], q[1], &r)
		}
	}
}
