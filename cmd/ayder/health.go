package main

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"ayder/server/config"
)

// healthEnv is clientEnv for ayder health. That runs beside the server, so without AYDER_SERVER it goes by the server's
// settings.
func healthEnv(name string) string {
	if value := clientEnv(name); value != "" || name != "AYDER_SERVER" {
		return value
	}
	first, _ := os.ReadFile("/proc/1/cmdline") // without it, the environment has to do
	return ownServer(serverFlags(string(first), os.Args[0]), os.Getenv)
}

// serverFlags finds the flags of a container's server in the command line of its first process, which may be an init.
func serverFlags(commandLine, program string) []string {
	words := strings.Split(strings.TrimSuffix(commandLine, "\x00"), "\x00")
	at := slices.Index(words, program)
	if at < 0 {
		return nil
	}
	switch args := words[at+1:]; {
	case len(args) > 0 && args[0] == "serve":
		return args[1:]
	case len(args) > 0 && strings.HasPrefix(args[0], "-"):
		return args
	}
	return nil
}

// ownServer returns the URL at which a server with these settings listens, or "" if they do not tell. A server with a
// certificate serves plain HTTP too, and its certificate is rarely one for this address.
func ownServer(flags []string, env func(string) string) string {
	c, err := config.Parse(flags, func(name string) string {
		if name == "PORT" && env("AYDER_LISTEN_DEFAULT") == "" { // outside the image, it may be any program's
			return ""
		}
		return env(name)
	})
	if err != nil {
		return ""
	}
	_ = c.Resolve() // it finds the address even if other settings are wrong, or this user cannot read a file
	host, port, err := net.SplitHostPort(c.Listen)
	if err != nil || port == "0" {
		return ""
	}
	if ip, _ := netip.ParseAddr(host); host == "" || ip.IsUnspecified() {
		host = "127.0.0.1" // also for [::], which takes IPv4 too, because a container may lack ::1
	}
	return "http://" + net.JoinHostPort(host, port)
}
