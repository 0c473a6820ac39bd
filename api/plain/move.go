package plain

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/health"
	"ayder/link"
	"ayder/raftlog"
)

const (
	noLimit = 1<<53 - 1 // as a limit of retention, where 0 would mean that of all topics

	moveTextBytesMax    = 1024     // of where a topic has come from or gone to
	moveConfigsBytesMax = 64 << 10 // more than Kafka's clients can set
)

// movedSettings is all that a topic is configured with.
type movedSettings struct {
	Partitions uint32 `json:"partitions"`
	TTLMs      uint64 `json:"ttl_ms"`
	MaxBytes   uint64 `json:"max_bytes"`

	Default    policy            `json:"default_retention"` // of its cluster
	Own        []policy          `json:"own_retention"`     // by partition
	Unfinished bool              `json:"only_unfinished"`
	Compaction *compaction       `json:"compaction,omitempty"`
	Configs    map[string]string `json:"configs"`
}

type movedOffset struct {
	Group    string `json:"group"`
	Offset   uint64 `json:"offset"` // the next to read, whatever --commit-is says
	Metadata string `json:"metadata,omitempty"`
}

type movedWriter struct {
	Name     string `json:"name"`
	Position string `json:"position"`
}

type movedQueue struct {
	Group    string             `json:"group"`
	Jobs     uint64             `json:"unfinished"`
	Settings movedQueueSettings `json:"settings"`
}

// movedQueueSettings leave out the default dispatch, because the last release would refuse the field.
type movedQueueSettings struct {
	queueSettings
	Dispatch engine.Dispatch `json:"dispatch,omitzero"`
}

// DescribeMove shows all that a move of the topic needs, and how far one has come. With a partition it shows the
// groups and writers of that instead.
func DescribeMove(r *Request) (any, error) {
	type answer struct {
		OK       ok               `json:"ok"`
		Source   link.Source      `json:"source"`
		Move     broker.TopicMove `json:"move"`
		Ranges   []link.Range     `json:"ranges"`
		Settings movedSettings    `json:"settings"`
		Queues   []movedQueue     `json:"queues,omitempty"`
		Stays    []string         `json:"stays,omitempty"`
		Tiered   bool             `json:"tiered,omitempty"` // by name, or it still has files
	}
	t, err := r.Topic(r.Path["topic"])
	switch {
	case err != nil:
		return nil, err
	case t.Mode() == engine.Rocket:
		return nil, problem.NeedsSealed.With("%q is a rocket topic, and only sealed ones take part in a move", t.Name())
	case r.number("partition", -1) >= 0:
		return describePositions(r)
	}
	site, err := r.Site()
	if err != nil {
		return nil, err
	}
	a := answer{Source: link.Source{Site: site, Topic: t.ID()}, Move: broker.MoveOf(t.Configs())}
	a.Settings = movedSettingsOf(r.Engine, t)
	rule, found := r.Engine.TierRuleOf(t)
	m := r.Engine.Manifest(t.ID())
	a.Tiered = (found && !rule.Off && rule.Glob == "") || (m != nil && m.Files > 0)
	for _, p := range broker.Partitions(t) {
		s := p.Stats()
		a.Ranges = append(a.Ranges, link.Range{Earliest: s.Floor, Next: s.Next})
	}
	queues, _, err := r.Queues("", math.MaxInt32)
	if err != nil {
		return nil, err
	}
	owned := r.Engine.OwnedDeadTopics(t)
	for _, q := range queues {
		if q.Topic == t.Name() {
			settings := movedQueueSettings{queueSettings(q.Settings), q.Settings.Dispatch}
			moved := movedQueue{q.Group, q.Waiting + q.InFlight + q.Delayed, settings}
			if owned[q.Group] != "" { // the new topic derives its own
				moved.Settings.DeadTopic = ""
			}
			a.Queues = append(a.Queues, moved)
		}
	}
	a.Stays, err = r.whatStays(t, queues)
	return a, err
}

