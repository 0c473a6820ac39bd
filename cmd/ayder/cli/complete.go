package cli

import (
	"context"
	"io"
	"regexp"
	"slices"
	"strings"
)

// plainName is a name that a shell can put on its command line without quotes.
var plainName = regexp.MustCompile(`^[\w.:@+-]+$`)

// Complete returns the names, such as topics, that fit the last word of a command line, which ends at the cursor.
// It asks the server that the command would ask. The user is typing, so any failure just means no names.
func Complete(ctx context.Context, line string, getenv func(string) string) (names []string) {
	line = strings.NewReplacer(`"`, "", `'`, "").Replace(line)
	cut := strings.LastIndexByte(line, ' ') + 1
	words, prefix := strings.Fields(line[:cut]), line[cut:]
	if len(words) < 2 || strings.HasPrefix(prefix, "-") {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, completeWait)
	defer cancel()
	s := &session{Streams: Streams{Err: io.Discard}, getenv: getenv}
	list, ok := map[string]view{
		"TOPIC": {"topics", "topic"}, "GROUP": {"groups", "group"}, "PIPELINE": {"pipelines", "name"},
		"SCHEDULE": {"schedules", "name"}, "LINK": {"links", "name"},
	}[s.nextArgument(words[1:])]
	var answer object
	if !ok || s.client.fetch(ctx, getCall("/broker/"+list.list, nil), &answer) != nil {
		return nil
	}
	names, _ = list.rows(answer)
	return slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, prefix) || !plainName.MatchString(name)
	})
}

// nextArgument sets the session up for an unfinished command, and returns what help calls the word that comes next.
func (s *session) nextArgument(args []string) string {
	const cursor = "\x00"
	c, rest, _ := findCommand(args)
	if c == nil {
		return ""
	}
	s.command = c
	flags, _ := s.flags(c)
	if flags.Parse(append(rest, cursor)) != nil || s.setUp(flags) != nil {
		return ""
	}
	if group, _ := flags.GetString("group"); group == cursor {
		return "GROUP"
	}
	if i, all := slices.Index(flags.Args(), cursor), strings.Fields(c.args); i >= 0 && i < len(all) {
		name, _, _ := strings.Cut(strings.TrimPrefix(all[i], "["), "|")
		return name
	}
	return ""
}
