package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"ayder/broker"
	"ayder/link"
)

// moveTopic is the old or the new topic of a move.
type moveTopic struct {
	client *client
	name   string
	moveState
}

// moveState is what a topic's server says about moving it.
type moveState struct {
	Source   link.Source
	Move     broker.TopicMove
	Ranges   []link.Range
	Settings json.RawMessage
	Stays    []string
	Queues   []moveQueue
	Tiered   bool
}

func (e *moveTopic) path(call string) string { return "/broker/topics/" + segment(e.name) + call }

// mover moves a topic. It keeps nothing itself: the two topics say how far it has come, and each step can be repeated.
//
// The new topic is closed until the last step, and the old one from the moment that the copy has caught up. So the
// messages, offsets and writers that it takes along are final, and nobody else adds to the copy.
type mover struct {
	*session
	from, to    moveTopic
	destination string // the new topic, as the old one's refusals name it
	leave       bool   // what cannot move may stay behind
	progress    *progress
	notes       []string
}

func topicMove(f *pflag.FlagSet) func(*session, []string) error {
	server := f.String("to-server", "", "the new topic's server, unless routes lead there")
	token := f.String("to-token", "", "the token for that server, if it is another [AYDER_TO_TOKEN]")
	ca := f.String("to-ca", "", "the certificates to trust for that server, if they are others")
	leave := f.Bool("leave-behind", false, "move although jobs, runners, pipelines, subjects or members stay behind")
	abort := f.Bool("abort", false, "give up an unfinished move: delete the copy, and open the old topic again")
	return func(s *session, args []string) (err error) {
		m := &mover{session: s, destination: args[len(args)-1], leave: *leave, progress: s.progress("copied", false)}
		m.from, m.to = moveTopic{client: s.client, name: args[0]}, moveTopic{client: s.client, name: m.destination}
		switch {
		case *server != "":
			m.destination += " at " + *server
			toToken := cmp.Or(*token, s.env("AYDER_TO_TOKEN", s.token))
			if m.to.client, err = newClient(*server, toToken, cmp.Or(*ca, s.caFile), s.retry, s.notice); err != nil {
				return fmt.Errorf("the new topic's server: %w", err)
			}
			if *token == "" && s.getenv("AYDER_TO_TOKEN") == "" {
				m.to.client.useTokenFile(s.tokenFile)
			}
			m.to.client.failFast.Store(s.client.failFast.Load())
		case *token != "" || *ca != "":
			return usagef("--to-token and --to-ca need --to-server")
		case m.from.name == m.to.name:
			return usagef("give the topic a new name, or --to-server; with routes, its name decides on its cluster")
		}
		if err := m.loadTopics(); err != nil {
			return err
		}
		if *abort {
			return m.abort()
		}
		return m.run()
	}
}

func (m *mover) refresh(e *moveTopic) error {
	var now moveState
	err := e.client.fetch(m.ctx, getCall(e.path("/move"), nil), &now)
	switch {
	case refusal(err).Code == "not_found":
		return fmt.Errorf("topic %s: %w", e.name, explainOldServer(err, "not_found"))
	case err != nil:
		return err
	case e.Ranges != nil && now.Source != e.Source:
		return fmt.Errorf("topic %s was deleted and made anew meanwhile", e.name)
	}
	e.moveState = now
	return nil
}

// post makes a call of a topic that can be repeated. answer may be nil.
func (m *mover) post(e *moveTopic, name string, command, answer any) error {
	body, err := json.Marshal(command)
	if err == nil {
		request := call{method: http.MethodPost, path: e.path(name), body: body, repeat: true}
		body, _, err = e.client.do(m.ctx, request)
	}
	if err != nil || answer == nil {
		return err
	}
	return decode(body, answer)
}

func (m *mover) step(e *moveTopic, name string, fields map[string]any) error {
	fields["step"], fields["from"] = name, m.from.Source.ID()
	if e == &m.to && e.Ranges != nil { // Once the copy has been seen, no step may act on a later one.
		fields["into"] = e.Source.ID()
	}
	return m.post(e, "/move", fields, nil)
}

// conflictf is a refusal of the command's own, with the exit code of the server's.
func conflictf(format string, args ...any) error { return conflictError{fmt.Errorf(format, args...)} }

type conflictError struct{ error }