func movedSettingsOf(e *engine.Engine, t *engine.Topic) movedSettings {
	spec := t.Spec()
	s := movedSettings{
		Partitions: spec.Partitions, TTLMs: spec.TTLMs, MaxBytes: spec.MaxBytes,
		Default:    policy(e.InheritedPolicy(t.Name())),
		Unfinished: spec.OnlyUnfinished, Configs: maps.Collect(broker.TopicMove{}.In(spec.Configs).All),
	}
	if spec.Compaction.On {
		s.Compaction = new(compaction(spec.Compaction))
	}
	for i := range t.Partitions() {
		s.Own = append(s.Own, policy(t.PartitionPolicy(i)))
	}
	return s
}

// whatStays names all that belongs to a topic or uses it, and that a move cannot take along.
func (r *Request) whatStays(t *engine.Topic, queues []*broker.QueueStatus) (all []string, err error) {
	say := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	for _, q := range queues {
		if q.Settings.DeadTopic == t.Name() {
			say("queue group %s writes its dead letters to it: give it another topic", q.Name())
		}
		if jobs := q.Waiting + q.InFlight + q.Delayed; q.Topic == t.Name() && jobs > 0 {
			say("queue group %s has %d unfinished jobs: keep a worker on the old topic until they are done",
				q.Group, jobs)
		}
		if letters := q.DeadLetters + q.DeadPending; q.Topic == t.Name() && letters > 0 {
			say("queue group %s has %d dead letters in %s: they can be redriven only on the old topic",
				q.Group, letters, q.Settings.DeadTopic)
		}
	}
	for _, d := range r.Definitions() {
		switch {
		case d.Topic != t.Name():
		case d.Kind == link.Kind && r.Server.Links.Status(r.Server.Broker, d).Push != "":
			say("link %s pushes it: one from the new topic sends everything again, unless it is made paused and "+
				"resumed from latest", d.Name)
		default:
			say("%s %s stays with the old topic: set it again for the new one", d.Kind, d.Name)
		}
	}
	if tieredOf(r.Server.Broker.Engine(), t) != nil {
		say("tiering stays with the old topic, and its files go after that is deleted: tier the new one, " +
			"which uploads all messages again")
	}
	if r.Engine.Manifest(t.ID()).HasEvicted() {
		say("messages that are only in the tier store are copied too: unless the new topic's disk has room for all, " +
			"give it a limit as soon as the copy has begun, with ayder topic tier NEW --local-bytes")
	}
	pipelines, err := r.Pipelines()
	if err != nil {
		return nil, err
	}
	for _, p := range pipelines {
		spec := p.Spec()
		names := func(in engine.PipelineInput) bool { return in.Topic == t.ID() }
		matched := false
		for source := range spec.Inputs {
			reads, _ := r.Engine.PipelineReads(spec, source, t)
			matched = matched || reads
		}
		switch {
		case spec.Into.Topic == t.ID() || slices.ContainsFunc(spec.Inputs, names):
			say("pipeline %s stays with the old topic: a new one begins without its position and windows", spec.Name)
		case spec.DeadLetters.Topic == t.ID():
			say("pipeline %s writes its dead letters to it: give it another topic", spec.Name)
		case matched:
			say("pipeline %s reads it through a pattern: if that matches the new topic, it reads all messages again, "+
				"and otherwise no more", spec.Name)
		}
		if plan, err := eval.ReadPlan(spec.Text); err == nil && plan.LooksUp(t.Name()) {
			say("pipeline %s joins it as a table: replace its statement to join the new topic", spec.Name)
		}
	}
	for _, s := range r.Subjects() {
		if s.Name == t.Name()+"-key" || s.Name == t.Name()+"-value" {
			say("subject %s stays: readers need its schemas under the ids that this cluster has given them", s.Name)
		}
	}
	memberships, err := r.Positions("", func(broker.Position) {})
	r.GroupMembers("", memberships, func(m broker.GroupMember) {
		if slices.Contains(m.Topics, t.Name()) {
			say("group %s has members: what they have not committed when the topic closes is read again", m.Group)
		}
	})
	slices.Sort(all)
	return slices.Compact(all), err
}

