package tier

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"ayder/backup/objstore"
)

// The names of the folders that 0.8.0 has made have no id. So each log lists its own beside its claims, where the list
// outlasts the manifests, and where the other logs of a shared store can read it.

const oldFoldersSuffix = ".folders"

func oldFoldersPath(id string) string { return claimsFolder + "/" + id + oldFoldersSuffix }

// makers has the id of the log that has listed a folder.
type makers map[string]string

// of returns the id of the log that has made a folder, or "" if none is known.
func (ms makers) of(folder string) string {
	_, name, _ := strings.Cut(folder, "/")
	if id, _, hasID := strings.Cut(name, "-"); hasID {
		return id
	}
	return ms[folder]
}

func (s *Service) readMakers(ctx context.Context, ids []string) (makers, error) {
	all := makers{}
	for _, id := range ids {
		list, err := s.options.Store.Get(ctx, oldFoldersPath(id))
		if err = s.request("read", oldFoldersPath(id), err); err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return nil, err
		}
		for _, folder := range strings.Fields(string(list)) {
			all[folder] = id
		}
	}
	return all, nil
}

// listOldFolders is done in each term, because a leader of 0.8.0 may have come in between.
func (k *keeper) listOldFolders(id string) error {
	folders := slices.DeleteFunc(slices.Collect(maps.Keys(FoldersOf(k.call.Engine))), func(folder string) bool {
		return makers{}.of(folder) != ""
	})
	if len(folders) == 0 {
		return nil
	}
	all, err := k.readMakers(k.term.ctx, []string{id})
	if err != nil || !slices.ContainsFunc(folders, func(folder string) bool { return all[folder] == "" }) {
		return err
	}
	for _, folder := range folders {
		all[folder] = id
	}
	list := strings.Join(slices.Sorted(maps.Keys(all)), "\n") + "\n"
	err = k.options.Store.Put(k.term.ctx, oldFoldersPath(id), []byte(list), false)
	return k.request("write", oldFoldersPath(id), err)
}
