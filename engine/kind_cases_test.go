package engine

import (
	"fmt"
	"slices"

	"ayder/internal/record"
)

// kindCase is a short life of one kind of state. It begins with the topics "t" and "out", and two messages in "t".
type kindCase struct {
	// Each step puts a change into one shard's open batch. Together they use every section of the kind.
	steps []func(*world)
	// show describes the kind's applied state without the help of a checkpoint.
	show func(*Engine) any
	// live lists the records that the log must keep after the last step, as topic/partition@offset.
	live string
	// cut is what a repair reports if the messages and all steps but the last are lost.
	cut []string
}

const (
	bothMessages = "1/0@0 1/0@1"
	lostMessages = "topic t partition 0 offsets 0 to 1"
	lostCommand  = "a command at log index %d, which depends on a lost one"
)

var (
	groupG = []byte("g")
	pathS  = []byte("s")
)

func partitionT(e *Engine) *Partition { return e.Partition(record.Stream{Topic: 1}) }

// onT makes a step of a change to partition 0 of "t".
func onT(change func(*Shard, *record.Batch, *Partition)) func(*world) {
	return func(w *world) {
		p := partitionT(w.e)
		change(p.owner, w.open[p.Shard()], p)
	}
}

func giveUp(g Gap) func(*world) {
	return onT(func(_ *Shard, b *record.Batch, p *Partition) { p.GiveUp(b, g) })
}

func createTopic(spec TopicSpec) func(*world) {
	return func(w *world) { w.catalogue().CreateTopic(w.open[CatalogueShard], spec) }
}

func retainByPattern(glob string, ttlMs uint64) func(*world) {
	u := RetentionUpdate{Scope: ByPattern, Glob: glob, SetTTL: true, Policy: Policy{TTLMs: ttlMs}}
	return func(w *world) { w.catalogue().SetRetention(w.open[CatalogueShard], &u) }
}

func noteOwner(owner string) func(*world) {
	return func(w *world) { w.catalogue().NoteOwner(w.open[CatalogueShard], w.e.TopicByID(2), owner) }
}

func setCompaction(to Compaction) func(*world) {
	return func(w *world) { w.catalogue().SetCompaction(w.open[CatalogueShard], []byte("out"), to) }
}

func putSubject(s Subject) func(*world) {
	return func(w *world) {
		if all := w.coordinator().Subjects(); all.InFlight(s.Name) == nil {
			all.Put(w.opener(), &s)
		}
	}
}

func define(d Definition) func(*world) {
	return func(w *world) {
		if w.catalogue().Defining() == nil {
			w.catalogue().Define(w.opener(), &d)
		}
	}
}

// moveWriter adds to a writer's position, so a move that a rollback has left behind shows in the log.
func moveWriter(name, by string) func(*world) {
	return onT(func(_ *Shard, b *record.Batch, p *Partition) {
		for _, step := range by {
			at, _ := p.Position(name)
			p.MoveWriter(b, name, at+string(step))
		}
	})
}

func addRequestKey(prefix, key string) func(*world) {
	return func(w *world) {
		ks, b := &w.e.requestKeys, w.open[CatalogueShard]
		if index, pending := ks.Find(b, prefix, []byte(key)); index == 0 && pending == nil {
			ks.Add(b, prefix, []byte(key), false)
		}
	}
}

func takeRange(w *world) {
	p := w.e.Topic([]byte("r")).Partition(0)
	p.owner.Rockets().TakeRange(w.open[p.Shard()], p)
}

func createPipeline(name string, start uint64) func(*world) {
	spec := &PipelineSpec{Name: name, Text: []byte("text"), Into: record.Stream{Topic: 2}}
	spec.Inputs = []PipelineInput{{Topic: 1, Start: []uint64{start}}}
	return func(w *world) { w.coordinator().Pipelines().Create(w.opener(), spec) }
}

func updatePipeline(name string, u PipelineUpdate) func(*world) {
	return func(w *world) { w.coordinator().Pipelines().Update(w.opener(), []byte(name), u) }
}