// loadTopics fetches the state of both topics. The new one need not exist.
func (m *mover) loadTopics() error {
	if err := m.refresh(&m.from); err != nil {
		return err
	}
	if err := m.refresh(&m.to); err != nil && refusal(err).Code != "unknown_topic" {
		return err
	}
	switch {
	case m.from.Source == m.to.Source:
		return conflictf("both addresses lead to the same topic")
	case m.from.Move.Arriving:
		return conflictf("topic %s is itself still arriving: finish that move first", m.from.name)
	case !m.begun() && m.closedByOtherMove():
		return conflictf("topic %s has moved to %s already", m.from.name, m.from.Move.To)
	}
	return nil
}

func (m *mover) begun() bool { return m.to.Move.From == m.from.Source.ID() }

func (m *mover) finished() bool { return m.begun() && !m.to.Move.Arriving }

// closedByOtherMove reports whether another move has closed the old topic.
func (m *mover) closedByOtherMove() bool {
	return m.from.Move.WentElsewhere(m.destination, m.to.Source.ID())
}

func (m *mover) abort() error {
	switch {
	case m.finished():
		return conflictf("the move has finished, and %s may have new messages: move that instead", m.destination)
	case m.begun():
		err := m.step(&m.to, "discard", map[string]any{})
		if err != nil && refusal(err).Code != "unknown_topic" {
			return err
		}
	case m.to.Move.Arriving:
		m.notice("%s stays: it is the unfinished copy of another topic", m.destination)
	}
	if m.closedByOtherMove() {
		m.notice("the copy is deleted, and %s stays closed: it has moved to %s", m.from.name, m.from.Move.To)
		return nil
	}
	// Another command may have closed the topic since it was looked at, for a copy that is open by now.
	into := cmp.Or(m.from.Move.Into, m.to.Source.ID())
	if err := m.step(&m.from, "reopen", map[string]any{"into": into}); err != nil {
		return err
	}
	m.notice("%s is open, and has not moved", m.from.name)
	return nil
}

func (m *mover) run() error {
	closed := m.from.Move.To != ""
	switch {
	case m.to.Ranges != nil && !m.begun():
		return conflictf("topic %s exists already: delete it, or choose another name", m.destination)
	case m.closedByOtherMove():
		return conflictf("topic %s has moved to %s already: --abort deletes an unfinished copy in %s",
			m.from.name, m.from.Move.To, m.destination)
	case m.finished() && !closed:
		return conflictf("%s has moved to %s, but was restored or opened since, and what it has taken after that is "+
			"only there", m.from.name, m.destination)
	}
	err := m.steps()
	m.progress.end()
	switch {
	case err == nil:
		return m.report()
	case m.from.Move.To != "" || m.begun():
		m.sayUnfinished()
	}
	return err
}

// sayUnfinished tells the user what is left. That is no part of the error, because an interruption prints none.
func (m *mover) sayUnfinished() {
	state := "is still in use"
	if m.from.Move.To != "" {
		state = "may be closed"
	}
	fmt.Fprintf(m.Err, "ayder: the move is unfinished, and %s %s: run the command again, or with --abort\n",
		m.from.name, state)
}

func (m *mover) steps() error {
	if m.finished() {
		return m.finish()
	}
	for _, next := range []func() error{
		m.checkWhileOpen, m.catchUp, m.closeOld, m.awaitJobs, m.catchUp, m.copyPositions, m.settleQueues, m.finish,
	} {
		if err := next(); err != nil {
			return err
		}
	}
	return nil
}

// checkNothingStays stops the move if it would leave something behind unasked. The old topic is in use, so one check
// at the start is not enough.
func (m *mover) checkNothingStays() error {
	if m.leave || len(m.from.Stays) == 0 {
		return nil
	}
	outcome, advice := "nothing was changed", "See to that first, or add --leave-behind"
	if m.begun() {
		outcome = "the new topic stays closed"
	}
	if m.from.Move.To != "" {
		advice += ". " + m.from.name + " is closed for now, but its workers can finish their jobs"
	}
	return conflictf("%s, because a move cannot take this along:\n  %s\n%s", outcome,
		strings.Join(m.from.Stays, "\n  "), advice)
}

