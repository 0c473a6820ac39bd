package tier

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"ayder/backup/objstore"
	"ayder/engine"
	"ayder/internal/backoff"
)

// A restore or a takeover forgets the folders that were made after the state that it goes back to. Their names show
// which log has made them, so a search of the whole store finds them. Their files are unknown ones.

// forgotten is a folder that no manifest names.
type forgotten struct {
	folder string
	files  uint64
	names  []string // the first ones
	isOurs bool     // otherwise it is not known which log has made it
}

func (f *forgotten) topic() string {
	topic, _, _ := strings.Cut(f.folder, "/")
	return topic
}

// Folders has the heads of manifests by their folders.
type Folders map[string]*engine.Manifest

// FoldersOf returns them as they are now.
func FoldersOf(e *engine.Engine) Folders {
	all := Folders{}
	for m := range e.Manifests() {
		all[m.Folder] = m
	}
	return all
}

// findForgotten leaves out the folders of other logs. On the leader, the status shows what it finds of this log's.
func (r *runner) findForgotten() ([]*forgotten, error) {
	id, known := ownerOf(r.broker).ID, FoldersOf(r.engine)
	claims, err := r.readClaims(r.ctx, id)
	if err == nil {
		r.makers, err = r.readMakers(r.ctx, claims.listed)
	}
	if err != nil {
		return nil, err
	}
	found := map[string]*forgotten{}
	err = r.options.Store.Walk(r.ctx, "", func(o objstore.Object) error {
		folder, _, _, isFile := parsePath(o.Name)
		maker := r.makers.of(folder)
		if !isFile || known[folder] != nil || (maker != id && maker != "") {
			return nil
		}
		f := cmp.Or(found[folder], &forgotten{folder: folder, isOurs: maker == id})
		if len(f.names) < unknownMax {
			f.names = append(f.names, o.Name[len(folder)+1:])
		}
		f.files++
		found[folder] = f
		return nil
	})
	if err = r.request("list", "the store", err); err == nil && r.term != nil {
		err = r.call.ConfirmLeading() // or they may be a later leader's
	}
	if err != nil {
		return nil, err
	}
	for folder := range FoldersOf(r.engine) { // which were made meanwhile
		delete(found, folder)
	}
	all := slices.SortedFunc(maps.Values(found), func(a, b *forgotten) int { return cmp.Compare(a.folder, b.folder) })
	if r.term != nil {
		r.term.showForgotten(all)
	}
	return all, nil
}

func (tm *term) showForgotten(all []*forgotten) {
	var shown []forgotten
	for _, f := range all {
		if f.isOurs {
			slices.Sort(f.names)
			names := slices.Clone(f.names[:min(len(f.names), namesShown)])
			shown = append(shown, forgotten{folder: f.folder, files: f.files, names: names})
		}
	}
	tm.forgotten.Store(&shown)
}

// searchAfterTakeOvers returns when the term ends.
func (r *runner) searchAfterTakeOvers() {
	pauses := backoff.Exponential{Min: retryPauseMin, Max: listLostEvery}
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-r.term.search:
		}
		if _, err := r.findForgotten(); err != nil {
			pauses.Wait(r.ctx)
			r.term.search.Ring()
		}
	}
}

// pruneForgotten deletes this log's forgotten folders of the topics that match.
func (r *runner) pruneForgotten(topicOrGlob string) (files []string, _ error) {
	for {
		if err := r.stillOwn(); err != nil {
			return files, err
		}
		all, err := r.findForgotten()
		before := len(files)
		for _, f := range all {
			if !f.isOurs || !engine.MatchesGlob(topicOrGlob, f.topic()) {
				continue
			}
			for _, name := range f.names {
				path := f.folder + "/" + name
				if err := r.delete(path); err != nil {
					return files, err
				}
				if slices.Contains(files[max(before-unknownMax, 0):before], path) {
					return files, refusal("the store still lists " + path + " after its deletion")
				}
				files = append(files, path)
			}
		}
		if len(files) == before {
			return files, err
		}
	}
}

// forgottenStatuses lists them like deleted topics. tm may be nil.
func (s *Service) forgottenStatuses(tm *term) (all []Status) {
	if tm == nil || tm.forgotten.Load() == nil || tm.keeper.paused() != "" {
		return nil
	}
	for _, f := range *tm.forgotten.Load() {
		all = append(all, Status{
			Topic: f.topic(), Deleted: true, State: StateOff, Reason: "a restore has made the log forget this folder",
			Location: s.locationOf(f.folder), UnknownFiles: f.files, Unknown: f.names,
		})
	}
	return all
}