func describePositions(r *Request) (any, error) {
	a := struct {
		OK      ok            `json:"ok"`
		Offsets []movedOffset `json:"offsets,omitempty"`
		Writers []movedWriter `json:"writers,omitempty"`
	}{}
	partitions, err := r.partitionsAsked()
	if err != nil {
		return nil, err
	}
	var writers engine.WriterList
	err = r.Visit(partitions, func(p *engine.Partition) {
		writers = p.Writers()
		p.EachGroup(func(name string, committed uint64) {
			a.Offsets = append(a.Offsets, movedOffset{name, committed, p.Metadata([]byte(name))})
		})
	})
	for w := range writers.All {
		if engine.ValidName(w.Name) && !strings.HasPrefix(w.Name, broker.MoveWriters) {
			a.Writers = append(a.Writers, movedWriter{w.Name, w.Position})
		}
	}
	return a, err
}

// addMoves lists the closed topics, since a move that nobody finishes leaves them so. Only the leader does, once.
func (r *Request) addMoves(l *health.List) {
	if r.Server.Broker.Status().Role != raftlog.RoleLeader {
		return
	}
	for t := range r.Topics {
		if why := broker.WhyClosed(t); why != "" {
			l.Add(health.Problem{
				Kind: health.Move, Subject: t.Name(), Reason: "the topic " + t.Name() + " " + why,
				Advice: "if ayder topic move was interrupted, run it again, or with --abort; after it, delete the " +
					"old topic once all clients have the new name",
			})
		}
	}
}

// moveStep is one step of a move. Each can be repeated.
type moveStep struct {
	Step string `json:"step"`
	From string `json:"from"` // identifies the old topic

	To        string        `json:"to"`
	Into      string        `json:"into"` // identifies the new topic
	Settings  movedSettings `json:"settings"`
	Partition uint32        `json:"partition"`
	Offsets   []movedOffset `json:"offsets"`
	Writers   []movedWriter `json:"writers"`
	Floor     uint64        `json:"before_offset"`
	Queue     string        `json:"queue"`
	OfQueue   queueRequest  `json:"queue_settings"`
	Source    link.Source   `json:"source"`
	Shifts    []uint64      `json:"shifts"`
}

// StepMove takes a step of a move: close or reopen with the old topic, and the others with the new one.
func StepMove(r *Request) (any, error) {
	var q moveStep
	if err := r.parseText(func() error { return wire.DecodeJSON(r.Body, &q) }); err != nil {
		return nil, err
	}
	step := map[string]func(*Request, string) error{
		"close": q.close, "reopen": q.close, "create": q.create, "adopt": q.adopt, "trim": q.trim, "queue": q.queue,
		"finish": q.finish, "discard": q.discard,
	}[q.Step]
	switch {
	case step == nil:
		return nil, problem.BadJSON.With("step must be create, close, adopt, trim, queue, finish, discard or reopen")
	case q.Step != "reopen" && q.From == "", (q.Step == "close") != (q.To != ""):
		return nil, problem.BadJSON.With("every step but reopen needs from, and only close takes and needs to")
	case max(len(q.From), len(q.To), len(q.Into), len(q.Source.Site)) > moveTextBytesMax:
		return nil, problem.BadJSON.With("from, to, into and site have at most %d bytes", moveTextBytesMax)
	}
	return struct {
		OK ok `json:"ok"`
	}{}, step(r, r.Path["topic"])
}

func (q *moveStep) close(r *Request, topic string) error {
	site, err := r.Site()
	if err != nil {
		return err
	}
	err = r.ConfigureTopic(topic, false, func(spec *engine.TopicSpec) (none engine.RetentionUpdate, _ error) {
		move, old := broker.MoveOf(spec.Configs), link.Source{Site: site, Topic: r.Engine.Topic([]byte(topic)).ID()}
		if move.Arriving || spec.Mode == engine.Rocket || (q.From != "" && q.From != old.ID()) {
			return none, problem.MoveConflict.With("topic %q is not the one that was copied", topic)
		}
		switch {
		case q.To == "" && (q.Into == "" || move.Into == "" || q.Into == move.Into):
			move.To, move.Into = "", ""
		case q.To == "" || move.WentElsewhere(q.To, q.Into):
			return none, problem.MoveConflict.With("topic %q has moved to %s already", topic, move.To)
		default:
			move.To, move.Into = q.To, q.Into
		}
		spec.Configs = move.In(spec.Configs)
		return none, nil
	})
	if err != nil {
		return err
	}
	return r.AwaitWrites()
}

