package cli

import (
	"cmp"
	"encoding/json"
	"net/http"

	"github.com/spf13/pflag"
)

var pipelineCommands = []command{
	{
		name: "pipeline create", args: "FILE|-", count: [2]int{1, 1}, build: pipelineCreate,
		help: "Run a query or join continuously; FILE is the request's JSON",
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

func pipelineCreate(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		body, err := s.readJSON(args[0])
		if err != nil {
			return err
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
			WaitingFor       string `json:"waiting_for"`
			LostPending      uint64 `json:"lost_pending"`
			PositionsOmitted int    `json:"positions_omitted"`
			IgnoredOmitted   int    `json:"ignored_omitted"`
		}
		body, _, err := s.client.do(s.ctx, getCall(pipelinePath(args), nil))
		if err = cmp.Or(err, decode(body, &p)); err != nil {
			return err
		}
		s.noteUnusable(p.unusable)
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
		return s.showAnswer(body,
			view{"", "name state lag rows scanned skipped late lost reason"},
			view{"", "revision watermark_ms memory_bytes state_bytes"},
			view{"positions", "side topic partition offset end"},
			view{"ignored", "topic reason"},
			view{"tables", "topic rows memory_bytes keyless skipped"},
			view{"", "spec"})
	}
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
	discard := f.Bool("discard-windows", false, "drop the open windows without writing their rows")
	return func(s *session, args []string) error {
		body, err := s.readJSON(args[1])
		if err != nil {
			return err
		}
		var members map[string]json.RawMessage
		if json.Unmarshal(body, &members) != nil || members == nil {
			return usagef("%s does not hold a JSON object", args[1])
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
