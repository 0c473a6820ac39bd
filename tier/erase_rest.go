package tier

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ayder/backup/objstore"
	"ayder/internal/backoff"
)

// The manifests say what the server has deleted, and not what the store has kept. So the node that erases ends with a
// look at the whole store, for forgotten folders and for old versions of files.

const adviceOldVersions = "allow the key s3:ListBucketVersions and s3:DeleteObjectVersion, or remove them yourself, " +
	"and erase again"

// rest is that look.
type rest struct {
	*runner
	id  string
	had Folders // when the erasure began
	has Folders

	kept     map[string]string // reasons, by topic
	pinned   map[string]bool   // files of which a version stays
	released bool              // the claim is gone, and asking for it would write another
	markers  bool              // there are some to delete
}

// eraseRest is given the manifests from before the erasure.
func (r *runner) eraseRest(had Folders) (left []Unerased) {
	e := &rest{runner: r, had: had, kept: map[string]string{}, pinned: map[string]bool{}}
	if err := e.run(); err == errPaused {
		e.keep("", "the tier store may hold deleted messages; tiering is paused: "+r.term.keeper.paused())
	} else if err != nil {
		e.keep("", "the tier store may hold deleted messages; "+err.Error())
	}
	for _, topic := range slices.Sorted(maps.Keys(e.kept)) {
		left = append(left, Unerased{topic, e.kept[topic]})
	}
	return left
}

func (e *rest) keep(topic, reason string) {
	if e.kept[topic] == "" {
		e.kept[topic] = reason
	}
}

func (e *rest) run() error {
	o := ownerOf(e.broker)
	found, err := e.readClaims(e.ctx, o.ID)
	if err != nil {
		return err
	} else if o.Number > 0 && (found.newest == nil || found.newest.number < o.Number) {
		return errors.New(reasonOtherStore)
	}
	e.id = o.ID
	folders, err := e.findForgotten()
	if err != nil {
		return err
	}
	for _, f := range folders {
		if f.isOurs {
			e.keep(f.topic(), fmt.Sprintf("the log has forgotten the folder %s in the tier store, with %d files: "+
				"delete them with ayder topic tier %s --prune", f.folder, f.files, f.topic()))
		} else {
			e.keepForeign(f.folder)
		}
	}
	e.has = FoldersOf(e.engine)
	if err := e.eraseOld(e.eraseVersion); err != nil {
		return err
	}
	if e.term != nil && found.newest != nil && len(e.kept) == 0 && !isInUse(e.engine) {
		return e.release()
	} else if e.markers {
		return e.eraseOld(e.eraseMarker)
	}
	return nil
}

// release also takes the old versions of the claim that it removes. They hold no messages, so they may stay.
func (e *rest) release() error {
	err := e.stillOwn()
	if err == nil {
		err = e.term.keeper.ask(e.ctx, e.term.keeper.release)
	}
	if err == errPaused { // it is not this log's to remove
		return nil
	} else if err != nil {
		return err
	}
	e.released = true
	if slices.Contains(slices.Collect(maps.Values(e.makers)), e.id) {
		_ = e.options.Store.Delete(e.ctx, oldFoldersPath(e.id)) // it has only names
	}
	e.markers = true
	_ = e.eraseOld(e.eraseVersion)
	return e.eraseOld(e.eraseMarker)
}

// keepForeign names a folder that may be this log's or another's.
func (e *rest) keepForeign(folder string) {
	topic, _, _ := strings.Cut(folder, "/")
	e.keep(topic, "the tier store has files or old versions in "+folder+", which no log claims: "+
		"unless a server of 0.8.0 uses that folder, delete it yourself")
}

// eraseOld stays one version behind, because a store may not go on with a listing whose last item has been deleted.
func (e *rest) eraseOld(erase func(objstore.Version) error) error {
	var last *objstore.Version
	var failure error
	err := e.options.Store.WalkOld(e.ctx, "", func(v objstore.Version) error {
		if last != nil {
			failure = erase(*last)
		}
		last = &v
		return failure
	})
	if failure != nil {
		return failure
	} else if err = e.request("list", "the old versions", err); err != nil {
		return fmt.Errorf("%w; %s", err, adviceOldVersions)
	} else if last != nil {
		return erase(*last)
	}
	return nil
}

