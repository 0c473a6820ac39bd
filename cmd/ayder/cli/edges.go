package cli

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/pflag"
)

const edgesTitle = "Edges, whose links call this server:"

var edgeList = listing{view: view{"edges", "name topic direction state last_contact"}, key: "topic name direction"}

// withEdges makes a command that lists this server's links list those too that call it. Scripts get one JSON document,
// which has both lists.
func withEdges(links listing) func(*pflag.FlagSet) func(*session, []string) error {
	return func(f *pflag.FlagSet) func(*session, []string) error {
		same := pflag.NewFlagSet("", pflag.ContinueOnError)
		listLinks, listEdges := links.build(f), edgeList.build(same)
		return func(s *session, _ []string) error {
			f.Visit(func(given *pflag.Flag) {
				_ = same.Set(given.Name, given.Value.String()) // it lacks the common flags, which s has
			})
			own, err := s.capture(listLinks)
			if len(own) == 0 {
				return err
			}
			s.quiet = true // the first list has given the notices
			calling, edgesErr := s.capture(listEdges)
			return cmp.Or(s.printLinksAndEdges(own, calling), err, explainOldServer(edgesErr, "not_found"))
		}
	}
}

// capture returns what a command prints.
func (s *session) capture(run func(*session, []string) error) ([]byte, error) {
	out, printed := s.Out, new(bytes.Buffer)
	s.Out = printed
	err := run(s, nil)
	s.Out = out
	return printed.Bytes(), err
}

func (s *session) printLinksAndEdges(links, edges []byte) (err error) {
	var answer object
	switch {
	case !s.tables && decode(edges, &answer) == nil:
		links = fmt.Appendf(bytes.TrimSuffix(links, []byte("}\n")), `,"edges":%s}`+"\n", answer["edges"])
	case s.tables && hasRows(edges) && hasRows(links):
		links = fmt.Appendf(links, "\n%s\n%s", edgesTitle, edges)
	case s.tables && hasRows(edges):
		links = fmt.Appendf(nil, "%s\n%s", edgesTitle, edges)
	}
	_, err = s.Out.Write(links)
	return err
}

func hasRows(table []byte) bool { return bytes.Count(table, []byte("\n")) > 1 }

var forgetEdge = command{
	name: "link forget", args: "EDGE TOPIC", count: [2]int{2, 2},
	help: "Take a retired edge off this server's list; its messages and positions stay",
	build: func(*pflag.FlagSet) func(*session, []string) error {
		return func(s *session, args []string) error {
			var answer struct{ Deleted bool }
			path, query := "/broker/topics/"+segment(args[1])+"/edges", url.Values{"name": args[:1]}
			body, _, err := s.client.do(s.ctx, call{method: http.MethodDelete, path: path, query: query})
			if err == nil {
				err = decode(body, &answer)
			}
			switch {
			case err != nil:
				return err
			case !answer.Deleted:
				return fmt.Errorf("topic %q has no edge %q; ayder link list shows them", args[1], args[0])
			case s.quiet && s.tables:
				return nil
			}
			return s.printJSON(body)
		}
	},
}
