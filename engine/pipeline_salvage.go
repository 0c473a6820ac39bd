package engine

// preparePipeline also creates the topics that the pipeline names, or their ids would go to the next new topics.
func (v *Salvager) preparePipeline(sec *section) error {
	list := v.pipelines.now()
	p, err := readPipeline(sec.Base, v.index, sec.Body)
	if err != nil || p.id <= list.last {
		return err
	}
	if old := list.named(p.spec.Name); old != nil { // its deletion is missing
		list = list.without(old)
		v.deletions.Add(1)
	}
	v.pipelines.list.Store(&pipelineList{all: list.all, last: p.id - 1, bytes: list.bytes})
	for _, s := range p.spec.namedStreams() {
		if _, err := v.partition(s, Sealed); err != nil {
			return err
		}
	}
	return nil
}

// prepareUpdate creates the topic for dead letters, and counts the revisions that are missing.
func (v *Salvager) prepareUpdate(sec *section) error {
	u, revision, ok := readUpdate(sec.Body)
	p := v.PipelineByID(uint32(sec.Base))
	if !ok || p == nil || sec.alreadyRestored(v.pipelines.skipTo) {
		return nil
	}
	if revision > p.spec.Revision {
		v.discardUpTo(p, revision)
	}
	_, err := v.partition(u.DeadLetters, Sealed)
	return err
}

// discardUpTo gives a pipeline a later revision of the text that it has. Its runner then discards any older state.
func (v *Salvager) discardUpTo(old *Pipeline, revision uint32) {
	ps, p := &v.pipelines, *old
	p.spec.Revision, p.spec.Discarded = revision, revision
	if old.spec.Revision == 0 {
		p.spec.FirstText = old.spec.Text
	}
	ps.list.Store(ps.now().replacing(old, &p))
	ps.asOf = v.index - 1
}

// reserveForPipelines is like reserveForQueues, for the offsets that pipelines have read or started after. Positions
// are stored with the output and start offsets with the catalogue, so in a checkpoint either may be ahead of the input.
func (v *Salvager) reserveForPipelines() error {
	for _, p := range v.Pipelines() {
		for _, at := range v.passed(p) {
			if err := v.reserve(p.spec.streamOf(at), at.Offset); err != nil {
				return err
			}
		}
	}
	return nil
}

// reservePipelineIDs counts a pipeline as deleted if its progress is known and its creation is missing. Otherwise the
// next new pipeline would get its id, and continue from its positions.
func (v *Salvager) reservePipelineIDs() error {
	for _, s := range v.shards {
		for id := range s.steps.pipelines {
			v.reservePipelineID(id)
		}
	}
	return nil
}

func (v *Salvager) reservePipelineID(id uint32) {
	ps := &v.pipelines
	if list := ps.now(); id > list.last && id <= pipelineIDMax {
		ps.list.Store(&pipelineList{all: list.all, last: id, bytes: list.bytes})
		ps.asOf = v.index - 1
	}
}

// passed lists where a pipeline began, and where it is.
func (v *Salvager) passed(p *Pipeline) (all []PipelinePosition) {
	for source, in := range p.spec.Inputs {
		for i, offset := range in.Start {
			at := PipelinePosition{Source: uint8(source), Partition: in.Partition + uint32(i), Offset: offset}
			all = append(all, at)
		}
		for _, at := range in.Starts {
			at.Source = uint8(source)
			all = append(all, at)
		}
	}
	if st := v.shards[v.ShardOf(p.spec.Into)].steps.pipelines[p.id]; st != nil {
		all = append(all, st.positions.list(v.catalogue.topics(), false)...)
	}
	return all
}

// prepareJournaledStep moves a pipeline over its missing steps. If the later steps were dropped instead, their rows
// would be written again, and a save among them may have freed the records that the state before them needs.
func (v *Salvager) prepareJournaledStep(out *Partition, sec *section) error {
	step, err := readJournaledStep(&sec.Section)
	p := v.PipelineByID(step.Pipeline)
	if err != nil || p == nil || p.spec.Into != out.stream || out.rocket != nil || !p.spec.reads(step.Pages) {
		return nil // applying it says what is wrong
	}
	st := out.owner.steps.stateOf(out, p.id)
	if step.Number > st.applied.Steps && step.records.First >= st.applied.JournalNext {
		v.skipSteps(p, st, step.Number, step.records.First)
	}
	var missed []PipelinePage
	for _, page := range step.Pages {
		if at := st.positions.offset(&p.spec, &page); at < page.From && v.lostSteps[p.id] {
			page.From, page.To = at, page.From
			missed = append(missed, page)
		}
	}
	st.positions.advance(missed, false, v.catalogue.topics())
	return nil
}

// skipSteps has a pipeline go on with a later step and record. The records before that become a gap even if they are
// held, since the positions no longer say what they have read.
func (v *Salvager) skipSteps(p *Pipeline, st *pipelineState, number, next uint64) {
	g := &st.applied
	if next > g.JournalNext {
		v.addGap(p.Journal(), Gap{g.JournalNext, next})
	}
	g.Journaled = true
	g.Steps, g.JournalNext = number, next
	st.partition.owner.steps.publish(p.id, st)
	v.lostSteps[p.id] = true
}

// reserveJournals makes sure that no new record gets the stream and the offset of one that the log holds.
func (v *Salvager) reserveJournals() error {
	for s := range v.held {
		if IsJournal(s) {
			v.reservePipelineID(s.Topic - journalTopics)
		}
	}
	for _, p := range v.Pipelines() {
		out, held := v.Partition(p.spec.Into), v.held[p.Journal()].ranges
		if out == nil || out.rocket != nil || len(held) == 0 {
			continue
		}
		if st, next := out.owner.steps.stateOf(out, p.id), held[len(held)-1].Next; next > st.applied.JournalNext {
			v.skipSteps(p, st, st.applied.Steps+1, next)
		}
	}
	return nil
}

// giveUpJournals makes gaps of the needed records that are not held. A runner that finds one fails.
func (v *Salvager) giveUpJournals() {
	for p, st := range v.journals {
		name, g := p.spec.Name, &st.applied
		missing := v.journalExcept(p, st, v.held[p.Journal()].ranges)
		for _, r := range missing {
			v.addGap(p.Journal(), Gap(r))
		}
		if v.lostSteps[p.id] {
			v.reportLoss("some steps of pipeline %s, which may read their messages again", name)
		}
		if g.Summary.Revision > p.spec.Revision {
			v.discardUpTo(p, g.Summary.Revision+1)
			v.reportLoss("the newest definition of pipeline %s, and its open windows", name)
		}
		if len(missing) > 0 || (v.lostSteps[p.id] && len(v.Gaps(p.Journal(), g.JournalFirst)) > 0) {
			v.reportLoss("the saved state of pipeline %s: if it fails, replace it with open_windows set to discard",
				name)
		}
	}
}