func (e *rest) isOurs(folder string) bool {
	return e.makers.of(folder) == e.id || e.had[folder] != nil || e.has[folder] != nil
}

func (e *rest) isOurClaim(path string) bool {
	return strings.HasPrefix(path, claimsFolder+"/"+e.id+"-") || path == oldFoldersPath(e.id)
}

func (e *rest) eraseVersion(v objstore.Version) error {
	folder, name, number, isFile := parsePath(v.Name)
	switch {
	case !e.isOurClaim(v.Name) && (!isFile || !e.isOurs(folder)):
		if isFile && !v.Marker && e.makers.of(folder) == "" {
			e.keepForeign(folder)
		}
		return nil
	case v.Marker:
		e.markers = true
		return nil
	case !isFile:
		if e.pinned[claimsFolder] || e.deleteOld(v) != nil { // a claim has no messages
			e.pinned[claimsFolder] = true
		}
		return nil
	}
	isDead, err := e.isDead(folder, name, number)
	if err == nil && isDead {
		err = e.deleteOld(v)
	}
	if err == nil && isDead {
		return nil
	}
	e.pinned[v.Name] = true
	if _, ofStore := errors.AsType[storeError](err); !ofStore || errors.Is(err, objstore.ErrUnavailable) {
		return err
	}
	topic, _, _ := strings.Cut(folder, "/")
	e.keep(topic, fmt.Sprintf("the tier store keeps old versions of its files: %v; %s", err, adviceOldVersions))
	return nil
}

// isDead reports whether the old versions of a file may go. Those of a file with no erased message are left, because
// they are there to undo a mistake. So are those of a file that is lost, which the erasure has reported.
func (e *rest) isDead(folder, name string, number uint64) (bool, error) {
	m := e.has[folder]
	if m == nil { // unless it was made since
		return FoldersOf(e.engine)[folder] == nil, nil
	}
	if m = e.engine.Manifest(m.Topic); m == nil {
		return true, nil
	}
	f, err := entries{e.call, m}.firstIn(max(number, m.First), min(number+1, m.Next))
	switch {
	case err != nil:
		return false, err
	case m.Pending != nil && m.Pending.Name == name:
		return false, nil
	case f == nil || f.Name != name || (neededFloors(e.engine, m).cover(f) && floors(m.Gone).cover(f)):
		return true, nil
	case !floors(m.Erased).cut(f, nil):
		return false, nil
	}
	file, problem, err := e.files().verify(e.engine, m, f, nil)
	if problem != "" {
		e.keep(m.Name, fmt.Sprintf("%s is %s, so its old versions stay, with deleted messages: put it back, and "+
			"erase again", pathOf(m, name), problem))
	}
	return file != nil, err
}

// eraseMarker removes the last trace of a file's name. It comes after all versions, which would come back otherwise.
func (e *rest) eraseMarker(v objstore.Version) error {
	folder, _, _, isFile := parsePath(v.Name)
	isFree := (isFile && e.isOurs(folder) && !e.pinned[v.Name]) || (e.isOurClaim(v.Name) && !e.pinned[claimsFolder])
	if v.Marker && isFree && e.markers && len(e.kept) == 0 {
		e.markers = e.deleteOld(v) == nil // they have no messages, so they may stay
	}
	return nil
}

func (e *rest) deleteOld(v objstore.Version) error {
	if !e.released {
		if err := e.stillOwn(); err != nil {
			return err
		}
	}
	return e.request("delete a version of", v.Name, e.options.Store.DeleteOld(e.ctx, v.Name, v.ID))
}

// confirmAsFollower waits for the present leader's claim. A copy of a cluster has the claim of an earlier epoch.
func (r *runner) confirmAsFollower() error {
	for began := time.Now(); ownerOf(r.broker).Epoch != lastEpoch(r.broker); {
		if time.Since(began) >= erasePatience || !backoff.Sleep(r.ctx, erasePollInterval) {
			return errNotHeld
		}
	}
	o := ownerOf(r.broker)
	found, err := r.readClaims(r.ctx, o.ID)
	if err == nil && (found.newest == nil || found.newest.Kind != claimHeld || !o.continues(found.newest)) {
		return errNotHeld
	}
	return err
}

var errNotHeld = errors.New("the leader does not hold the store: see ayder topic tier, and erase again")
