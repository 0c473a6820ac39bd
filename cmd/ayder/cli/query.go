package cli

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

var queryCommands = []command{
	sqlCommand,
	{
		name: "query", args: "FILE|-", count: [2]int{1, 1}, build: queryOf("/broker/query"),
		help: "Filter and aggregate stored messages; FILE is the request's JSON",
	},
	{
		name: "join", args: "FILE|-", count: [2]int{1, 1}, build: queryOf("/broker/join"),
		help: "Join the messages of two streams; FILE is the request's JSON",
	},
	{
		name: "schema add", args: "FILE|-", count: [2]int{1, 1}, build: schemaAdd,
		help: "Register an Avro schema, a .proto file or a compiled descriptor set",
	},
	{name: "schema get", args: "ID", count: [2]int{1, 1}, help: "Show a schema's text", build: schemaGet},
	{name: "schema list", count: [2]int{0, 0}, help: "List the schemas", build: schemaList},
}

// readFile reads a file, or standard input where it is called "-".
func (s *session) readFile(name string) ([]byte, error) {
	if name == "-" {
		return io.ReadAll(io.LimitReader(s.In, lineBytesMax))
	}
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, usageError{err}
	}
	return text, nil
}

// readJSON is readFile for a request.
func (s *session) readJSON(name string) ([]byte, error) {
	text, err := s.readFile(name)
	if err != nil {
		return nil, err
	}
	return jsonText(name, text)
}

func timeoutFlag(f *pflag.FlagSet) *time.Duration {
	return f.Duration("timeout", 0, "server-side time limit, up to 10m (default 30s)")
}

func partialFlag(f *pflag.FlagSet) *bool {
	return f.Bool("partial", false, "accept a result that a limit has cut, whose totals may be too low")
}

// queryOf sends the request unchanged, so what works with curl works here. A query changes nothing, so it is retried
// when the server is too busy for it.
func queryOf(path string) func(*pflag.FlagSet) func(*session, []string) error {
	return func(f *pflag.FlagSet) func(*session, []string) error {
		timeout, partial := timeoutFlag(f), new(bool)
		if path == "/broker/query" { // a join has no totals
			partial = partialFlag(f)
		}
		return func(s *session, args []string) error {
			body, err := s.readJSON(args[0])
			if err != nil {
				return err
			}
			q := call{method: http.MethodPost, path: path, body: body, repeat: true, asks: true}
			if body, err = s.evaluate(q, *timeout, *partial, new(rowSpool)); err != nil {
				return err
			}
			var answer struct {
				TruncatedBy string `json:"truncated_by"`
				Stats       unusable
				Deleted     []string `json:"deleted_topics"`
			}
			_ = json.Unmarshal(body, &answer) // rows may nest too deep for it, and are printed all the same
			if answer.TruncatedBy == "time" {
				s.notice("timed out before all messages were read; raise --timeout")
			} else if answer.TruncatedBy != "" {
				s.notice("stopped at a limit (%s) before all messages were read", printable(answer.TruncatedBy))
			}
			s.noteUnusable(answer.Stats)
			s.noteDeleted(answer.Deleted)
			return s.printJSON(body)
		}
	}
}

// evaluate returns the result of a query, allowing the server the given time, or its default for 0. A terminal shows
// progress.
func (s *session) evaluate(q call, timeout time.Duration, partial bool, spool *rowSpool) (body []byte, _ error) {
	q.query = url.Values{}
	if timeout > 0 {
		q.query.Set("timeout_ms", strconv.FormatInt(max(1, timeout.Milliseconds()), 10))
	}
	if partial {
		q.query.Set("partial", "true")
	}
	q.wait = max(timeout, requestTimeout)
	if s.Terminal && !s.quiet {
		q.header = map[string]string{"Accept": "application/x-ndjson"}
	}
	err := s.client.exchange(s.ctx, q, func(resp *http.Response) (err error) {
		body, err = spool.readResult(s.showProgress(bufio.NewReader(resp.Body)))
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case len(body) == 0:
		return nil, errors.New("the server ended the query without a result")
	}
	var late responseError // which comes after lines of progress
	if bytes.HasPrefix(body, []byte(`{"ok":false`)) {
		_ = json.Unmarshal(body, &late)
	}
	if late.Code != "" {
		return nil, fmt.Errorf("%s (%s)", late.Message, late.Code)
	}
	return body, nil
}

// unusable counts the values of the wrong type, by field.
type unusable struct {
	Fields map[string]int `json:"unusable"`
	Left   map[string]int `json:"left_unusable"`
	Right  map[string]int `json:"right_unusable"`
}

// noteUnusable warns of the fields whose values have made a result incomplete or wrong.
func (s *session) noteUnusable(u unusable) {
	for _, counts := range []map[string]int{u.Fields, u.Left, u.Right} {
		s.noteCounts("field %q has the wrong type in %d of the messages, such as text in place of a number", counts)
	}
}

// noteCounts gives a notice for each name and its count.
func (s *session) noteCounts(format string, counts map[string]int) {
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		s.notice(format, name, counts[name])
	}
}

