package main

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"ayder/internal/testkit/proc"
)

// What a release wrote, and what was written for it, keeps working. When these tests fail, mend the product, not the
// files:
//
//   - data.zip is the directory of a single node after kill -9, with topics, groups, keys, schemas and a pipeline.
//   - answers.json has what that node answered just before: [method, target, body, status, answer as Latin-1].
//   - program uses the packages netpoll and httpparse as the release offered them.
const releasedFiles = "./testdata/2e756b0/"

func TestReleasedDataGivesTheSameAnswers(t *testing.T) {
	t.Parallel()
	text := mustRead(t, releasedFiles+"answers.json")
	var calls []recordedCall
	if err := json.Unmarshal(text, &calls); err != nil || len(calls) == 0 {
		t.Fatal(len(calls), err)
	}
	eachBackend(t, func(t *testing.T, o proc.Options) {
		o.Dir, o.Args = releasedData(t), smallSegments
		for range 2 { // the second start reads what this version has made of the directory
			s := proc.Run(t, o)
			c := s.Connect(t)
			for _, call := range calls {
				err := call.repeat(c)
				for began := time.Now(); err != nil && call.target == "/broker/pipelines/large" &&
					time.Since(began) < proc.HangGuard; {
					time.Sleep(50 * time.Millisecond) // a pipeline resumes a moment after the start
					err = call.repeat(c)
				}
				if err != nil {
					t.Errorf("%s %s: %v", call.method, call.target, err)
				}
			}
			c.Close()
			mustStop(t, s)
		}
	})
}

func TestProgramForReleasedPackagesRuns(t *testing.T) {
	proc.NotEmulated(t, "the test runs what it builds itself")
	if out, err := exec.CommandContext(t.Context(), "go", "run", releasedFiles+"program").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// releasedData unpacks the data directory.
func releasedData(t *testing.T) string {
	t.Helper()
	files, err := zip.OpenReader(releasedFiles + "data.zip")
	must(t, err)
	defer files.Close()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, files))
	return dir
}

// recordedCall is an element of answers.json.
type recordedCall struct {
	method, target, body string
	status               int
	answer               []byte
}

func (r *recordedCall) UnmarshalJSON(text []byte) error {
	var latin1 string
	err := json.Unmarshal(text, &[]any{&r.method, &r.target, &r.body, &r.status, &latin1})
	for _, c := range latin1 {
		r.answer = append(r.answer, byte(c))
	}
	return err
}

// repeat makes the call and compares the answer.
func (r *recordedCall) repeat(c *proc.Client) error {
	now, err := c.Do(r.method, r.target, []byte(r.body))
	if err != nil || now.Status == r.status && bytes.Equal(now.Body, r.answer) {
		return err
	}
	var was, is any
	if now.Status != r.status || json.Unmarshal(r.answer, &was) != nil || now.JSON(&is) != nil {
		return fmt.Errorf("%s, was %d %.200q", &now, r.status, r.answer)
	}
	return compatible("answer", was, is)
}

// mayDiffer are the members whose values are not promised: times, places in the log and wording.
var mayDiffer = []string{"batch_id", "ttl_ms", "appended", "bytes", "updated_ms", "docs", "message"}

// compatible compares two JSON values. Objects may have gained members.
func compatible(path string, was, is any) error {
	switch was := was.(type) {
	case map[string]any:
		object, _ := is.(map[string]any)
		for name := range was {
			value, ok := object[name]
			if !ok {
				return fmt.Errorf("%s.%s is missing", path, name)
			}
			if err := compatible(path+"."+name, was[name], value); err != nil && !slices.Contains(mayDiffer, name) {
				return err
			}
		}
	case []any:
		list, ok := is.([]any)
		if !ok || len(list) != len(was) {
			return fmt.Errorf("%s is no longer a list of %d: %v", path, len(was), is)
		}
		for i := range was {
			if err := compatible(fmt.Sprintf("%s[%d]", path, i), was[i], list[i]); err != nil {
				return err
			}
		}
	default:
		if is != was {
			return fmt.Errorf("%s is %v, was %v", path, is, was)
		}
	}
	return nil
}