// create makes a topic that deletes nothing until the move is finished, so that its messages can be counted.
func (q *moveStep) create(r *Request, topic string) error {
	if err := q.Settings.check(); err != nil {
		return err
	}
	if q.Into == "" && r.Engine.Topic([]byte(topic)) == nil {
		_, _, err := r.CreateTopic(engine.TopicSpec{
			Name: topic, Partitions: q.Settings.Partitions, TTLMs: noLimit, MaxBytes: noLimit,
			Configs: broker.TopicMove{From: q.From, Arriving: true}.In(""),
		})
		if err != nil {
			return err
		}
	}
	if _, arriving, err := q.destination(r, topic); err != nil || !arriving {
		return err
	}
	return r.GrowTopic(topic, q.Settings.Partitions)
}

func (s *movedSettings) check() error {
	if len(s.Own) != int(s.Partitions) || len(engine.ConfigsOf(s.Configs)) > moveConfigsBytesMax {
		return problem.BadJSON.With("settings must be as the old topic's server has shown them")
	}
	for _, p := range append([]policy{{s.TTLMs, s.MaxBytes}, s.Default}, s.Own...) {
		if max(p.TTLMs, p.MaxBytes) > math.MaxInt64 {
			return problem.BadJSON.With("ttl_ms and max_bytes must be integers from 0 to 2^63-1")
		}
	}
	for name, value := range s.Configs {
		if name <= broker.OwnConfigs || strings.HasPrefix(name, broker.OwnConfigs) || strings.Contains(name, "=") ||
			strings.ContainsFunc(name+value, unicode.IsControl) {
			return problem.BadJSON.With("%.100q is not a config that Kafka's clients can set", name)
		}
	}
	return nil
}

// destination returns the topic, unless it is not that of this move.
func (q *moveStep) destination(r *Request, topic string) (t *engine.Topic, arriving bool, err error) {
	if t, err = r.Topic(topic); err != nil {
		return nil, false, err
	}
	site, err := r.Site()
	if err != nil {
		return nil, false, err
	}
	move, found := broker.MoveOf(t.Configs()), link.Source{Site: site, Topic: t.ID()}
	switch {
	case move.From != q.From:
		return nil, false, problem.MoveConflict.With("topic %q exists, and this move has not made it", topic)
	case q.Into != "" && q.Into != found.ID(): // The move was aborted, and another has begun.
		return nil, false, problem.MoveConflict.With("topic %q was deleted and made anew meanwhile", topic)
	}
	return t, move.Arriving, nil
}

func (q *moveStep) adopt(r *Request, topic string) error {
	t, _, err := q.destination(r, topic)
	if err != nil {
		return err
	}
	p, err := broker.PartitionOf(t, q.Partition)
	if err != nil {
		return err
	}
	offsets, writers := map[string]broker.Committed{}, map[string]string{}
	for _, o := range q.Offsets {
		if !engine.ValidGroup(o.Group) || len(o.Metadata) > broker.MetadataBytesMax {
			return problem.BadJSON.With("an offset needs a valid group, and at most %d bytes of metadata",
				broker.MetadataBytesMax)
		}
		offsets[o.Group] = broker.Committed{Offset: max(o.Offset, p.Floor()), Metadata: o.Metadata}
	}
	for _, w := range q.Writers {
		if !engine.ValidName(w.Name) || w.Position == "" || len(w.Position) > broker.PositionBytesMax {
			return problem.BadJSON.With("a writer needs a valid name, and a position of 1 to %d bytes",
				broker.PositionBytesMax)
		}
		writers[w.Name] = w.Position
	}
	return r.Adopt(p, offsets, writers)
}

// checkArriving refuses a step that comes late: the topic is another move's copy by now, or in use.
func (q *moveStep) checkArriving(r *Request, topic string) error {
	_, arriving, err := q.destination(r, topic)
	if err == nil && !arriving {
		return problem.MoveConflict.With("topic %q is open already", topic)
	}
	return err
}

