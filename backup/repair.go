package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
)

// Findings are the problems found in a log or a backup.
type Findings struct {
	Damage []string
	Lost   []string // what the damage costs
}

// OK reports that nothing was found.
func (f *Findings) OK() bool { return len(f.Damage)+len(f.Lost) == 0 }

// note records an error that indicates damage, and returns any other.
func (f *Findings) note(err error) error {
	if errors.Is(err, errDamaged) || errors.Is(err, aof.ErrDamaged) {
		f.Damage = append(f.Damage, err.Error())
		return nil
	}
	return err
}

// Print writes one line for each finding.
func (f *Findings) Print(w io.Writer) error {
	var b strings.Builder
	for _, s := range f.Damage {
		fmt.Fprintln(&b, "damage:", s)
	}
	for _, s := range f.Lost {
		fmt.Fprintln(&b, "lost:", s)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// Repair checks and repairs the directory of a stopped server. The zero value only checks.
//
// A repair keeps every frame that is readable there or in a backup. If nothing is lost, the result is the same log.
// Otherwise it stays damaged until the operator discards the rest with a cut, which gives the log a new id.
type Repair struct {
	From      string    // a backup; empty: none
	Snapshots Snapshots // of a continuous backup, instead of From
	Cut       bool      // give up what cannot be read
	Apply     bool      // else only say what would happen
	FS        aof.FS    // of the directory and of From; nil: the operating system's
	Evicted   *uint64   // if not nil, gets the number of messages that an intact log leaves to the tier store
}

type repairJob struct {
	Repair
	dir      string
	out      io.Writer
	member   bool // of a cluster
	diverged bool // the files are sound, but the frames do not follow from the checkpoint
}

// Run writes its findings and actions to out, and reports whether the log in dir is intact at the end.
func (r Repair) Run(dir string, out io.Writer) (sound bool, err error) {
	r.FS = cmp.Or(r.FS, aof.OS())
	lock, err := r.FS.Lock(dir)
	if err != nil {
		return false, err
	}
	fetched := filepath.Join(dir, fetchedDir) // also that of a repair that was interrupted
	defer func() { err = errors.Join(err, r.FS.RemoveAll(fetched), restoreOwner(r.FS, dir), lock.Close()) }()
	if r.From != "" {
		defer pin(r.FS, r.From)()
	}
	w := &repairJob{Repair: r, dir: dir, out: out}
	if RestoreUnfinished(r.FS, dir) {
		return false, w.printf("damage: a restore into %s was interrupted: restore again", dir)
	}
	if w.member, err = raftlog.HasState(r.FS, dir); err != nil {
		return false, err
	}
	if r.Apply {
		switch finished, err := repair.Finish(r.FS, dir); {
		case err != nil:
			return false, err
		case finished:
			// After a cut, the backup is another log's.
			w.From = ""
			w.Snapshots = nil
			w.Apply = false
		}
	}
	if sound, err = w.run(); errors.Is(err, aof.ErrRepairing) {
		return false, w.printf("damage: %v", err)
	}
	return sound, err
}

func (w *repairJob) printf(format string, args ...any) error {
	_, err := fmt.Fprintf(w.out, format+"\n", args...)
	return err
}

func (w *repairJob) run() (sound bool, err error) {
	report, err := w.check()
	if err != nil {
		return false, err
	}
	if report.OK() && w.From == "" && w.Snapshots == nil {
		return true, report.Print(w.out)
	}
	s, t, err := w.salvage()
	if err != nil {
		return false, err
	}
	if report.OK() && s.End <= report.Last {
		return true, report.Print(w.out)
	}
	if report.OK() {
		report.Damage = []*aof.Damage{
			{File: w.dir, Index: report.Last + 1, Lost: s.End, Reason: "the backup goes further"},
		}
	}
	if err := errors.Join(report.Print(w.out), w.print(s, t)); err != nil || !w.Apply {
		return false, err
	}
	return w.apply(s, t, report)
}

// check reads the log once, and compares it with the state that it gives.
func (w *repairJob) check() (*repair.Report, error) {
	report, err := w.checkFilesAndReplay()
	if isDamage(err) {
		report, err = &repair.Report{Damage: []*aof.Damage{{File: w.dir, Reason: err.Error()}}}, nil
	}
	if err == nil && w.member {
		if bad := raftlog.VerifyState(w.FS, w.dir); bad != nil {
			report.Damage = append(report.Damage, &aof.Damage{
				File: filepath.Join(w.dir, "raft.state"), Reason: bad.Error(),
			})
		}
	}
	return report, err
}

// isDamage distinguishes an error that damage can cause from a system error.
func isDamage(err error) bool {
	return errors.Is(err, aof.ErrDamaged) || errors.Is(err, aof.ErrForeign) || errors.Is(err, aof.ErrVersion)
}

func (w *repairJob) checkFilesAndReplay() (*repair.Report, error) {
	index, payload, err := aof.LoadCheckpoint(w.FS, w.dir, nil)
	if err != nil {
		return nil, err
	}
	t, err := newLossReport(index, payload)
	if err != nil {
		return nil, err
	}
	t.strict = true
	var replay error
	report, err := repair.Check(w.FS, w.dir, func(f record.Frame) {
		if replay == nil {
			replay = t.frame(f)
		}
	})
	if err != nil || !report.OK() {
		return report, err
	}
	if w.diverged = errors.Is(replay, engine.ErrDiverged); w.diverged {
		report.Damage = []*aof.Damage{{File: w.dir, Reason: replay.Error()}}
		return report, nil
	}
	t.state.NoteMissing([]engine.Range{{First: 1, Next: report.First}})
	err = cmp.Or(replay, t.finish(nil, report.Last, false))
	if w.Evicted != nil {
		*w.Evicted = t.state.EvictedMessages()
	}
	if len(t.lost) > 0 {
		report.Damage = []*aof.Damage{{File: w.dir, Reason: "a file is missing: some messages are in no segment"}}
	}
	report.Damage = append(report.Damage, report.SkippedCheckpoints...)
	return report, err
}

func (w *repairJob) salvage() (s *repair.Salvage, t *lossReport, err error) {
	o := repair.SalvageOptions{FS: w.FS, Dir: w.dir}
	if w.From != "" {
		if o.Backup, err = backupFilesIn(w.FS, w.From); err != nil {
			return nil, nil, err
		}
	}
	if w.Snapshots != nil {
		s, t, err = salvageFrom(context.Background(), w.Snapshots, "", o)
	} else {
		s, t, err = salvage(o)
	}
	if err == nil && w.diverged && len(t.lost) == 0 {
		t.lost = append(t.lost,
			fmt.Sprintf("any commands and changes of keys that the checkpoint at log index %d lacks", s.Checkpoint))
	}
	return s, t, err
}

func (w *repairJob) print(s *repair.Salvage, t *lossReport) (err error) {
	if s.Diverged {
		err = w.printf("note: the directory was rolled back after the backup; only their common history is used")
	}
	for _, m := range s.FromBackup() {
		err = cmp.Or(err, w.printf("from the backup: indexes %d to %d of %s", m.First, m.Last, m.File))
	}
	if len(s.FromBackup()) > 0 && t.state.HolesFrom() <= s.End {
		err = cmp.Or(err,
			w.printf("note: a key of a compacted topic may return if its tombstone has gone since the backup"))
	}
	if len(t.lost) == 0 && !w.Apply {
		return cmp.Or(err, w.printf("note: a repair would lose nothing"))
	}
	return cmp.Or(err, (&Findings{Lost: t.lost}).Print(w.out))
}

func (w *repairJob) apply(s *repair.Salvage, t *lossReport, report *repair.Report) (sound bool, err error) {
	loses := len(t.lost) > 0
	done := "repaired: nothing is lost"
	switch healed := !loses && s.Exact(); {
	case w.member && !healed && w.Cut:
		return false, fmt.Errorf("%s belongs to a cluster node, which must not discard entries it acknowledged: "+
			"it fetches them from the other nodes when it starts", w.dir)
	case w.member && !healed:
		return false, w.printf(
			"nothing was changed: start the node and it will fetch the damaged entries from the other nodes")
	case loses && !w.Cut:
		if err := s.Patch(); err != nil {
			return false, err
		}
		return false, w.printf("the log is still damaged: add --cut to discard what is lost")
	case loses:
		done = "cut: the log has a new id; back it up into an empty directory"
	}
	if loses { // This comes first, since a rebuild that is interrupted is finished without a look at what it loses.
		if err := noteRestoredTo(w.FS, w.dir, t.intact, max(t.lastMs, t.state.Shard(0).TimeMs())); err != nil {
			return false, err
		}
	}
	if err := t.rebuild(s, repair.RebuildOptions{NewLogID: loses, Damaged: report.Damage}); err != nil {
		return false, err
	}
	if report, err = w.check(); err != nil {
		return false, w.printf("damage: the repaired log cannot be checked: %v", err)
	}
	if !report.OK() {
		return false, report.Print(w.out)
	}
	return true, w.printf("%s\nok", done)
}

// backupFilesIn lists the files of a backup. If its list is damaged, it goes by their names.
func backupFilesIn(fsys aof.FS, dir string) (copies []repair.BackupFile, err error) {
	l, err := Load(fsys, dir)
	if err == nil {
		return l.backupFiles(dir, nil), nil
	}
	if !errors.Is(err, errDamaged) {
		return nil, err
	}
	names, err := fsys.List(dir)
	for _, name := range names {
		if piece, _, ok := strings.Cut(name, "@"); ok {
			copies = append(copies, repair.BackupFile{
				Path: filepath.Join(dir, name), Piece: aof.Piece{Name: piece},
			})
		}
	}
	return copies, err
}

// backupFiles lists the files: the preferred ones, then those of newer points.
func (l *List) backupFiles(dir string, preferred []*File) []repair.BackupFile {
	var rest []*File
	for i := range l.Files {
		if !slices.Contains(preferred, &l.Files[i]) {
			rest = append(rest, &l.Files[i])
		}
	}
	slices.SortStableFunc(rest, func(a, b *File) int { return cmp.Compare(b.To, a.To) })
	return backupFiles(dir, slices.Concat(preferred, rest))
}

func backupFiles(dir string, files []*File) (copies []repair.BackupFile) {
	for _, f := range files {
		copies = append(copies, repair.BackupFile{Path: f.path(dir), Piece: f.Piece})
	}
	return copies
}
