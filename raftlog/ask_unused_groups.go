package raftlog

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
)

// unusedGroupsName is pulled like a file, and holds Options.UnusedGroups, one per line.
const unusedGroupsName = "unused-groups"

type bulkOpener = func(peer transport.Hello, name string, offset int64) (io.ReadCloser, int64, error)

// withUnusedGroups serves that list besides files.
func (n *Node) withUnusedGroups(files bulkOpener) bulkOpener {
	return func(peer transport.Hello, name string, offset int64) (io.ReadCloser, int64, error) {
		if name != unusedGroupsName || offset != 0 || n.o.UnusedGroups == nil {
			return files(peer, name, offset)
		}
		list := strings.NewReader(strings.Join(n.o.UnusedGroups(), "\n"))
		return io.NopCloser(list), list.Size(), nil
	}
}

// UnusedElsewhere cuts groups down to those that every other member lists as unused. It fails unless all answer.
func (n *Node) UnusedElsewhere(ctx context.Context, groups []string) ([]string, error) {
	for _, s := range n.members.all() {
		if string(s.ID) == n.o.NodeID {
			continue
		}
		unused, err := n.pullUnusedGroups(ctx, s)
		if err != nil {
			return nil, fmt.Errorf("%s may be down: %w", s.ID, err)
		}
		groups = slices.DeleteFunc(groups, func(name string) bool { return !unused[name] })
	}
	return groups, nil
}

func (n *Node) pullUnusedGroups(ctx context.Context, from raft.Server) (map[string]bool, error) {
	in, _, err := n.transport.Pull(ctx, from.ID, string(from.Address), unusedGroupsName, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = in.Close() }() // it was read, not written
	list, err := io.ReadAll(in)
	unused := map[string]bool{}
	for name := range strings.SplitSeq(string(list), "\n") {
		unused[name] = true
	}
	return unused, err
}
