package main

import (
	"strings"
	"testing"
)

func TestHealthGoesByTheServersSettings(t *testing.T) {
	const image = "AYDER_LISTEN_DEFAULT=:1109 AYDER_BEARER_TOKENS=secret "
	for _, c := range []struct{ environment, firstProcess, want string }{
		{"", "/sbin/init --port 1", "127.0.0.1:1109"},
		{"PORT=3000", "/sbin/init", "127.0.0.1:1109"},
		{"PORT=3000 AYDER_HTTP_PORT=80", "/sbin/init", "127.0.0.1:80"},
		{image, "/ayder serve", "127.0.0.1:1109"},
		{image + "PORT=8080", "/ayder serve", "127.0.0.1:8080"},
		{image + "PORT=8080 AYDER_LISTEN=10.0.0.1:81", "/ayder", "10.0.0.1:81"},
		{image + "RF_LISTEN=0.0.0.0:81", "/ayder", "127.0.0.1:81"},
		{image + "AYDER_LISTEN=[::]:81", "/ayder", "127.0.0.1:81"},
		{image + "AYDER_PORT=82 AYDER_TLS_CERT=c AYDER_TLS_KEY=k", "/ayder", "127.0.0.1:82"},
		{image + "PORT=8080", "/ayder serve --port 83", "127.0.0.1:83"},
		{image, "/sbin/docker-init -- /ayder --listen :84", "127.0.0.1:84"},
		{image + "AYDER_PORT=85", "/ayder queue work jobs w -- true", "127.0.0.1:85"},
	} {
		env := map[string]string{}
		for pair := range strings.FieldsSeq(c.environment) {
			name, value, _ := strings.Cut(pair, "=")
			env[name] = value
		}
		flags := serverFlags(strings.ReplaceAll(c.firstProcess+" ", " ", "\x00"), "/ayder")
		if got := ownServer(flags, func(name string) string { return env[name] }); got != "http://"+c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