func stepPipeline(n uint64) func(*world) {
	step := PipelineStep{Number: n, PipelineRead: PipelineRead{Pages: []PipelinePage{{From: n, To: n + 1}}}}
	return func(w *world) { w.step(w.e.PipelineByID(1), step) }
}

// journalPipeline is step n, after one without a journal. With saved, its record is all of the state.
func journalPipeline(n uint64, saved bool) func(*world) {
	step := PipelineStep{Number: n, Journaled: true, Records: [][]byte{pathS}, Saved: saved, SavedFrom: n - 1}
	step.Pages, step.Summary.Scanned = []PipelinePage{{From: n, To: n + 1}}, n
	return func(w *world) { w.step(w.e.PipelineByID(1), step) }
}

func showProgress(e *Engine) any {
	out := e.Partition(record.Stream{Topic: 2})
	return out.owner.Steps().Progress(out, 1)
}

func joinGroup(id string) func(*world) {
	member := Member{ID: id, SessionMs: 5000, Topics: []string{"t"}}
	return func(w *world) { w.memberships().Join(w.opener(), groupG, member) }
}

func changeKafkaGroup(group uint64, members ...string) func(*world) {
	var c KafkaChange
	c.KafkaHead = KafkaHead{"g", group, 4, false, "consumer", "range", members[0]}
	for _, id := range members {
		c.Members = append(c.Members, &KafkaMember{
			id, "t", "client", "::1", &id, 6000, 9000, []string{"t"}, []KafkaProtocol{{"range", pathS}}, groupG,
		})
	}
	return func(w *world) { c.Write(w.opener()) }
}

func configureQueue(name string) func(*world) {
	return onT(func(s *Shard, b *record.Batch, _ *Partition) {
		s.Queues().Configure(b, s.engine.TopicByID(1), name, DefaultQueueSettings("t", name), false)
	})
}

// buryInOut notes a letter at an offset of "out", without writing it.
func buryInOut(offset uint64) func(*world) {
	return func(w *world) {
		q := partitionT(w.e).Queue(groupG)
		r, _ := w.take(q, "", 0)
		w.applyVerdict(q, r, Verdict{Kind: Reject})
		w.decide(q, func(d *Dispatcher) {
			d.BeginMove(w.e.TopicByID(2).Partition(0))
			d.EndMove([]Receipt{r}, offset, offset+1)
		})
	}
}

func onStreams(change func(*Streams, *record.Batch)) func(*world) {
	return func(w *world) {
		s, b := w.streamShard()
		change(s.Streams(), b)
	}
}

var cutFirstMessage = onT(func(s *Shard, b *record.Batch, p *Partition) {
	s.Floors().CutBefore(b, p, Mark{1, p.Bytes() / 2})
})

