package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestATicketHasTheServersPathOnlyBehindAProxy(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/broker/tickets" && r.URL.Path != "/proxy/broker/tickets" {
			http.Error(w, `{"ok":false,"error":"not_found","docs":"/docs/errors"}`, http.StatusNotFound)
			return
		}
		fmt.Fprint(w, `{"url":"/x?ticket=t","warning":"it is short"}`)
	}))
	defer s.Close()
	out, code := run(t, s.URL+"/console/", "ticket", "/x")
	mustShow(t, out, code, 0, "ignoring the path in "+s.URL+"/console", "\n"+s.URL+"/x?ticket=t\n")
	out, code = run(t, s.URL+"/proxy/", "ticket", "/x")
	mustShow(t, out, code, 0, s.URL+"/proxy/x?ticket=t\n", "warning: it is short")
}
