package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/spf13/pflag"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/cmd/ayder/certs"
	"ayder/cmd/ayder/cli"
	"ayder/internal/manual"
	"ayder/internal/permission"
	"ayder/internal/typo"
	"ayder/server/config"
)

// dirTool is a command that works on directories.
type dirTool struct {
	manual.Command
	notes string // that --help prints below the flags
	flags *pflag.FlagSet
	run   func(args []string) (status int, err error)
}

// newTool begins a tool.
func newTool(name, args, help string) *dirTool {
	t := &dirTool{
		Command: manual.Command{Name: name, Args: args, Help: help},
		flags:   pflag.NewFlagSet(name, pflag.ContinueOnError),
	}
	t.flags.SortFlags = false
	t.flags.Usage = func() {}
	return t
}

// tools are all of them.
func tools() []*dirTool {
	return []*dirTool{checkTool(), dumpTool(), restoreTool(), repairTool(), certsTool()}
}

// describeTools lists them for the manual and for shells.
func describeTools() (all []manual.Command) {
	for _, t := range tools() {
		c := t.Command
		c.Flags = cli.DescribeFlags(t.flags)
		all = append(all, c)
	}
	return all
}

// runTool runs the tool of that name; false: there is none.
func runTool(name string, args []string) (status int, ok bool) {
	for _, t := range tools() {
		if t.Name != name {
			continue
		}
		warnings, err := typo.ParseFlags(t.flags, args, "see ayder "+name+" --help")
		warn(warnings)
		if errors.Is(err, pflag.ErrHelp) {
			fmt.Printf("ayder %s %s\n\n%s.\n\n%s", t.Name, t.Args, t.Help, t.flags.FlagUsages())
			if t.notes != "" {
				fmt.Printf("\n%s\n", t.notes)
			}
			return 0, true
		} else if err != nil {
			return report(usageError{err}), true
		}
		status, err := t.run(t.flags.Args())
		if err != nil {
			return report(permission.Explain(err, t.dirs()...)), true
		}
		return status, true
	}
	return 0, false
}

// dirs are the directories that the command line names.
func (t *dirTool) dirs() []string {
	if dir := t.flags.Lookup("dir"); dir != nil {
		return []string{dir.Value.String()}
	}
	if from := t.flags.Lookup("from"); from != nil {
		return append(t.flags.Args(), from.Value.String())
	}
	return t.flags.Args()
}

func (t *dirTool) usage() error { return usageError{fmt.Errorf("usage: ayder %s %s", t.Name, t.Args)} }

// checkTool verifies a data directory or a backup. Its findings go to standard output, and an error means that it could
// not run the check. So a script can tell a damaged log, status 3, from a wrong path or a running server, status 1.
func checkTool() *dirTool {
	t := newTool("check", "DIR",
		"Verify every checksum of a stopped server's data, or of a backup, which may be s3://BUCKET/PREFIX")
	t.notes = "For a server's data, bytes counts batches as they are stored, but old segments before their\n" +
		"compression. For a continuous backup, it counts the objects as they are stored, compressed.\n\n" +
		"With --tier-to, it also downloads every tiered file that has a retained message, and names those that are\n" +
		"missing, damaged or archived, with their offsets. To check beside a running server, restore a new backup\n" +
		"into another directory, and check that."
	tierTo := t.flags.String("tier-to", "", "also verify the files of tiered topics, in this bucket or directory")
	tierAccess, access := config.TierFlags(t.flags), config.BackupFlags(t.flags)
	t.run = func(args []string) (int, error) {
		if len(args) != 1 {
			return 0, t.usage()
		}
		if *tierTo != "" {
			b, err := access(os.Getenv)
			tier, tierErr := tierAccess(*tierTo, os.Getenv)
			if err = errors.Join(err, tierErr); err != nil {
				return 0, usageError{err}
			}
			return checkWithTierStore(args[0], tier.Location(b))
		}
		if place, err := openArchive(args[0], access); err != nil {
			return 0, err
		} else if place != nil {
			return checkArchive(place)
		}
		dir, err := oneDir("check", args)
		if err != nil {
			return 0, err
		}
		var evicted uint64
		sound, err := checkDir(dir, &evicted)
		noteUnchecked(evicted, "add --tier-to STORE")
		return statusOf(sound), err
	}
	return t
}

func checkArchive(place *archive.Archive) (int, error) {
	show := progress()
	r, err := place.Check(context.Background(), func(point, points int, bytes int64) {
		show("checking point %d of %d, newest first; fetched %d MiB, compressed", point, points, bytes>>20)
	})
	if err != nil {
		return 0, err
	}
	defer noteUnchecked(r.Evicted, "restore the backup, and check that with --tier-to STORE")
	return statusOf(r.OK()), r.Print(os.Stdout)
}

// checkDir sets evicted, if that is not nil, for a data directory.
func checkDir(dir string, evicted *uint64) (sound bool, err error) {
	found, err := backup.Verify(aof.OS(), dir)
	switch {
	case errors.Is(err, backup.ErrNoBackup):
		if err := backup.MustHoldLog(aof.OS(), dir); err != nil {
			return false, fmt.Errorf("%w, and it is no backup", err)
		}
		return backup.Repair{Evicted: evicted}.Run(dir, os.Stdout)
	case err != nil:
		return false, err
	case !found.OK():
		return false, found.Print(os.Stdout)
	}
	_, err = fmt.Println("ok")
	return true, err
}

// exitDamaged is the status of check, repair and restore when something is damaged or missing.
const exitDamaged = 3

func statusOf(sound bool) int {
	if sound {
		return 0
	}
	return exitDamaged
}

func dumpTool() *dirTool {
	t := newTool("dump", "DIR", "Print the frames of a stopped server's log, one line per section")
	t.notes = "Sizes and positions count batches as they are stored, but old segments before their compression.\n" +
		"A line that begins with \"compressed\" has the other size."
	t.run = func(args []string) (int, error) {
		dir, err := oneDir("dump", args)
		if err != nil {
			return 0, err
		}
		return 0, repair.Dump(os.Stdout, aof.OS(), dir)
	}
	return t
}

func certsTool() *dirTool {
	t := newTool("certs", "--dir DIR ID[=HOST,…]…",
		"Create a certificate for each cluster node, and a CA unless DIR has one")
	var flags flag.FlagSet
	issue := certs.Command(&flags)
	t.flags.AddGoFlagSet(&flags)
	t.run = func(nodes []string) (int, error) {
		err := issue(nodes, os.Stdout)
		if errors.As(err, new(certs.UsageError)) {
			err = usageError{err}
		}
		return 0, err
	}
	return t
}

func oneDir(command string, args []string) (string, error) {
	if len(args) != 1 {
		return "", usageError{fmt.Errorf("usage: ayder %s DIR", command)}
	}
	if info, err := os.Stat(args[0]); err != nil || !info.IsDir() {
		return "", usageError{errors.Join(fmt.Errorf("%s is not a directory", args[0]), err)}
	}
	return args[0], nil
}
