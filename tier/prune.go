package tier

import (
	"errors"
	"slices"
	"time"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/tier/parquetfile"
)

// refusal is a reason not to prune that a retry does not remove.
type refusal string

func (r refusal) Error() string { return string(r) }

const errMayBeLost = refusal("nothing is pruned while the only copy of some messages cannot be read, " +
	"because an unknown file may have them: put the lost files back, or delete their messages")

const errSecondWriter = refusal("another server with a copy of this log has written to its folder, so nothing there " +
	"is deleted: once no other uses those files, run ayder topic tier TOPIC --resume. Before you prune: " +
	warningOriginal)

// pruning is a call of Prune for one topic. Its results are set before done is closed.
type pruning struct {
	topic uint32
	done  chan struct{}
	files []string
	err   error
}

// Prune deletes the files in the folders of topics that look like the server's own and have no entry, such as those of
// a history that a restore has undone. It returns their names in the store, also after an error.
func (s *Service) Prune(c *broker.Call, topicOrGlob string) (files []string, err error) {
	all, err := s.manifestsOf(c, topicOrGlob)
	if err != nil {
		return nil, err
	}
	for _, m := range all {
		if forked(c.Broker(), m) {
			return nil, problem.TierConflict.With("topic %q is paused: %s", m.Name, reasonForked)
		}
	}
	for _, m := range all {
		p := &pruning{topic: m.Topic, done: make(chan struct{})}
		c.YieldTurn(func() { err = s.awaitPruning(c, p) })
		if err != nil {
			return files, err
		}
		files = append(files, p.files...)
		if _, refused := errors.AsType[refusal](p.err); refused {
			return files, problem.TierConflict.With("topic %q: %v", m.Name, p.err)
		} else if p.err != nil {
			return files, problem.TierUnavailable.With("topic %q: %v", m.Name, p.err)
		}
	}
	return files, nil
}

// PruneWarning is for the answer to Prune, or is "". The restored log cannot tell what the original has evicted since.
func (s *Service) PruneWarning(c *broker.Call, _ string) string {
	if !wasRestored(c.Broker()) {
		return ""
	}
	return "this log was restored or cut, and " + warningOriginal
}

func (s *Service) awaitPruning(c *broker.Call, p *pruning) error {
	tm := s.term.Load()
	if tm == nil {
		return errBusy
	}
	select {
	case tm.prunings <- p:
	case <-tm.ctx.Done():
		return errBusy
	case <-c.Cancelled():
		return errBusy
	case <-time.After(runnerWaitMax):
		return errBusy
	}
	select {
	case <-p.done:
		return nil
	case <-c.Cancelled():
		return errBusy
	}
}

func (r *runner) servePruning(p *pruning) {
	defer close(p.done)
	defer r.stats.workingBytes.Store(0)
	if m := r.engine.Manifest(p.topic); m != nil {
		p.files, p.err = r.prune(r.term.topic(m), m)
	}
}

func (r *runner) prune(t *topic, m *engine.Manifest) (files []string, _ error) {
	for more := true; more; {
		if err := r.list(t, m); err != nil {
			return files, err
		}
		folder := t.known().folder
		// This comes first because a resume would not help: the next listing would pause the topic again.
		if len(folder.lost) > 0 && (folder.unknownFiles > 0 || folder.paused == reasonElsewhere) {
			return files, errMayBeLost
		}
		if folder.paused != "" {
			return files, refusal(folder.paused)
		}
		if err := r.checkOnlyWriter(t, m, folder.unknown); err != nil {
			return files, err
		}
		more = folder.unknownFiles > uint64(len(folder.unknown))
		for _, name := range folder.unknown {
			if err := r.delete(m, name); err != nil {
				return files, err
			}
			files = append(files, pathOf(m, name))
			folder.unknown, folder.unknownFiles = folder.unknown[1:], folder.unknownFiles-1
			t.learn(func(f *facts) { f.folder = folder })
		}
	}
	if len(files) > 0 {
		r.options.Logger.Info("pruned the tier store", "topic", m.Name, "files", len(files))
	}
	return files, nil
}

// checkOnlyWriter refuses files that only another server can have written, which no pause reveals if both have reached
// the same number. This one logs a name before it writes, and its own late requests bring back only what is gone.
func (r *runner) checkOnlyWriter(t *topic, m *engine.Manifest, unknown []string) error {
	if t.accepted || wasRestored(r.broker) { // the user has been asked
		return nil
	}
	isKept := func(g parquetfile.Group) bool { return g.Next > at(m.Gone, int(g.Partition)) }
	for _, name := range unknown {
		file, err := r.footers().open(pathOf(m, name))
		if isOpaque(err) || (err == nil && slices.ContainsFunc(file.Groups, isKept)) {
			return errSecondWriter
		} else if _, err := problemOf(err); err != nil {
			return err
		}
	}
	return nil
}