// checkWhileOpen stops a move before it disturbs the topic's clients. Once that is closed, awaitJobs decides.
func (m *mover) checkWhileOpen() error {
	if m.from.Move.To != "" {
		return nil
	}
	return cmp.Or(m.checkTiering(), m.checkNothingStays())
}

// checkTiering foresees that the last step cannot give a tiered copy the old topic's settings.
func (m *mover) checkTiering() error {
	var settings struct {
		Compaction *struct{}
		Unfinished bool `json:"only_unfinished"`
	}
	err := decode(m.from.Settings, &settings)
	if err != nil || !m.to.Tiered || (settings.Compaction == nil && !settings.Unfinished) {
		return err
	}
	return conflictf("%s is tiered, so it cannot be compacted or retain unfinished jobs, as %s does: "+
		"use --abort, and move the topic again without tiering the copy", m.destination, m.from.name)
}

// closeOld closes the old topic, unless something that would stay has come during the copy, which may take hours.
func (m *mover) closeOld() error {
	if err := m.refresh(&m.from); err != nil {
		return err
	}
	if err := m.checkWhileOpen(); err != nil {
		return err
	}
	m.from.Move.To = m.destination
	// Even a topic that is closed may have writes in flight, and this step waits for them.
	if err := m.step(&m.from, "close", map[string]any{"to": m.destination, "into": m.to.Source.ID()}); err != nil {
		return err
	}
	return m.refresh(&m.from)
}

// checkFinal makes sure that nobody has opened the old topic, or restored it, since its positions were read, and
// that nothing has come that would stay.
func (m *mover) checkFinal() error {
	before := m.from.Ranges
	if err := m.refresh(&m.from); err != nil {
		return err
	}
	sameEnd := func(a, b link.Range) bool { return a.Next == b.Next }
	if m.from.Move.To == "" || m.closedByOtherMove() || !slices.EqualFunc(before, m.from.Ranges, sameEnd) {
		return fmt.Errorf("topic %s has changed although it was closed", m.from.name)
	}
	return m.checkNothingStays()
}

func (m *mover) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(m.notes, text) {
		m.notes = append(m.notes, text)
	}
}

// finish opens the new topic. Links that pull are to see the first topic in it, however often that has moved.
func (m *mover) finish() error {
	first, shifts := m.from.Source, make([]uint64, len(m.from.Ranges))
	if was := m.from.Move; was.From != "" {
		first = link.Source{Site: was.Site, Topic: was.Topic}
		copy(shifts, was.Shifts)
	}
	for i := 0; i < len(shifts) && !m.finished(); i++ {
		shifts[i] += m.from.Ranges[i].Next - m.to.Ranges[i].Next
	}
	return m.step(&m.to, "finish", map[string]any{"settings": m.from.Settings, "source": first, "shifts": shifts})
}

// notePatternRetention warns if patterns treat the two names differently. The move is done, so this cannot fail it.
func (m *mover) notePatternRetention() {
	var from, to struct {
		Limits map[string]uint64 `json:"pattern_retention"`
	}
	err := cmp.Or(m.from.client.fetch(m.ctx, getCall(m.from.path(""), nil), &from),
		m.to.client.fetch(m.ctx, getCall(m.to.path(""), nil), &to))
	switch {
	case err != nil:
		m.notice("retention by pattern does not move, and could not be compared: %v", err)
	case !maps.Equal(from.Limits, to.Limits):
		m.note("retention by pattern does not move, and differs for %s: it keeps its old limits as its own, but new "+
			"topics there do not get them; see ayder topic policies", m.destination)
	}
}

// report names what was left even with --quiet, because it may be lost with the old topic.
func (m *mover) report() error {
	m.notice("%s has moved to %s. The old topic refuses messages and commits; delete it once all clients and links "+
		"have the new address.", m.from.name, m.destination)
	m.notePatternRetention()
	left := slices.Concat(m.from.Stays, m.notes)
	for _, text := range left {
		fmt.Fprintln(m.Err, "ayder:", text)
	}
	if m.tables {
		return nil
	}
	body, _ := json.Marshal(struct { // It has only texts and numbers.
		OK     bool     `json:"ok"`
		Topic  string   `json:"topic"`
		Copied uint64   `json:"copied"` // by this run
		Left   []string `json:"left_behind,omitempty"`
	}{true, m.to.name, m.progress.messages, left})
	return m.printJSON(body)
}
