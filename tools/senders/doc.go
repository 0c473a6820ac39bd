// Package senders tests the settings of docs/guide/webhooks.md with real log shippers, and with the libraries of those
// who send webhooks. install.sh fetches them; without them the tests skip.
package senders
