package cli

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/spf13/pflag"

	ayder "ayder/client"
	"ayder/internal/backoff"
)

// checkPattern refuses the flags that the stream of a pattern has no counterpart for.
func checkPattern(f *pflag.FlagSet, from string) error {
	if f.Changed("group") || f.Changed("commit") {
		return usagef("with --pattern, --group and --commit need --join")
	}
	for _, name := range []string{"partition", "since", "json-answer"} {
		if f.Changed(name) {
			return usagef("--pattern and --%s are mutually exclusive", name)
		}
	}
	if from != "" && from != "earliest" && from != "latest" {
		return usagef("with --pattern, --offset is earliest or latest")
	}
	return nil
}

// patternReader prints the stream of a pattern: its lines up to the topics' ends, or with --follow its events.
type patternReader struct {
	*consumer
	lastID  string
	warned  bool
	pending []message // that have arrived together, and are printed together
}

func (c *consumer) readPattern(from string) error {
	q := getCall("/broker/consume", filterQuery(c.reader.Filter))
	q.query.Set("pattern", c.reader.Topic)
	q.query.Set("offset", cmp.Or(from, "earliest"))
	q.query.Set("encoding", "b64")
	q.wait = heartbeatEvery
	if !c.follow {
		q.query.Set("until", "end")
	}
	for r := (patternReader{consumer: c}); ; {
		var failure error // The library would repeat the request after it, and so print messages again.
		q.header = map[string]string{"Last-Event-ID": r.lastID}
		err := c.s.client.exchange(c.s.ctx, q, func(resp *http.Response) error {
			if hint := resp.Header.Get("Ayder-Warning"); hint != "" && !r.warned {
				r.warned = true
				c.s.warn("%s", hint)
			}
			failure = r.printAll(resp.Body)
			return nil
		})
		if err = cmp.Or(err, failure); err != nil || !c.follow || !backoff.Sleep(c.s.ctx, followPause) {
			return cmp.Or(c.s.ctx.Err(), explainOldServer(ignoreLimit(err), "not_found"))
		}
	}
}

func filterQuery(f ayder.Filter) url.Values {
	query := url.Values{}
	if f.Key != nil {
		query.Set("key", string(f.Key))
	}
	for _, key := range f.AnyKey {
		query.Add("any_key", string(key))
	}
	if f.KeyPrefix != nil {
		query.Set("key_prefix", string(f.KeyPrefix))
	}
	if f.Header != "" {
		query.Set("header", f.Header+":"+f.HeaderValue)
	}
	return query
}

// printAll returns nil if the stream is whole, or can be resumed.
func (r *patternReader) printAll(body io.Reader) error {
	lines := bufio.NewReaderSize(body, outputBytes)
	for {
		line, err := lines.ReadBytes('\n')
		switch {
		case errors.Is(err, io.EOF), err != nil && r.follow:
			return r.flush()
		case err != nil:
			err = fmt.Errorf("the stream broke off before the end: %w", err)
		default:
			err = r.take(bytes.TrimSpace(line))
		}
		if ahead, _ := lines.Peek(lines.Buffered()); err != nil || bytes.IndexByte(ahead, '\n') < 0 {
			err = cmp.Or(r.flush(), err)
		}
		if err != nil {
			return err
		}
	}
}

// take handles a line of either form.
func (r *patternReader) take(line []byte) error {
	if id, is := bytes.CutPrefix(line, []byte("id: ")); is {
		r.lastID = string(id)
	}
	if line = bytes.TrimPrefix(line, []byte("data: ")); !bytes.HasPrefix(line, []byte("{")) {
		return nil
	}
	var data struct {
		message
		Error, Message, Reason string
		Resets                 []ayder.OffsetReset
	}
	switch err := decode(line, &data); {
	case err != nil:
		return err
	case data.Error == "no_leader" && r.follow:
	case data.Error != "":
		return fmt.Errorf("the server ended the stream: %s (%s)", data.Message, data.Error)
	case data.Reason == "":
		r.pending = append(r.pending, data.message)
	case data.Resets == nil:
		r.s.warn("the log was restored to an earlier state, and may lack messages that were printed")
	}
	for _, reset := range data.Resets {
		r.warnOf(reset)
	}
	return nil
}

func (r *patternReader) flush() error {
	defer func() { r.pending = r.pending[:0] }()
	return r.write(r.s.ctx, r.pending, nil, func(printed []message) { r.left.Add(-int64(len(printed))) })
}
