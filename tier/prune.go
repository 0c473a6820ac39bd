package tier

import (
	"fmt"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// refusal is a reason not to prune that a retry does not remove.
type refusal string

func (r refusal) Error() string { return string(r) }

const errMayBeLost = refusal("nothing is pruned while the only copy of some messages cannot be read, " +
	"because an unknown file may have them: put the lost files back, or give them up")

// Prune deletes the files that look like the server's own and have no entry, such as those of a history that a restore
// has undone. It returns their names in the store, also after an error.
func (s *Service) Prune(c *broker.Call, topicOrGlob string) (files []string, err error) {
	all, err := s.manifestsOf(c, topicOrGlob)
	if err != nil || !mayHaveFiles(c.Broker()) {
		return nil, err
	}
	for _, m := range all {
		if forked(c.Broker(), m) {
			return nil, problem.TierConflict.With("topic %q is paused: %s", m.Name, reasonForked)
		}
	}
	if err := prepare(c, nil, false); err != nil { // a restore may have gone back to before all tiering
		return nil, err
	}
	err = s.runFor(c, func(r *runner) (err error) {
		files, err = r.pruneAll(all, topicOrGlob)
		return err
	})
	if len(files) > 0 {
		s.options.Logger.Info("pruned the tier store", "topic", topicOrGlob, "files", len(files))
	}
	return files, err
}

// PruneWarning is for the answer to Prune, or is "". The restored log cannot tell what the original has evicted since.
func (s *Service) PruneWarning(c *broker.Call, _ string) string {
	if !wasRestored(c.Broker()) && ownerOf(c.Broker()).Fork == "" {
		return ""
	}
	return "this log was restored, cut or copied, and " + warningOriginal
}

func (r *runner) pruneAll(all []*engine.Manifest, topicOrGlob string) (files []string, _ error) {
	for _, m := range all {
		err := r.inTurnOf(m, func(t *topic, m *engine.Manifest) error {
			more, err := r.prune(t, m)
			files = append(files, more...)
			return err
		})
		if err != nil {
			return files, fmt.Errorf("topic %q: %w", m.Name, err)
		}
	}
	more, err := r.pruneForgotten(topicOrGlob)
	return append(files, more...), err
}

func (r *runner) prune(t *topic, m *engine.Manifest) (files []string, _ error) {
	for more := true; more; {
		if err := r.own(); err != nil {
			return files, err
		}
		if err := r.list(t, m); err != nil {
			return files, err
		}
		folder := t.known().folder
		if len(folder.lost) > 0 && folder.unknownFiles > 0 {
			return files, errMayBeLost
		}
		more = folder.unknownFiles > uint64(len(folder.unknown))
		for _, name := range folder.unknown {
			if err := r.delete(pathOf(m, name)); err != nil {
				return files, err
			}
			files = append(files, pathOf(m, name))
			folder.unknown, folder.unknownFiles = folder.unknown[1:], folder.unknownFiles-1
			t.learn(func(f *facts) { f.folder = folder })
		}
	}
	return files, nil
}
