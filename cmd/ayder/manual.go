package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"ayder/cmd/ayder/cli"
	"ayder/internal/manual"
	"ayder/internal/units"
	"ayder/server/config"
)

// overview is what ayder --help prints.
const overview = `Ayder is a durable event log and message bus over HTTP.
This program is its server, its client and the tools for its data.

Usage: ayder [COMMAND] [ARGUMENTS] [FLAGS]

Server:
  serve       run the server (the default)
  certs       create certificates for a cluster

Client:
  produce     append lines or files to a topic
  consume     print or follow a topic's messages
  search      find messages by text, key, header or field
  topic       list, create, change and delete topics
  group       show and move the offsets of consumer groups
  queue       create work queues, take jobs and run them
  push        have the server post the jobs of a queue to a URL
  schedule    produce messages at the ticks of a cron expression
  link        copy a topic to or from another server, through any outage
  runner      show how links, pushes and schedules are doing
  kv          get, put, list and watch keys
  atomic      acknowledge, produce and set keys, all or none
  stream      list, write and follow Durable Streams
  token       make a token, or show what one may do
  ticket      sign a URL for a browser or a webhook
  sql         query messages, or create a pipeline, in SQL
  query       filter and aggregate messages
  join        join two streams
  pipeline    keep a query or join running
  schema      register Avro and Protobuf schemas
  health      check whether a server is up
  doctor      show what is wrong, and why requests were slow
  bench       measure a server's or a cluster's speed
  cluster     show a cluster's state, add and remove nodes
  routes      show which cluster has which names

Data:
  backup      copy a server's log
  restore     restore a data directory from a backup
  check       verify every checksum
  repair      repair a damaged log
  erase       remove deleted data from a server's files
  dump        print a log's frames

Other:
  client      list the client commands with their arguments
  man         print the manual page
  completion  print a completion script for bash, zsh or fish
  version     print the version (also --version)

Examples:
  ayder serve --listen 127.0.0.1:1109 --data-dir data
  echo hello | ayder produce greetings && ayder consume greetings

"ayder serve --help" lists the server's settings,
"ayder COMMAND --help" the flags of any other command.
`

// shells are what completion is for.
var shells = strings.Join(manual.Shells, "|")

// program is what the binary says of itself.
func program() *manual.Program {
	p := &manual.Program{
		Name: "ayder", Summary: "a durable event log and message bus over HTTP, and its client", Version: version,
		About: []string{
			"Without a command, or with serve, it runs the server: partitioned topics, " +
				"consumer groups and a key-value store. Writes are acknowledged once they are synced to disk.",
			"ayder --help lists the commands, and --help after a command lists its flags.",
			"Every server setting has a flag and an environment variable. Sizes take " + units.SizeUnits +
				". Times are milliseconds or take " + units.DurationUnits +
				". SIGHUP reloads tokens, certificates, remotes and the signing key. SIGTERM stops the " +
				"server once open requests are answered; a second SIGTERM has no effect.",
			"With AYDER_PLAIN_TEXT=1, the client commands send and read uncompressed JSON instead of binary batches.",
		},
		Commands: []manual.Command{
			{Name: "serve", Help: "Run the server; its flags are the settings below"},
			{Name: "version", Help: "Print version and build information"},
			{Name: "man", Help: "Print this page"},
			{Name: "completion", Args: shells, Help: "Print a script that completes commands, flags and names"},
			{Name: "client", Help: "List the client commands"},
		},
		Groups: config.Describe(),
		Exit: []manual.Status{
			{Code: 0, Meaning: "Done."},
			{Code: 1, Meaning: "Failed."},
			{Code: 2, Meaning: "Wrong usage, or a crash."},
			{Code: 3, Meaning: "Something is damaged or missing (check, repair, backup, restore)."},
			{Code: 4, Meaning: "Not found (client)."},
			{Code: 5, Meaning: "Conflict with existing state (client)."},
			{Code: 6, Meaning: "Permission denied (client)."},
			{Code: exitSettings, Meaning: "Invalid server settings."},
		},
	}
	p.Commands = append(append(p.Commands, describeTools()...), cli.Describe()...)
	return p
}

func printManual(w io.Writer) error {
	_, err := w.Write(program().Page())
	return err
}

func printCompletion(w io.Writer, args []string) error {
	usage := "usage: ayder completion " + shells
	if len(args) == 1 {
		if isHelp(args[0]) {
			_, err := fmt.Fprintf(w, "%s\n\nIn bash or zsh: source <(ayder completion SHELL)\n"+
				"In fish: ayder completion fish | source\n", usage)
			return err
		}
		if script := program().Completion(args[0]); script != nil {
			_, err := w.Write(script)
			return err
		}
	}
	return usageError{errors.New(usage)}
}
