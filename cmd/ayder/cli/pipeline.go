package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/pflag"
)

var pipelineCommands = []command{
	{
		name: "pipeline create", args: "FILE|-", count: [2]int{1, 1}, build: pipelineCreate,
		help: "Run a query or join continuously; FILE has CREATE PIPELINE, or the request's JSON",
	},
	{name: "pipeline list", count: [2]int{0, 0}, help: "List the pipelines", build: pipelineList},
	{
		name: "pipeline describe", args: "PIPELINE", count: [2]int{1, 1}, build: pipelineDescribe,
		help: "Show a pipeline, its state and its lag",
	},
	{
		name: "pipeline pause", args: "PIPELINE", count: [2]int{1, 1}, build: pipelinePause,
		help: "Stop a pipeline, keeping its position and open windows",
	},
	{
		name: "pipeline resume", args: "PIPELINE", count: [2]int{1, 1}, build: pipelineResume,
		help: "Let a paused or failed pipeline go on",
	},
	{
		name: "pipeline replace", args: "PIPELINE FILE|-", count: [2]int{2, 2}, build: pipelineReplace,
		help: "Change a pipeline's definition without repeating rows",
	},
	{
		name: "pipeline delete", args: "PIPELINE", count: [2]int{1, 1}, build: pipelineDelete,
		help: "Delete a pipeline, keeping the rows it has written",
	},
}

func pipelinePath(args []string) string { return "/broker/pipelines/" + segment(args[0]) }

// readDefinition returns the JSON of a request, or else its statement.
func (s *session) readDefinition(arg string, params []string) (body []byte, st *statement, err error) {
	if body, err = s.readJSON(arg); err != nil {
		return nil, nil, err
	}
	if st, err = newStatement(body, params); err != nil || st.begins("create") || st.isQuery() {
		return nil, st, err
	}
	if len(params) > 0 {
		return nil, nil, usagef("--param applies only to a statement of SQL")
	}
	return body, nil, nil
}

func (s *session) defineInSQL(st *statement, method, path string) error {
	if st.isQuery() {
		return usagef("begin the statement with CREATE PIPELINE name INTO topic AS")
	}
	q, err := st.call(method, path)
	if err != nil {
		return err
	}
	return st.pointAt(s.printAnswer(q))
}

func pipelineCreate(f *pflag.FlagSet) func(*session, []string) error {
	params := paramFlag(f)
	return func(s *session, args []string) error {
		body, st, err := s.readDefinition(args[0], *params)
		if err != nil {
			return err
		}
		if st != nil {
			return s.defineInSQL(st, http.MethodPost, "/broker/pipelines")
		}
		// the same again is no other
		return s.printAnswer(call{method: http.MethodPost, path: "/broker/pipelines", body: body, repeat: true})
	}
}

var pipelineList = listing{view: view{"pipelines", "name state lag rows reason"}, whole: true}.build

func pipelineDescribe(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		var p struct {
			unusable
			Missing, Missed  map[string]int
			Tombstones       uint64
			WaitingFor       string `json:"waiting_for"`
			LostPending      uint64 `json:"lost_pending"`
			PositionsOmitted int    `json:"positions_omitted"`
			IgnoredOmitted   int    `json:"ignored_omitted"`
			Warnings         []string
			Spec             statement
		}
		body, _, err := s.client.do(s.ctx, getCall(pipelinePath(args), nil))
		if err = cmp.Or(err, decode(body, &p)); err != nil {
			return err
		}
		s.noteUnusable(p.unusable)
		if s.tables {
			s.noteCounts("field %q is missing in %d of the messages", p.Missing)
			s.noteCounts("the lookup in %q has found no row for %d of the messages", p.Missed)
		}
		if p.Tombstones > 0 && s.tables {
			s.notice("%d of the messages are tombstones", p.Tombstones)
		}
		for _, w := range p.Warnings {
			s.warn("%s", escapeControls(w))
		}
		if p.WaitingFor != "" && s.tables {
			s.notice("waiting for: %s", printable(p.WaitingFor))
		}
		if p.LostPending > 0 {
			s.notice("%d unread messages were deleted, and will count as lost when it reads on", p.LostPending)
		}
		if p.PositionsOmitted > 0 {
			s.notice("the partitions with the most lag are shown; it reads %d more", p.PositionsOmitted)
		}
		if p.IgnoredOmitted > 0 {
			s.notice("it ignores %d more topics than are shown", p.IgnoredOmitted)
		}
		views := []view{
			{"", "name state lag rows scanned skipped late lost reason"},
			{"positions", "side topic partition offset end"},
		}
		if p.Spec.SQL == "" {
			views = append(views, view{"", "spec"})
		}
		views = append(views,
			view{"", "revision watermark_ms memory_bytes state_bytes"},
			view{"ignored", "topic reason"},
			view{"tables", "topic rows memory_bytes keyless skipped"})
		if err := s.showAnswer(body, views...); err != nil || p.Spec.SQL == "" || !s.tables {
			return err
		}
		return s.printStatement(&p.Spec)
	}
}

// printStatement keeps the lines of a statement, so that it can be copied and changed.
func (s *session) printStatement(st *statement) error {
	text := "\n" + lineBreak.ReplaceAllString(strings.TrimSpace(st.SQL), "\n") + "\n"
	for i, p := range st.Params {
		text += fmt.Sprintf("-- $%d is %s\n", i+1, p)
	}
	_, err := io.WriteString(s.Out, escapeControls(text))
	return err
}

func pipelinePause(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		return s.printAnswer(call{method: http.MethodPost, path: pipelinePath(args) + "/pause", repeat: true})
	}
}

func pipelineResume(f *pflag.FlagSet) func(*session, []string) error {
	skip := f.Bool("skip-message", false, "go on without the message that has failed the pipeline")
	return func(s *session, args []string) error {
		// A retry could skip a second message.
		resume := call{method: http.MethodPost, path: pipelinePath(args) + "/resume", repeat: !*skip}
		if *skip {
			resume.body = []byte(`{"skip_message":true}`)
		}
		return s.printAnswer(resume)
	}
}

func pipelineReplace(f *pflag.FlagSet) func(*session, []string) error {
	discard := f.Bool("discard-windows", false, "drop the open windows, and build the new ones from the log")
	params := paramFlag(f)
	return func(s *session, args []string) error {
		body, st, err := s.readDefinition(args[1], *params)
		if err != nil {
			return err
		}
		if st != nil {
			if *discard {
				st.OpenWindows = "discard"
			}
			return s.defineInSQL(st, http.MethodPut, pipelinePath(args))
		}
		var members map[string]json.RawMessage
		if json.Unmarshal(body, &members) != nil || members == nil {
			return usagef("%s does not hold a JSON object, or a CREATE PIPELINE", args[1])
		}
		if *discard {
			members["open_windows"] = json.RawMessage(`"discard"`)
			if body, err = json.Marshal(members); err != nil {
				return err
			}
		}
		keeps := members["open_windows"] == nil || cell(members["open_windows"]) == "keep" // or a retry discards again
		return s.printAnswer(call{method: http.MethodPut, path: pipelinePath(args), body: body, repeat: keeps})
	}
}

func pipelineDelete(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		return s.printAnswer(call{method: http.MethodDelete, path: pipelinePath(args)})
	}
}