// trim deletes the messages that the old topic has deleted since they were copied.
func (q *moveStep) trim(r *Request, topic string) error {
	if err := q.checkArriving(r, topic); err != nil {
		return err
	}
	_, _, err := r.Call.DeleteBefore(topic, q.Partition, q.Floor)
	return err
}

// queue makes a queue group that has no jobs. A worker that came early may have made it already, with all of them.
func (q *moveStep) queue(r *Request, topic string) error {
	if !engine.ValidName(q.Queue) {
		return problem.BadJSON.With("queue must be a valid name of a queue group")
	}
	if err := q.checkArriving(r, topic); err != nil {
		return err
	}
	if q.OfQueue.Dispatch == nil { // an earlier step may have set another: see movedQueueSettings
		q.OfQueue.Dispatch = new(dispatchName(engine.DispatchBatched))
	}
	if _, _, err := r.Call.ConfigureQueue(topic, q.Queue, true, q.OfQueue.edit); err != nil {
		return err
	}
	return r.PurgeArriving(topic, q.Queue)
}

// discard deletes the copy, unless it has been opened: then it may have messages that are nowhere else.
func (q *moveStep) discard(r *Request, topic string) error {
	if _, _, err := q.destination(r, topic); err != nil {
		return err
	}
	return r.DeleteTopicIf(topic, func(configs engine.Configs) error {
		if move := broker.MoveOf(configs); move.From != q.From || !move.Arriving {
			return problem.MoveConflict.With("topic %q stays: it is open, or this move has not made it", topic)
		}
		return nil
	})
}

// finish gives the topic its settings and opens it, in one frame. Before that the move's own writers must stay, or a
// second run would copy everything again.
func (q *moveStep) finish(r *Request, topic string) error {
	t, arriving, err := q.destination(r, topic)
	if err = cmp.Or(q.Settings.check(), err); err != nil {
		return err
	}
	if n := t.Partitions(); arriving && (n != q.Settings.Partitions || int(n) != len(q.Shifts)) {
		return problem.MoveConflict.With("topic %q has %d partitions, which each need settings and a shift",
			topic, n)
	}
	if arriving {
		if err := q.open(r, topic); err != nil {
			return err
		}
	}
	for _, p := range broker.Partitions(t) {
		name := fmt.Sprint(broker.MoveWriters, q.From, ".", p.Stream().Partition)
		if _, err := r.DeleteWriter([]*engine.Partition{p}, name); err != nil {
			return err
		}
	}
	return nil
}

func (q *moveStep) open(r *Request, topic string) error {
	s, here := q.Settings, r.Engine.InheritedPolicy(topic)
	u := engine.RetentionUpdate{Scope: engine.OnePartition, Topic: []byte(topic), SetTTL: true, SetMaxBytes: true}
	for i, own := range s.Own {
		if own == (policy{}) {
			continue
		}
		u.Partition, u.Policy = uint32(i), engine.Policy(own)
		if _, err := r.SetRetention(u); err != nil {
			return err
		}
	}
	u.Partition = 0
	u.SetUnfinished = s.Unfinished
	u.OnlyUnfinished = s.Unfinished
	u.TTLMs = cmp.Or(s.TTLMs, keptDefault(s.Default.TTLMs, here.TTLMs))
	u.MaxBytes = cmp.Or(s.MaxBytes, keptDefault(s.Default.MaxBytes, here.MaxBytes))
	return r.ConfigureTopic(topic, false, func(spec *engine.TopicSpec) (engine.RetentionUpdate, error) {
		if move := broker.MoveOf(spec.Configs); move.From != q.From || !move.Arriving {
			return engine.RetentionUpdate{}, nil
		}
		if s.Compaction != nil {
			spec.Compaction = engine.Compaction(*s.Compaction)
			spec.Compaction.On = true
		}
		move := broker.TopicMove{From: q.From, Site: q.Source.Site, Topic: q.Source.Topic, Shifts: q.Shifts}
		spec.Configs = move.In(engine.ConfigsOf(s.Configs))
		return u, nil
	})
}

// keptDefault is the limit with which a topic goes on as under its former cluster's default.
func keptDefault(there, here uint64) uint64 {
	if there == here {
		return 0
	}
	return cmp.Or(there, noLimit)
}