var kindCases = map[*stateKind]kindCase{
	&schemaKind: {
		steps: []func(*world){
			func(w *world) { w.register(Schema{Type: schemaAvro, Text: `"int"`}) },
			func(w *world) { w.register(Schema{Type: schemaAvro, Text: `"long"`}) },
		},
		show: func(e *Engine) any { return []any{e.SchemaByID(1), e.SchemaByID(2)} },
		live: bothMessages,
		cut:  []string{"schema 1; its id now refers to a record without fields"},
	},
	&compressedKind: {
		steps: []func(*world){onT(func(_ *Shard, b *record.Batch, p *Partition) {
			b.AppendCommand(record.SectionCompressedInUse, p.stream, 0, nil)
		})},
		show: func(e *Engine) any { return e.CompressedInUse() },
		live: bothMessages,
	},
	&subjectKind: {
		steps: []func(*world){
			func(w *world) { w.register(Schema{Type: schemaAvro, Text: `"int"`}) },
			putSubject(Subject{Name: "gone", Compatibility: "NONE"}),
			putSubject(Subject{Compatibility: "FULL"}),
			putSubject(Subject{Name: "gone"}),
			putSubject(Subject{Name: "s", Versions: []SubjectVersion{{1, 1, true}, {3, 1, false}}}),
		},
		show: func(e *Engine) any {
			return []any{len(e.subjects.All()), e.subjects.Get(""), e.subjects.Get("s"), e.subjects.versions}
		},
		live: bothMessages,
		cut:  []string{"schema 1; its id now refers to a record without fields"},
	},
	&definitionKind: {
		steps: []func(*world){
			define(Definition{Kind: "b", Name: "gone", Body: pathS}),
			define(Definition{Kind: "b", Name: "gone"}),
			define(Definition{Kind: "b", Name: "n", Topic: "t", Body: pathS}),
			define(Definition{Kind: "a", Name: "n", Topic: "t", Body: pathS}),
			define(Definition{Kind: "b", Name: "n", Topic: "out", Paused: true, Body: groupG}),
		},
		show: func(e *Engine) any {
			return append([]*Definition{e.Definitions().Find("b", "n")}, e.Definitions().All()...)
		},
		live: bothMessages,
	},
	&writerKind: {
		steps: []func(*world){
			moveWriter("w", "12"), moveWriter("gone", "1"), moveWriter("a", "1"),
			onT(func(_ *Shard, b *record.Batch, p *Partition) { p.MoveWriter(b, "gone", "") }),
			moveWriter("w", "3"),
		},
		show: func(e *Engine) any {
			return fmt.Sprint(slices.Collect(partitionT(e).Writers().All), partitionT(e).WriterCount())
		},
		live: bothMessages,
	},
	&requestKeyKind: {
		steps: []func(*world){addRequestKey("b.", "k"), addRequestKey("", "k"), addRequestKey("b.", "other")},
		show: func(e *Engine) any {
			first, _ := e.requestKeys.Find(record.NewBatch(), "b.", []byte("k"))
			other, _ := e.requestKeys.Find(record.NewBatch(), "", []byte("other"))
			return []any{first, other, len(e.requestKeys.windows), e.requestKeys.asOf}
		},
		live: bothMessages,
	},
	&sessionKind: {
		steps: []func(*world){atomicCall, callOnT(1, 1), callOnT(2, 1), callOnT(1, 2)},
		show:  showSessions,
		live:  bothMessages + " 1/0@2 1/0@3 1/0@4",
		cut:   []string{"topic t partition 0 offsets 0 to 3"},
	},
	&topicKind: {
		steps: []func(*world){
			createTopic(TopicSpec{Name: "new", Partitions: 1}),
			func(w *world) { w.catalogue().DeleteTopic(w.open[CatalogueShard], []byte("t")) },
			func(w *world) { w.catalogue().GrowTopic(w.open[CatalogueShard], []byte("new"), 3) },
		},
		show: func(e *Engine) any {
			var specs []TopicSpec
			for t := range e.AllTopics() {
				specs = append(specs, t.Spec())
			}
			return specs
		},
		cut: []string{"the name and settings of a topic; its messages are kept in recovered-3"},
	},
	&ownerKind: {
		steps: []func(*world){noteOwner("shop.a"), noteOwner("shop.b")},
		show:  func(e *Engine) any { return e.Topic([]byte("out")).owner },
		live:  bothMessages,
	},
	&compactionKind: {
		steps: []func(*world){setCompaction(DefaultCompaction()), setCompaction(Compaction{})},
		show:  func(e *Engine) any { return []any{e.TopicByID(2).Compaction(), e.TopicByID(2).MayHaveHoles()} },
		live:  bothMessages,
	},
	&configKind: {
		steps: []func(*world){
			createTopic(TopicSpec{Name: "new", Partitions: 1, Configs: "a=1\n", Tagged: true}),
			func(w *world) { w.catalogue().SetConfigs(w.open[CatalogueShard], 1, "b=2\n") },
			func(w *world) { w.catalogue().SetConfigs(w.open[CatalogueShard], 1, "") },
			func(w *world) { w.catalogue().SetConfigs(w.open[CatalogueShard], 3, "a=2\nc=\n") },
		},
		show: func(e *Engine) any {
			var all []any
			for t := range e.AllTopics() {
				all = append(all, t.Configs(), t.Tag())
			}
			return all
		},
		live: bothMessages,
		cut:  []string{"the name and settings of a topic; its messages are kept in recovered-3"},
	},
	&metadataKind: {
		steps: []func(*world){
			onT(func(s *Shard, b *record.Batch, p *Partition) { s.Offsets().CommitWith(b, p, groupG, 1, "first") }),
			onT(func(s *Shard, b *record.Batch, p *Partition) { s.Offsets().Commit(b, p, groupG, 2) }),
			onT(func(s *Shard, b *record.Batch, p *Partition) { s.Offsets().CommitWith(b, p, groupG, 2, "last") }),
		},
		show: func(e *Engine) any { return partitionT(e).Metadata(groupG) },
		live: bothMessages,
		cut:  []string{lostMessages},
	},
	&messageKind: {
		steps: []func(*world){func(w *world) { w.produce(partitionT(w.e), "v", "key") }},
		show: func(e *Engine) any {
			return []any{partitionT(e).Stats(), partitionT(e).CountForIdempotencyKey([]byte("key"), 0)}
		},
		live: bothMessages + " 1/0@2",
		cut:  []string{lostMessages},
	},
	&gapKind: {
		steps: []func(*world){giveUp(Gap{0, 1}), giveUp(Gap{0, 1})},
		show:  func(e *Engine) any { return e.Gaps(record.Stream{Topic: 1}, 0) },
		live:  bothMessages,
	},
	&rocketKind: {
		steps: []func(*world){createTopic(TopicSpec{Name: "r", Partitions: 1, Mode: Rocket}), takeRange, takeRange},
		show: func(e *Engine) any {
			if t := e.Topic([]byte("r")); t != nil {
				return t.Partition(0).rocket.ranges
			}
			return nil
		},
		live: bothMessages,
		cut:  []string{"the name and settings of a topic; its messages are kept in recovered-3"},
	},
	&retentionKind: {
		steps: []func(*world){
			func(w *world) {
				u := RetentionUpdate{Scope: OnePartition, Topic: []byte("t"), SetTTL: true, Policy: Policy{TTLMs: 9}}
				w.catalogue().SetRetention(w.open[CatalogueShard], &u)
			},
			cutFirstMessage,
		},
		show: func(e *Engine) any { return []any{e.Retention(e.TopicByID(1), 0), partitionT(e).MarkBelow(1)} },
		live: "1/0@1",
	},
	&patternPolicyKind: {
		steps: []func(*world){
			retainByPattern("t*", 9), retainByPattern("*", 7), retainByPattern("o*", 5), retainByPattern("t*", 0),
		},
		show: func(e *Engine) any { return []any{e.PatternPolicies(), e.Retention(e.TopicByID(1), 0)} },
		live: bothMessages,
	},
	&tierKind: {
		steps: []func(*world){
			tierPattern("o*", &TierSettings{UploadMs: 5}), tierTopic("t", &TierSettings{}), tierTopic("out", nil),
			beginUpload(1, 1), finishUpload(1), beginUpload(1, 2), finishUpload(1),
			changeHead(1, func(m *Manifest) { m.First = 1 }),
		},
		show: func(e *Engine) any { return []any{e.TierRules(), slices.Collect(e.Manifests())} },
		live: bothMessages + " 1073741825/0@1",
		cut:  []string{lostMessages, "the entries of tiered files 1 to 1 of topic t; the files stay in the store"},
	},
	&unfinishedKind: {
		steps: []func(*world){
			func(w *world) { w.catalogue().SetRetention(w.open[CatalogueShard], new(onlyUnfinished("t", true))) },
			createTopic(TopicSpec{Name: "new", Partitions: 1, OnlyUnfinished: true}),
			func(w *world) { w.catalogue().SetRetention(w.open[CatalogueShard], new(onlyUnfinished("t", false))) },
		},
		show: func(e *Engine) any {
			return []bool{e.TopicByID(1).spec.OnlyUnfinished, e.HasRetention(), e.TopicByID(3) != nil}
		},
		live: bothMessages,
	},
	&producerKind: {
		steps: []func(*world){
			func(w *world) { w.sequenced(partitionT(w.e), Sequence{Producer: 7, Count: 1}) },
			func(w *world) { w.sequenced(partitionT(w.e), Sequence{Producer: 7, First: 1, Count: 1}) },
		},
		show: func(e *Engine) any { return fmt.Sprint(partitionT(e).producer(7)) },
		live: bothMessages + " 1/0@2 1/0@3",
		cut:  []string{"topic t partition 0 offsets 0 to 2"},
	},
	&offsetKind: {
		steps: []func(*world){
			onT(func(s *Shard, b *record.Batch, p *Partition) { s.Offsets().Commit(b, p, groupG, 1) }),
			onT(func(s *Shard, b *record.Batch, p *Partition) { s.Offsets().Delete(b, p, groupG) }),
			onT(func(s *Shard, b *record.Batch, p *Partition) { s.Offsets().Reset(b, p, groupG, 2) }),
		},
		show: func(e *Engine) any { return fmt.Sprint(partitionT(e).Committed(groupG)) },
		live: bothMessages,
		cut:  []string{lostMessages},
	},
	&memberKind: {
		steps: []func(*world){joinGroup("a"), joinGroup("b")},
		show:  func(e *Engine) any { return e.memberships.Get(groupG) },
		live:  bothMessages,
		cut:   []string{fmt.Sprintf(lostCommand, 5)},
	},
	&kafkaGroupKind: {
		steps: []func(*world){
			changeKafkaGroup(1, "a", "b", "c"), changeKafkaGroup(2, "b"),
			func(w *world) {
				head := KafkaHead{Name: "g", ID: 1, Generation: 5, Moving: true}
				(&KafkaChange{KafkaGroup{KafkaHead: head}, []string{"a"}}).Write(w.opener())
			},
		},
		show: func(e *Engine) any { return []any{e.kafkaGroups.Of("g"), *e.kafkaGroups.generations.Of("g", "t")} },
		live: bothMessages,
	},
	&queueKind: {
		steps: []func(*world){
			configureQueue("g"), configureQueue("other"),
			func(w *world) { w.take(partitionT(w.e).Queue(groupG), "", 0) },
			onT(func(_ *Shard, b *record.Batch, p *Partition) { p.Queue([]byte("other")).Delete(b) }),
			func(w *world) { w.take(partitionT(w.e).Queue(groupG), "", 0) },
		},
		show: func(e *Engine) any {
			if q := partitionT(e).Queue(groupG); q != nil {
				counts := q.Snapshot().Counts(e, 0, 0)
				for i := range counts.Unread {
					counts.Unread[i].lane = nil // an address
				}
				return []any{e.QueueCount(), counts}
			}
			return nil
		},
		live: bothMessages,
		cut:  []string{lostMessages},
	},
	&foreignKind: {
		steps: []func(*world){configureQueue("g"), buryInOut(0), buryInOut(2)},
		show: func(e *Engine) any {
			if q := partitionT(e).Queue(groupG); q != nil {
				return fmt.Sprint(q.state.flagged, q.state.dead)
			}
			return nil
		},
		live: bothMessages,
		cut:  []string{"topic out partition 0 offsets 0 to 2", lostMessages},
	},
	&controlKind: {
		steps: []func(*world){configureQueue("g"), func(w *world) {
			p := partitionT(w.e)
			w.decide(p.Queue(groupG), func(d *Dispatcher) { d.Cancel(QueueRef{p.stream, 1}) })
		}},
		show: func(e *Engine) any {
			if q := partitionT(e).Queue(groupG); q != nil {
				return fmt.Sprint(q.state.Totals, q.state.findLane(q.host.stream).passedIn(0, 2))
			}
			return nil
		},
		live: bothMessages,
		cut:  []string{lostMessages},
	},
	&deferredKind: {
		steps: []func(*world){configureQueue("g"), func(w *world) {
			p := partitionT(w.e)
			w.decide(p.Queue(groupG), func(d *Dispatcher) {
				d.deferDelayed(d.state.lane(p.stream), QueueRef{p.stream, 0}, 1, 5000)
				d.changeBacklog(p.stream, 7, Range{1, 2})
				d.change(queueChange{kind: changeDeferBlocked, ref: QueueRef{p.stream, 1}, n: 1, to: 9})
			})
		}},
		show: func(e *Engine) any {
			if q := partitionT(e).Queue(groupG); q != nil {
				l := q.state.findLane(q.host.stream)
				return fmt.Sprint(l.delayed.block(0), l.blocked.block(0), q.state.backlogs.ranges, e.JobBytes())
			}
			return nil
		},
		live: bothMessages,
		cut:  []string{lostMessages},
	},
	&pipelineKind: {
		steps: []func(*world){
			createPipeline("p", 0),
			updatePipeline("p", PipelineUpdate{Paused: true}),
			updatePipeline("p", PipelineUpdate{Text: []byte("other"), Creator: PipelineCreator{"a", "a."}}),
			func(w *world) { w.coordinator().Pipelines().Delete(w.opener(), []byte("p")) },
			createPipeline("p", 2),
		},
		show: func(e *Engine) any { return e.Pipeline([]byte("p")) },
		live: bothMessages,
		cut:  []string{lostMessages},
	},
	&stepKind: {
		steps: []func(*world){createPipeline("p", 0), stepPipeline(0), cutFirstMessage, stepPipeline(1)},
		show:  showProgress,
		live:  bothMessages, // the journal holds the first one below the floor
		cut:   []string{fmt.Sprintf(lostCommand, 7)},
	},
	&journalKind: {
		steps: []func(*world){
			createPipeline("p", 0), stepPipeline(0), journalPipeline(1, false), cutFirstMessage,
			journalPipeline(2, true), journalPipeline(3, false),
		},
		show: showProgress,
		live: "1/0@1 2147483649/2@1 2147483649/2@2", // the save has freed the first message and the first record
		cut:  []string{fmt.Sprintf(lostCommand, 9)},
	},
	&incrementKind: {
		steps: []func(*world){
			incrementK(Increment{By: 7, Key: []byte("a")}),
			incrementK(Increment{By: -9, Key: []byte("b")}),
			incrementK(Increment{By: 1, Key: callKey(1, 1), InSession: true}),
		},
		show: showIncrements,
		live: fmt.Sprintf("%s 0/%d@2", bothMessages, KVBucketOf([]byte("ns"))),
	},
	&kvKind: {
		steps: []func(*world){
			func(w *world) { w.kvPut("ns", "k", "old", KVOptions{}) },
			func(w *world) {
				bucket := KVBucketOf([]byte("ns"))
				shard := w.e.ShardOf(KVStream(bucket))
				w.e.Shard(shard).KV().Forget(w.open[shard], bucket)
				w.kvPut("ns", "k", "new", KVOptions{})
			},
		},
		show: func(e *Engine) any { return fmt.Sprint((&world{e: e}).kvGet("ns", "k")) },
		live: fmt.Sprintf("%s 0/%d@1", bothMessages, KVBucketOf([]byte("ns"))),
	},
	&streamKind: {
		steps: []func(*world){
			onStreams(func(st *Streams, b *record.Batch) {
				st.Create(b, &StreamSpec{ContentType: "a/b"}, &StreamWrite{Path: pathS})
			}),
			onStreams(func(st *Streams, b *record.Batch) {
				st.Append(b, &StreamWrite{Path: pathS, Data: []byte("v"), ContentType: "a/b"})
			}),
		},
		show: func(e *Engine) any {
			if s := e.streams.Get(pathS); s != nil {
				return []any{s.Tail(), e.streams.Parts(s, 0, 9)}
			}
			return nil
		},
		live: bothMessages + " 0/64@1",
		cut:  []string{"the content type and expiry of stream s; its appends are kept"},
	},
}
