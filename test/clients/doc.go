// Package clients tests the client libraries and the examples as their users get them: installed into an empty
// project, against real servers. Its tests skip themselves until clients/install.sh has run.
package clients