// showProgress shows the lines of progress that come before an answer, and returns the rest.
func (s *session) showProgress(r *bufio.Reader) *bufio.Reader {
	const prefix = `{"progress":`
	for shown := false; ; shown = true {
		skipHeartbeats(r)
		next, _ := r.Peek(len(prefix))
		if shown {
			fmt.Fprint(s.Err, "\r\x1b[K")
		}
		if string(next) != prefix {
			return r
		}
		var line struct {
			Progress struct{ Scanned, Total uint64 }
		}
		if text, _ := r.ReadBytes('\n'); json.Unmarshal(text, &line) == nil {
			fmt.Fprintf(s.Err, "scanned %d of %d messages", line.Progress.Scanned, line.Progress.Total)
		}
	}
}

// skipHeartbeats reads past the spaces and blank lines that keep a quiet stream open.
func skipHeartbeats(r *bufio.Reader) {
	for next, _ := r.Peek(1); bytes.ContainsAny(next, " \r\n"); next, _ = r.Peek(1) {
		_, _ = r.Discard(1)
	}
}

func schemaAdd(f *pflag.FlagSet) func(*session, []string) error {
	kind := f.String("type", "",
		"avro, proto, or descriptors (default by file extension: .avsc, .proto, anything else)")
	message := f.String("message", "", "the Protobuf message to use, if the schema has several")
	return func(s *session, args []string) error {
		text, err := s.readFile(args[0])
		if err != nil {
			return err
		}
		command := map[string]any{}
		switch schemaType(*kind, args[0]) {
		case "avro":
			text, err = jsonText(args[0], text)
			command["type"], command["schema_text"] = "avro", string(text)
		case "proto": // its compiler takes a mark, and comments in a code page
			text, err = toUTF8(args[0], text)
			if !bytes.ContainsRune(text, '\n') { // or the first comment would swallow the rest
				text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
			}
			command["type"], command["schema_text"] = "proto", string(text)
		case "descriptors":
			command["type"], command["descriptor_set_b64"] = "proto", base64.StdEncoding.EncodeToString(text)
		default:
			return usagef("--type %q is not avro, proto or descriptors", *kind)
		}
		if err != nil {
			return err
		}
		if *message != "" {
			command["message"] = *message
		}
		body, err := json.Marshal(command)
		if err != nil {
			return err
		}
		return s.printAnswer(call{method: http.MethodPost, path: "/broker/schemas", body: body, repeat: true})
	}
}

// schemaType is the flag, or what the file's name says.
func schemaType(flag, file string) string {
	if flag != "" {
		return flag
	}
	switch strings.ToLower(filepath.Ext(file)) {
	case ".avsc":
		return "avro"
	case ".proto":
		return "proto"
	}
	return "descriptors"
}

func schemaGet(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		if _, err := numberArg("ID", args[0], 32); err != nil {
			return err
		}
		var sc struct {
			Text        string `json:"schema_text"`
			Descriptors []byte `json:"descriptor_set_b64"`
		}
		if done, err := s.get("/broker/schemas/"+args[0], nil, &sc); done || err != nil {
			return err
		}
		if sc.Text == "" {
			_, err := s.Out.Write(sc.Descriptors)
			return err
		}
		_, err := io.WriteString(s.Out, sc.Text) // byte for byte, or it would register under another id
		return err
	}
}

func schemaList(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, _ []string) (err error) {
		defer func() {
			if err == nil {
				s.sayCluster(nil, chooseCluster)
			}
		}()
		var answer struct {
			Schemas []struct {
				ID       uint32 `json:"id"`
				Type     string `json:"type"`
				Message  string `json:"message"`
				Versions []struct {
					Subject string
					Version int
				}
			} `json:"schemas"`
		}
		if done, err := s.get("/broker/schemas", nil, &answer); done || err != nil {
			return err
		}
		var rows []string
		for _, sc := range answer.Schemas {
			var versions []string
			for _, v := range sc.Versions {
				versions = append(versions, fmt.Sprintf("%s v%d", v.Subject, v.Version))
			}
			rows = append(rows, fmt.Sprintf("%d\t%s\t%s\t%s", sc.ID, sc.Type, sc.Message, strings.Join(versions, ", ")))
		}
		return s.table("ID\tTYPE\tMESSAGE\tSUBJECTS", rows)
	}
}
