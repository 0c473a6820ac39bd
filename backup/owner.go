package backup

import (
	"slices"

	"ayder/aof"
)

// restoreOwner gives the files that root created in a data directory to the directory's owner, which is the user the
// server runs as.
func restoreOwner(fsys aof.FS, dir string) error {
	return aof.GiveToOwner(fsys, dir, func(name string) bool {
		return aof.Owns(name) ||
			slices.Contains([]string{"LOCK", "quarantine", OriginName, restoredToName}, name)
	})
}
