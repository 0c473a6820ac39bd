package raftlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
)

// The question whether a member can read a file in its tier store is pulled like a file, whose name is tierFilePrefix
// and that path. It is empty if the member can, and says why if it cannot.
const (
	tierFilePrefix     = "tier-file-"
	tierAnswerBytesMax = 1 << 10
)

// withTierFiles answers that question besides serving files, for members.
func (n *Node) withTierFiles(files bulkOpener) bulkOpener {
	return func(peer transport.Hello, name string, offset int64) (io.ReadCloser, int64, error) {
		path, asked := strings.CutPrefix(name, tierFilePrefix)
		if !asked || offset != 0 || n.o.ReadTierFile == nil {
			return files(peer, name, offset)
		}
		if !n.running() || !n.members.has(raft.ServerID(peer.NodeID)) {
			return nil, 0, errors.New("it does not know this member yet")
		}
		answer := strings.NewReader("")
		if err := n.o.ReadTierFile(path); err != nil {
			answer.Reset(err.Error())
		}
		return io.NopCloser(answer), answer.Size(), nil
	}
}

// MajorityReadsTierFile has all other members call Options.ReadTierFile. It returns nil as soon as those that have
// succeeded are, with this node, a majority of the voters. The others are still asked, until ctx ends.
func (n *Node) MajorityReadsTierFile(ctx context.Context, path string) error {
	members := n.members.all()
	answers, voters := make(chan error, len(members)), 0
	for _, s := range members {
		if s.Suffrage == raft.Voter {
			voters++
		}
		go func() {
			err := n.pullTierAnswer(ctx, s, path)
			if s.Suffrage == raft.Voter {
				answers <- err
			}
		}()
	}
	var failures []string
	for answered := range voters {
		if err := <-answers; err != nil {
			failures = append(failures, err.Error())
		} else if answered+1-len(failures) > voters/2 {
			return nil
		}
	}
	slices.Sort(failures)
	return errors.New(strings.Join(failures, "; "))
}

func (n *Node) pullTierAnswer(ctx context.Context, from raft.Server, path string) error {
	if string(from.ID) == n.o.NodeID {
		return nil
	}
	in, _, err := n.transport.Pull(ctx, from.ID, string(from.Address), tierFilePrefix+path, 0)
	if err != nil {
		return fmt.Errorf("%s does not answer: %w", from.ID, err)
	}
	defer func() { _ = in.Close() }() // it was read, not written
	switch why, err := io.ReadAll(io.LimitReader(in, tierAnswerBytesMax)); {
	case err != nil:
		return fmt.Errorf("%s does not answer: %w", from.ID, err)
	case len(why) > 0:
		return fmt.Errorf("%s: %s", from.ID, why)
	}
	return nil
}
